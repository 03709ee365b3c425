package space_test

import (
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/node/bridge"
	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
)

// requireWindow checks that the leader keeps an overwritten value for about window.
func requireWindow(t *testing.T, c *kvtest.Cluster, leader int, window time.Duration) {
	t.Helper()
	s := c.Store(leader)
	old, err := s.Put(t.Context(), b("k"), b("old"))
	require.NoError(t, err)
	_, err = s.Put(t.Context(), b("k"), b("new"))
	require.NoError(t, err)
	time.Sleep(window * 9 / 10)
	_, err = s.GetWith(t.Context(), b("k"), kv.GetOptions{Revision: old})
	require.NoError(t, err, "leader %d", leader)
	time.Sleep(window / 2)
	_, err = s.GetWith(t.Context(), b("k"), kv.GetOptions{Revision: old})
	require.ErrorIs(t, err, kv.ErrCompacted, "leader %d", leader)
}

func TestTheHistoryIsTheSameWhicheverNodeLeads(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		keep := []time.Duration{time.Second, 0, 5 * time.Second}
		c := kvtest.NewWith(t, 3, kvtest.Options{Seed: 1, Configure: func(i int, opts *kv.HostOptions) {
			opts.Groups[0].KeepHistory = keep[i]
		}})
		time.Sleep(2 * time.Second)
		for leader := range 3 {
			c.SetLeader(leader)
			requireWindow(t, c, leader, keep[2])
		}
		c.SetLeader(0)
		c.Stop(2)
		requireWindow(t, c, 0, keep[2])

		keep[2] = 0
		c.Restart(2)
		c.SetLeader(1)
		time.Sleep(3 * time.Second)
		requireWindow(t, c, 1, keep[0])
		applied := c.Store(1).Group().Applied()
		time.Sleep(3 * time.Second)
		require.Equal(t, applied, c.Store(1).Group().Applied(), "unchanged limits are not recorded again")
	})
}

func TestTheHistoryLimitsOfAFormerMemberAreRemoved(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := kvtest.NewWith(t, 3, kvtest.Options{Seed: 1, Configure: func(i int, opts *kv.HostOptions) {
			opts.Groups[0].KeepHistory = []time.Duration{time.Second, 0, -1}[i]
		}})
		c.SetLeader(0)
		time.Sleep(2 * time.Second)
		s := c.Store(0)
		require.Len(t, kvmachine.RecordedSettings(kvmachine.Of(bridge.Group(s.Group()))), 2)
		_, err := s.ChangeMembers(t.Context(), []kv.MemberChange{{Kind: kv.RemoveMember, ID: c.ID(2)}}, nil)
		require.NoError(t, err)
		requireWindow(t, c, 0, time.Second)
		time.Sleep(time.Second)
		require.Len(t, kvmachine.RecordedSettings(kvmachine.Of(bridge.Group(s.Group()))), 1)
	})
}

// shortHistoryLog counts the log lines about a history that was cut short.
type shortHistoryLog struct{ lines atomic.Int32 }

func (l *shortHistoryLog) Write(line []byte) (int, error) {
	if strings.Contains(string(line), "cut the history short") {
		l.lines.Add(1)
	}
	return len(line), nil
}

func TestAHistoryThatIsCutShortIsLoggedOnce(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var log shortHistoryLog
		c := kvtest.NewWith(t, 1, kvtest.Options{Seed: 1, Configure: func(_ int, opts *kv.HostOptions) {
			opts.Node.Logger = slog.New(slog.NewTextHandler(&log, nil))
			opts.Groups[0].KeepHistory, opts.Groups[0].HistoryBytes = 10*time.Second, 4<<10
		}})
		requireWindow(t, c, 0, 10*time.Second)
		require.Zero(t, log.lines.Load(), "the history has reached its age")

		ctx, s := t.Context(), c.Store(0)
		var last kv.Revision
		for range 6 {
			var err error
			last, err = s.Put(ctx, b("k"), make([]byte, 8<<10))
			require.NoError(t, err)
			time.Sleep(time.Second + 10*time.Millisecond)
		}
		status, err := s.Status(ctx)
		require.NoError(t, err)
		require.GreaterOrEqual(t, status.Compacted, last-2)
		require.EqualValues(t, 1, log.lines.Load())
	})
}
