package history

import (
	"log/slog"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/node/bridge"
	"github.com/ledgerkv/ledgerkv/internal/node/instance"
	"github.com/ledgerkv/ledgerkv/internal/node/replica"
	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/statemachine"
	"github.com/ledgerkv/ledgerkv/statemachine/btree"
)

func TestHistoryIsForgottenAfterItsTime(t *testing.T) {
	t.Parallel()
	h, m := retention{keep: 3 * time.Minute, bytes: 1}, kvmachine.NewMachine(btree.New())
	for i, want := range []model.Revision{0, 0, 0, 10, 11, 12, 13} {
		require.Equal(t, want, h.observe(m, sample{time.Duration(i) * time.Minute, 0, model.Revision(10 + i)}, 0))
		require.LessOrEqual(t, len(h.samples), 4)
	}
	require.Equal(t, model.Revision(16), h.observe(m, sample{time.Hour, 0, 100}, 0), "the process stood still")
}

func TestHistoryIsForgottenAfterItsBytes(t *testing.T) {
	t.Parallel()
	h, m := retention{keep: time.Minute, bytes: 300}, kvmachine.NewMachine(btree.New())
	for i, want := range []model.Revision{0, 0, 0, 10, 11, 12, 13} {
		require.Equal(t, want, h.observe(m, sample{0, uint64(7 + 100*i), model.Revision(10 + i)}, 0))
		require.LessOrEqual(t, len(h.samples), 4)
	}
	require.Equal(t, model.Revision(16), h.observe(m, sample{0, 1 << 40, 100}, 0))
	require.Equal(t, model.Revision(100), h.observe(m, sample{time.Hour, 1 << 40, 100}, 0),
		"nothing is written, and time goes by")
}

// The machine that a snapshot brings counts from zero. What the one before had written says nothing
// of its revisions.
func TestHistoryCountsAnewWithAnotherMachine(t *testing.T) {
	t.Parallel()
	h := retention{keep: time.Hour, bytes: 300}
	require.Zero(t, h.observe(kvmachine.NewMachine(btree.New()), sample{0, 1 << 20, 10}, 0))
	m := kvmachine.NewMachine(btree.New())
	for i, want := range []model.Revision{0, 0, 0, 20} {
		require.Equal(t, want, h.observe(m, sample{time.Minute, uint64(100 * i), model.Revision(20 + i)}, 0))
	}
}

// inMemory makes stores on the B-tree engine.
type inMemory struct{}

func (inMemory) Open(statemachine.Place) (statemachine.Machine, error) {
	return kvmachine.NewMachine(btree.New()), nil
}
func (inMemory) Drop(statemachine.Place) error           { return nil }
func (inMemory) Epochs(uint64, string) ([]uint64, error) { return nil, nil }

// The history that an override has kept is compacted after it ends, even without writes.
func TestAnIdleStoreForgetsWhatWasKept(t *testing.T) {
	t.Parallel()
	log := slog.New(slog.DiscardHandler)
	n, err := instance.Open(bridge.Options(node.Options{Dir: t.TempDir(), Logger: log}))
	require.NoError(t, err)
	g, err := n.OpenGroup(bridge.GroupOptions(node.GroupOptions{ID: 1, Name: "kv", Factory: inMemory{}}))
	require.NoError(t, err)
	k, err := MaintainerOf(g, time.Millisecond, 0, log)
	require.NoError(t, err)
	end := k.Override(-1, 0)
	require.Eventually(t, func() bool { return g.Role().Ready }, time.Minute, time.Millisecond)
	before := kvmachine.Of(g).Revision()
	_, err = g.Append(t.Context(), replica.AppendOptions{}, kvmachine.AppendPut(nil, []byte("k"), []byte("v")))
	require.NoError(t, err)
	last := before + 1
	require.Eventually(t, func() bool {
		k.mu.Lock()
		defer k.mu.Unlock()
		return k.lastRevision == last
	}, time.Minute, time.Millisecond)
	require.Less(t, kvmachine.Of(g).Compacted(), last)
	end()
	require.Eventually(t, func() bool { return kvmachine.Of(g).Compacted() == last }, time.Minute, time.Millisecond)
	require.NoError(t, n.Close())
}
