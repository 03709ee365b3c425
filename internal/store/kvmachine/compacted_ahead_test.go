package kvmachine

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/harness/enginetest"
	"github.com/ledgerkv/ledgerkv/internal/store/image"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/statemachine"
	"github.com/ledgerkv/ledgerkv/statemachine/btree"
)

// replayState is what replicas at the same index are compared by.
type replayState struct {
	result   statemachine.Result
	metadata string
	items    []model.Item
}

func replayEntry(t *testing.T, m *Machine, entry statemachine.Entry) replayState {
	results := make([]statemachine.Result, 1)
	require.NoError(t, m.Apply([]statemachine.Entry{entry}, entry.Index, results))
	state, err := m.metadata(t.Context(), nil)
	require.NoError(t, err)
	all, err := m.Range(t.Context(), model.RangeOptions{})
	require.NoError(t, err)
	return replayState{results[0], string(state.hash()), all.Items}
}

func snapshotHash(t *testing.T, m *Machine) [32]byte {
	snapshot, err := m.Image()
	require.NoError(t, err)
	defer snapshot.Close()
	hash, err := image.Hash(snapshot)
	require.NoError(t, err)
	return hash
}

// An engine may store a state together with a part of a later compaction. The log then replays older ones over it.
func TestAStateThatWasStoredWithALaterCompactionConverges(t *testing.T) {
	t.Parallel()
	const entries = 60
	ahead := 0
	for seed := range uint64(100) {
		rng, engine := rand.New(rand.NewPCG(seed, 0)), enginetest.NewModel()
		original := NewMachine(engine)
		// Compactions work differently from FormatLeases on.
		raisedAt := rng.IntN(2) * rng.IntN(entries)
		var log []statemachine.Entry
		var states []replayState
		for i := range entries {
			entry := statemachine.Entry{Index: statemachine.Index(i + 1), Format: FormatLeases}
			if i < raisedAt {
				entry.Format--
			}
			switch key := fmt.Append(nil, rng.IntN(4)); rng.IntN(5) {
			case 0:
				entry.Body = AppendCompact(nil, model.Revision(1+rng.IntN(int(original.Revision())+2)))
			case 1:
				entry.Body = AppendDelete(nil, key)
			default:
				entry.Body = AppendPut(nil, key, fmt.Append(nil, i))
			}
			log = append(log, entry)
			states = append(states, replayEntry(t, original, entry))
		}

		if engine.Fold(statemachine.Index(1 + rng.IntN(entries))) {
			ahead++
		}
		stored, err := engine.DurableImage()
		require.NoError(t, err)
		replica := NewMachine(btree.New())
		require.NoError(t, replica.Restore(stored))
		for i := replica.Applied(); i < entries; i++ {
			require.Equal(t, states[i], replayEntry(t, replica, log[i]), "seed %d", seed)
			require.LessOrEqual(t, replica.Compacted(), original.Compacted(), "seed %d", seed)
		}
		require.Equal(t, snapshotHash(t, original), snapshotHash(t, replica), "seed %d", seed)
	}
	require.Greater(t, ahead, 50)
}
