package integration_test

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
)

// withSlowNetwork runs a cluster whose elections take long enough for a probe to see them.
func withSlowNetwork(t *testing.T, test func(*cluster)) {
	withOptions(t, 3, kvtest.Options{Voters: 3, Latency: 10 * time.Millisecond}, nil, test)
}

// probeDuring fails the test if a node is unready or unreadable at some time during a change, or just after it.
func (c *cluster) probeDuring(change func()) {
	var probes sync.WaitGroup
	defer probes.Wait()
	probing, stop := context.WithCancel(c.ctx)
	defer stop()
	for i := range c.Size() {
		for _, probe := range []func() error{c.Host(i).Ready, c.Host(i).Readable} {
			probes.Go(func() {
				for probing.Err() == nil && assert.NoError(c.t, probe(), c.ID(i)) {
					time.Sleep(5 * time.Millisecond)
				}
			})
		}
	}
	change()
	time.Sleep(time.Second)
}

func TestRestoringOneStoreLeavesItsNodesInService(t *testing.T) {
	for _, replicas := range []int{0, 3} {
		t.Run(fmt.Sprint("replicas=", replicas), func(t *testing.T) {
			withSlowNetwork(t, func(c *cluster) {
				_, err := c.Host(0).CreateGroup(c.ctx, kv.NewGroup{Name: "acme", Replicas: replicas})
				require.NoError(c.t, err)
				c.put("acme", "early")
				time.Sleep(time.Second)
				then := time.Now()
				c.awaitBackup()
				for _, r := range []kv.GroupRestore{
					{Name: "acme", Time: then, Replace: true},
					{Name: "copy", From: "acme", Time: then},
				} {
					c.probeDuring(func() {
						_, err := c.Host(0).RestoreGroup(c.ctx, r)
						require.NoError(c.t, err)
					})
				}
			})
		})
	}
}
