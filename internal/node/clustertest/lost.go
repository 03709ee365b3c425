package clustertest

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/base/disk"
	"github.com/ledgerkv/ledgerkv/internal/node/controller"
	"github.com/ledgerkv/ledgerkv/internal/node/instance"
	"github.com/ledgerkv/ledgerkv/internal/offline/offlinetest"
	"github.com/ledgerkv/ledgerkv/node/model"
)

// Lost is a stopped cluster of three with a machine and a log. n2's directory is copied to n1's
// disk as "n2". Each group has 40 entries of 5 KB, of which the machine has snapshots.
type Lost struct {
	*Cluster
	Disk    *disk.Disk
	Bodies  []string
	Entries map[string][]model.Proposed
}

// WithLost runs a test on a Lost cluster, in a synctest bubble.
func WithLost(t *testing.T, test func(t *testing.T, c *Lost)) {
	synctest.Test(t, func(t *testing.T) {
		store := StoreGroup()
		store.ImageEveryEntries = 15
		c := &Lost{Cluster: New(t, 3, store, LogGroup()), Entries: map[string][]model.Proposed{}}
		c.StartAll()
		for i := range 40 {
			c.Bodies = append(c.Bodies, strings.Repeat(fmt.Sprintf("%05d", i), 1000))
			for _, group := range []string{"kv", "log"} {
				c.Entries[group] = append(c.Entries[group], c.Propose(group, c.Bodies[i]))
			}
			synctest.Wait() // so that the snapshots are taken at entries 15 and 30, not later
		}
		c.sleep(time.Second)
		for i, p := range c.Peers { // so that no election adds an entry
			next := c.Peers[(i+1)%3]
			c.Network.Cut(p.ID, next.ID)
			c.Network.Cut(next.ID, p.ID)
		}
		for _, p := range c.Peers {
			c.Stop(p.ID)
		}
		c.Network.HealAll()
		c.Disk = c.Disks["n1"]
		offlinetest.Copy(t, c.Disks["n2"], "data", c.Disk, "n2")
		test(t, c)
	})
}

// Recover recovers the cluster in n1's directory.
func (c *Lost) Recover(opts controller.RecoverOptions) (*model.Recovery, error) {
	opts.Dir, opts.FS = "data", c.Disk
	return controller.Recover(Context(c.T), opts)
}

// RecoverAndStart recovers n1 and lets nodes join it.
func (c *Lost) RecoverAndStart() *instance.Node {
	_, err := c.Recover(controller.RecoverOptions{})
	require.NoError(c.T, err)
	opts := c.Options("n1")
	opts.AllowJoin = true
	return c.StartWith(opts)
}
