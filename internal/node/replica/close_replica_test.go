package replica

import (
	"errors"
	"log/slog"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/base/disk"
	"github.com/ledgerkv/ledgerkv/internal/base/fs/journal"
	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/internal/node/loop"
	"github.com/ledgerkv/ledgerkv/raft"
	"github.com/ledgerkv/ledgerkv/statemachine"
)

var errClosedByTest = errors.New("the test has closed the replica")

// twoEpochs claims to store two epochs, and records which are dropped.
type twoEpochs struct {
	counters
	dropped map[uint64]bool
}

func (twoEpochs) Epochs(uint64, string) ([]uint64, error) { return []uint64{1, 2}, nil }

func (f twoEpochs) Drop(p statemachine.Place) error {
	f.dropped[p.Epoch] = true
	return nil
}

func TestCloseReplicaEndsWheneverTheNodeCloses(t *testing.T) {
	for turns := range 16 {
		for _, failed := range []bool{false, true} {
			var opened []*counter
			factory := twoEpochs{counters{opened: &opened, ballast: [][]byte{{1}, {2}, {3}}}, map[uint64]bool{}}
			g := handStore()
			g.Factory = factory
			h := newHandNode(t, 1, g)
			h.lead()
			h.r.snapshots.wanted.Store(true)
			h.r.apply.turn()
			require.Equal(t, 1, opened[0].open, "a snapshot is under way")
			if failed {
				h.r.fail(errors.New("broken"))
			}
			h.Opts.Hooks.Failed = func(raft.GroupID, string, error) { t.Error("closing is no failure") }
			clear(factory.dropped)
			var outcomes []error
			for range 2 {
				h.CloseReplica(h.r, errClosedByTest, func(err error) { outcomes = append(outcomes, err) })
			}
			loops := h.AllLoops()
			for i := range turns {
				loops[i%len(loops)].Turn()
			}
			require.NoError(t, h.Close())
			require.Equal(t, []error{nil, nil}, outcomes)
			require.Empty(t, h.Groups())
			require.True(t, opened[0].closed)
			require.Zero(t, opened[0].open)
			require.Len(t, factory.dropped, 2)
			require.ErrorIs(t, (&Group{h.r}).Serving(), errClosedByTest)
		}
	}
}

func TestCloseReplicaLeavesNothingInTheJournal(t *testing.T) {
	h := newHandNode(t, 1, handStore())
	passes := h.watchPasses()
	h.lead()
	closed := h.r
	other, err := h.OpenGroup(config.GroupOptions{ID: 2, Name: "other", SegmentSize: 1 << 16})
	require.NoError(t, err)
	h.r = other.r
	h.lead()
	for range 3 {
		h.submit("x")
		_, err = startAppend(&Group{closed}, AppendOptions{}, []byte("x"))
		require.NoError(t, err)
		h.settle()
	}
	journaled := func() []journal.Write {
		writes, err := journal.Read(h.disk, "data", h.Directory())
		require.NoError(t, err)
		return writes
	}
	require.NotEmpty(t, journaled())

	err = errors.New("not done")
	h.groupsMu.Lock() // as a slow OpenGroup does
	h.CloseReplica(closed, errClosedByTest, func(outcome error) { err = outcome })
	h.settle()
	h.groupsMu.Unlock()
	require.NoError(t, err)
	require.Empty(t, journaled())
	require.NoError(t, h.disk.RemoveAll(h.GroupDir(1)))
	p := h.submit("y")
	h.scrubOnce(passes)
	_, err = p.Wait(t.Context())
	require.NoError(t, err)
	require.Zero(t, h.damagedCount())
}

func TestCloseReplicaUnderLoadKeepsAcknowledgedWrites(t *testing.T) {
	opts := handStore()
	n, err := openNode(config.Options{Dir: "data", ID: "n1", FS: disk.New(1), Logger: slog.New(slog.DiscardHandler)})
	require.NoError(t, err)
	defer n.Close()
	var acknowledged loop.Watermark
	for range 5 {
		g, err := n.OpenGroup(opts)
		require.NoError(t, err)
		require.GreaterOrEqual(t, uint64(g.Synced()), acknowledged.Load())
		for s := g.Role(); !s.Ready; {
			s, err = g.AwaitRole(t.Context(), s.Seq)
			require.NoError(t, err)
		}
		var users sync.WaitGroup
		for range 4 {
			users.Go(func() {
				for {
					p, err := startAppend(g, AppendOptions{}, []byte("x"))
					if err == nil {
						_, err = p.Wait(t.Context())
					}
					if err != nil {
						return
					}
					acknowledged.Raise(uint64(g.Applied()))
					_, _ = g.Ledger().Record(g.Applied())
					_, _ = g.Status(t.Context())
				}
			})
		}
		require.NoError(t, g.WaitApplied(t.Context(), g.Applied()+100))
		done := make(chan error, 1)
		n.CloseReplica(g.r, errClosedByTest, func(err error) { done <- err })
		require.NoError(t, <-done)
		users.Wait()
		_, err = g.Record(1)
		require.ErrorIs(t, err, errClosedByTest)
	}
}
