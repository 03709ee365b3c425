//go:build unix

package kvtest_test

import (
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/access"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/raft"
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

func TestAnAbsentSpareDoesNotDelayAwaitAuth(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := kvtest.NewWith(t, 4, kvtest.Options{Voters: 3})
		remote := c.Client()
		c.Isolate(3)
		time.Sleep(7 * time.Second)

		before, err := remote.Status(bounded(t))
		require.NoError(t, err)
		admin := access.User{Name: "root", Roles: []string{access.AdminRole}}
		token := access.Token{Hash: access.HashToken("secret"), User: "root"}
		_, err = c.Store(0).ChangeAccess(bounded(t), 0, access.SetUser(admin), access.SetToken(token), access.Force())
		require.NoError(t, err)
		began := time.Now()
		require.Equal(t, []string{"n4"}, remote.AwaitAuth(bounded(t), before))
		require.Less(t, time.Since(began), time.Second)
	})
}

func TestANormalDeploymentLogsNothingAlarming(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var log lockedLog
		c := kvtest.NewWith(t, 3, kvtest.Options{Voters: 3, Configure: func(_ int, opts *kv.HostOptions) {
			opts.Node.Logger = slog.New(slog.NewTextHandler(&log, nil))
			opts.Node.Clock = steadyClock{opts.Node.Clock, time.Now()}
		}})
		c.AddReplicas(2)
		c.StopReplicas(0, 4)
		time.Sleep(7 * time.Second)
		log.mu.Lock()
		defer log.mu.Unlock()
		require.Contains(t, log.text.String(), "has joined the cluster")
		require.NotRegexp(t, "WARN|ERROR|lost|no leader|refused|no longer", log.text.String())
	})
}

type lockedLog struct {
	mu   sync.Mutex
	text strings.Builder
}

func (l *lockedLog) Write(line []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(line)
}

// steadyClock leaves out the jumps with which kvtest hastens the first election. They make a start look slow.
type steadyClock struct {
	node.Clock
	began time.Time
}

func (c steadyClock) Monotonic() raft.Monotonic {
	return raft.Monotonic(time.Hour + time.Since(c.began))
}
