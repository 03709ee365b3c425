package archives_test

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/base/disk"
	"github.com/ledgerkv/ledgerkv/internal/harness/hosttest"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/archive"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
	"github.com/ledgerkv/ledgerkv/kv/undo"
	"github.com/ledgerkv/ledgerkv/node"
)

const clockError = 365 * 24 * time.Hour

type shiftedClock struct {
	node.Clock
	by *atomic.Int64
}

func (c shiftedClock) Wall() int64 { return c.Clock.Wall() + c.by.Load() }

func clockProblems(h *kv.Host) (codes []string) {
	for _, p := range h.Problems() {
		if p.Code == "clock_skew" || p.Code == "log_time_ahead" {
			codes = append(codes, p.Code)
		}
	}
	return codes
}

func TestOneWrongClockIsReportedAndDatesNoEntry(t *testing.T) {
	t.Parallel()
	for _, nodes := range []int{2, 3} {
		synctest.Test(t, func(t *testing.T) {
			shifts := make([]atomic.Int64, nodes)
			c := kvtest.NewWith(t, nodes, kvtest.Options{Configure: func(i int, opts *kv.HostOptions) {
				opts.Node.Clock = shiftedClock{opts.Node.Clock, &shifts[i]}
			}})
			for wrong := range 2 { // the leader, and a follower
				for _, by := range []time.Duration{clockError, -clockError, 0} {
					shifts[wrong].Store(int64(by))
					time.Sleep(2 * time.Second)
					_, err := c.Store(0).Put(t.Context(), []byte("k"), nil)
					require.NoError(t, err)
					dated := time.Unix(0, c.Store(0).Group().Ledger().Tip().Time)
					require.WithinDuration(t, time.Now(), dated, 100*time.Millisecond)
					for i := range nodes {
						if i == wrong && by != 0 {
							require.Equal(t, []string{"clock_skew"}, clockProblems(c.Host(i)))
						} else {
							require.Empty(t, clockProblems(c.Host(i)))
						}
					}
				}
			}
		})
	}
}

// archivedAhead returns a node with four rounds and a backup of each. Its clock was ahead during the second.
func archivedAhead(t *testing.T) *archived {
	var shift atomic.Int64
	opts := hosttest.InMemory(disk.New(1))
	opts.Node.Clock = shiftedClock{hosttest.NewBubbleClock(), &shift}
	h, err := kv.OpenHost(t.Context(), opts)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, h.Close()) })
	a := &archived{t: t, host: h, archive: archive.New(archive.Dir(t.TempDir()), archive.Options{})}
	for _, by := range []time.Duration{0, clockError, 0, 0} {
		shift.Store(int64(by))
		a.write()
		a.backup()
	}
	return a
}

func TestALogWhoseTimeIsAhead(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		a := archivedAhead(t)
		require.Equal(t, []string{"log_time_ahead", "log_time_ahead"}, clockProblems(a.host), "one for each group")

		for _, round := range []int{0, 2} {
			backedUp := a.moments[round].time.Add(1500 * time.Millisecond)
			h, restored := a.restore(kv.RestoreArchiveOptions{Time: backedUp})
			a.requireRound(h, round)
			require.Len(t, restored.Stale, 2)
		}

		for _, round := range []int{1, 2} {
			_, err := undo.Prefix(t.Context(), a.host.Store("kv"),
				undo.Options{Prefix: []byte("round"), Time: a.moments[round].time, Archive: a.archive})
			require.ErrorIs(t, err, undo.ErrUnavailable)
			require.ErrorContains(t, err, "choose a revision")
		}

		_, err := a.host.Backup(t.Context(), a.archive, archive.BackupOptions{Full: true})
		require.NoError(t, err)
		a.write()
		a.backup()
		pruned, err := a.archive.Prune(t.Context(), time.Second)
		require.NoError(t, err)
		require.Positive(t, pruned.Bytes)
		for round, at := range map[int]time.Time{3: a.moments[4].time.Add(-1500 * time.Millisecond), 4: time.Now()} {
			h, _ := a.restore(kv.RestoreArchiveOptions{Time: at})
			a.requireRound(h, round)
		}
		h, _ := a.restore(kv.RestoreArchiveOptions{})
		a.requireRound(h, 4)
	})
}

func TestLookUpsAreRightWhileTheLogIsAhead(t *testing.T) {
	t.Parallel()
	for _, nodes := range []int{1, 3} {
		synctest.Test(t, func(t *testing.T) {
			var shift atomic.Int64
			shift.Store(int64(clockError))
			c := kvtest.NewWith(t, nodes, kvtest.Options{Configure: func(_ int, opts *kv.HostOptions) {
				opts.Node.Clock = shiftedClock{opts.Node.Clock, &shift}
			}})
			shift.Store(0)
			time.Sleep(5 * time.Second)
			orders := c.Store(nodes - 1).Stream("orders")
			times := []time.Time{time.Now()}
			for range 6 {
				_, err := orders.Append(t.Context(), nil)
				require.NoError(t, err)
				time.Sleep(time.Second)
				times = append(times, time.Now())
			}
			require.Contains(t, clockProblems(c.Host(0)), "log_time_ahead")
			for want, at := range times {
				offset, err := orders.OffsetAt(t.Context(), at)
				require.NoError(t, err)
				require.EqualValues(t, want, offset)
			}
		})
	}
}

func TestAnArchiveWhoseLogIsAheadIsTakenOver(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		storage := archive.Dir(t.TempDir())
		var shift atomic.Int64
		start := func() *kvtest.Cluster {
			return kvtest.NewWith(t, 1, kvtest.Options{Configure: func(_ int, opts *kv.HostOptions) {
				opts.Node.Clock = shiftedClock{opts.Node.Clock, &shift}
				opts.Node.ElectionTimeout = 1500 * time.Millisecond // Slow timers make the minutes of waiting cheap.
				opts.Node.TickInterval = 250 * time.Millisecond
				opts.Node.HeartbeatInterval = 500 * time.Millisecond
				opts.Archive = kv.ArchiveOptions{Storage: storage, RestoreIfEmpty: true}
			}})
		}
		lost := start()
		shift.Store(int64(3 * time.Minute)) // That time comes between the restore and the takeover.
		_, err := lost.Store(0).Put(t.Context(), []byte("k"), nil)
		require.NoError(t, err)
		shift.Store(0)
		time.Sleep(11 * time.Second)
		lost.Crash(0)

		restored := start()
		time.Sleep(10 * time.Minute)
		require.NoError(t, restored.Host(0).Ready())
		_, err = restored.Store(0).Get(t.Context(), []byte("k"))
		require.NoError(t, err)
		catalog, err := archive.New(storage, archive.Options{}).Open(t.Context())
		require.NoError(t, err)
		require.Equal(t, restored.Host(0).Node().Lineage(), catalog.Lineage)
	})
}
