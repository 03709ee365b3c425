//go:build unix

package kvtest_test

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv/kvtest"
)

func TestADeploymentGrowsToItsVoters(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := kvtest.NewWith(t, 1, kvtest.Options{Voters: 3})
		put(t, c.Store(0), "alone")
		require.Equal(t, []int{1, 2}, c.AddReplicas(2))
		c.Crash(0)
		require.Equal(t, []int{0, 1, 2}, c.Replicas())
		requireValue(t, c.Store(c.Leader()), "alone")
	})
}

func TestAStoppedReplicaReturnsWithItsDisk(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := kvtest.NewWith(t, 4, kvtest.Options{Voters: 3})
		c.StopReplicas(0)
		require.Equal(t, []int{1, 2, 3}, c.Replicas())
		put(t, c.Store(3), "meanwhile")
		c.Restart(0)
		require.NoError(t, c.Host(0).WaitJoined(bounded(t)))
		require.Equal(t, []int{0, 1, 2, 3}, c.Replicas())
		requireValue(t, c.Store(0), "meanwhile")
	})
}

func TestRandomFaultsHitOnlyTheDeployment(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := kvtest.NewWith(t, 3, kvtest.Options{Voters: 3})
		remote := c.Client()
		var drawn atomic.Int64
		draw := drawIDs(t, remote, &drawn)
		for range 2 {
			old := c.Replicas()
			added := c.AddReplicas(4)
			c.StopReplicas(old...)
			c.RunFaults(8*time.Second, draw)
			require.Equal(t, added, c.Replicas())
		}
		next, err := NextID(bounded(t), c.Store(c.Leader()))
		require.NoError(t, err)
		require.Greater(t, int64(next), drawn.Load())
	})
}

func TestReplicasStayReadyWhileLeadershipIsTransferred(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := kvtest.NewWith(t, 4, kvtest.Options{Voters: 3})
		var transferred atomic.Bool
		go func() {
			defer transferred.Store(true)
			c.SetLeader(1)
			c.SetLeader(2)
		}()
		for !transferred.Load() {
			for _, i := range c.Replicas() {
				assert.NoError(t, c.Host(i).Ready())
			}
			time.Sleep(500 * time.Microsecond)
		}

		c.Isolate(2)
		for c.Host(2).Group("kv").Role().Leader != "" {
			time.Sleep(10 * time.Millisecond)
		}
		require.ErrorContains(t, c.Host(2).Ready(), "knows no leader", "a lost majority gets no grace")
	})
}
