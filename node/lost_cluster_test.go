package node_test

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/base/disk"
	"github.com/ledgerkv/ledgerkv/internal/offline/offlinetest"
	"github.com/ledgerkv/ledgerkv/node"
)

// lostCluster is a stopped cluster of three with a machine and a log. n2's directory is copied to n1's
// disk as "n2". Each group has 40 entries of 5 KB, of which the machine has snapshots.
type lostCluster struct {
	*testCluster
	disk    *disk.Disk
	bodies  []string
	entries map[string][]node.Proposed
}

func withLostCluster(t *testing.T, test func(t *testing.T, c *lostCluster)) {
	synctest.Test(t, func(t *testing.T) {
		store := storeGroup()
		store.ImageEveryEntries = 15
		c := &lostCluster{testCluster: newTestCluster(t, 3, store, logGroup()), entries: map[string][]node.Proposed{}}
		c.startAll()
		for i := range 40 {
			c.bodies = append(c.bodies, strings.Repeat(fmt.Sprintf("%05d", i), 1000))
			for _, group := range []string{"kv", "log"} {
				c.entries[group] = append(c.entries[group], c.propose(group, c.bodies[i]))
			}
			synctest.Wait() // so that the snapshots are taken at entries 15 and 30, not later
		}
		time.Sleep(time.Second)
		for i, p := range c.peers { // so that no election adds an entry
			next := c.peers[(i+1)%3]
			c.network.Cut(p.ID, next.ID)
			c.network.Cut(next.ID, p.ID)
		}
		for _, p := range c.peers {
			c.stop(p.ID)
		}
		c.network.HealAll()
		c.disk = c.disks["n1"]
		offlinetest.Copy(t, c.disks["n2"], "data", c.disk, "n2")
		test(t, c)
	})
}

func (c *lostCluster) recover(opts node.RecoverOptions) (*node.Recovery, error) {
	opts.Dir, opts.FS = "data", c.disk
	return node.Recover(testContext(c.t), opts)
}

// refuses checks that a recovery fails and changes nothing.
func (c *lostCluster) refuses(opts node.RecoverOptions, because string) {
	c.t.Helper()
	offlinetest.Unchanged(c.t, c.disk, ".", func() {
		_, err := c.recover(opts)
		require.ErrorContains(c.t, err, because)
	})
}
