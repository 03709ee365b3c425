package kvmachine_test

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/statemachine"
)

// TestTransactionsThatReadGiveTheSameOnAView: they return the same results on a view as through the
// log.
func TestTransactionsThatReadGiveTheSameOnAView(t *testing.T) {
	t.Parallel()
	seed := newSeed(t)
	for _, engine := range engines {
		t.Run(engine.name, func(t *testing.T) {
			g := generator{rand.New(rand.NewPCG(seed, 5))}
			m := engine.open(t)
			for range 300 {
				apply(t, m, kvmachine.AppendTxn(nil, g.txn(m.Revision())))
				x := g.txn(m.Revision())
				writes := func(op model.Op) bool { return op.Kind != model.OpGet && op.Kind != model.OpRange }
				x.Success, x.Failure = slices.DeleteFunc(x.Success, writes), slices.DeleteFunc(x.Failure, writes)
				require.True(t, x.ReadOnly())
				applied, revision := m.Applied(), m.Revision()
				got, err := m.ReadTxn(t.Context(), x)
				require.NoError(t, err)
				require.Equal(t, applied, m.Applied(), "nothing was applied")
				require.EqualValues(t, applied, got.Applied)
				got.Applied = 0
				requireResult(t, apply(t, m, kvmachine.AppendTxn(nil, x)), statemachine.Result{Value: uint64(revision), Data: &got})
			}
		})
	}
}
