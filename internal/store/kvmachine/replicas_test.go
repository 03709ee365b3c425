package kvmachine_test

import (
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/api/limits/kvlimit"
	"github.com/ledgerkv/ledgerkv/internal/harness/enginetest"
	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/statemachine"
)

// refused returns a writing transaction that is refused, because its gets would return too much or
// its counts would visit too many keys.
func (g generator) refused() []byte {
	value := make([]byte, 8000)
	txn := model.Do(model.Put(g.key(), value))
	if g.rng.IntN(2) == 0 {
		return kvmachine.AppendTxn(nil,
			txn.Then(repeated(model.Get(txn.Success[0].Key), kvlimit.MaxTxnReadBytes/len(value)+1)...))
	}
	const puts = 400
	for i := range puts {
		txn = txn.Then(model.Put([]byte{'p', byte(i), byte(i >> 8)}, nil))
	}
	return kvmachine.AppendTxn(nil,
		txn.Then(repeated(model.Range(model.RangeOptions{CountOnly: true}), kvlimit.MaxTxnVisits/puts+1)...))
}

// waitedReplica is a machine whose results have a waiting caller always, never, or sometimes.
type waitedReplica struct {
	*kvmachine.Machine
	waits func(*rand.Rand) bool
}

// TestReplicasAgreeWhoeverWaits: callers wait for results on the leader, but not on followers,
// after a restart or after a snapshot. All replicas have the same state, on either engine, and
// return the same revisions.
func TestReplicasAgreeWhoeverWaits(t *testing.T) {
	t.Parallel()
	g := generator{rand.New(rand.NewPCG(newSeed(t), 3))}
	always, never := func(*rand.Rand) bool { return true }, func(*rand.Rand) bool { return false }
	sometimes := func(rng *rand.Rand) bool { return rng.IntN(2) == 0 }
	var replicas []waitedReplica
	for _, engine := range longEngines() {
		for _, waits := range []func(*rand.Rand) bool{always, never, sometimes} {
			replicas = append(replicas, waitedReplica{engine.open(t), waits})
		}
	}
	index := statemachine.Index(0)
	for round := range 4 {
		for range 40 {
			index++
			body := g.command(replicas[0].Revision()).body
			if g.rng.IntN(10) == 0 {
				body = g.refused()
			}
			for _, r := range replicas {
				results := make([]statemachine.Result, 1)
				require.NoError(t, r.Apply([]statemachine.Entry{{Index: index, Body: body, Unheard: !r.waits(g.rng)}}, index, results))
				require.EqualValues(t, replicas[0].Revision(), results[0].Value, "entry %d", index)
			}
		}
		want := stateHash(t, replicas[0].Machine)
		for i, r := range replicas {
			require.Equal(t, want, stateHash(t, r.Machine), "replica %d after entry %d", i, index)
		}
		if round < 2 { // one more begins with a snapshot of another, on the other engine
			snapshot, err := replicas[g.rng.IntN(len(replicas))].Image()
			require.NoError(t, err)
			m := longEngines()[round%len(longEngines())].open(t)
			require.NoError(t, m.Restore(enginetest.Source(enginetest.Chunks(t, snapshot))))
			replicas = append(replicas, waitedReplica{m, never})
		}
	}
}
