package txn_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/kv/txn"
)

func TestTheConditionsOfAReadAgreeWithItsReads(t *testing.T) {
	for name, condition := range map[string]model.Compare{
		"key":    model.Value(b("a")).Equals(b("1")),
		"range":  model.Value(b("a")).Equals(b("1")).ForPrefix(),
		"count":  model.Count(b("a"), b("b")).Equals(2),
		"stream": model.NextOffset("s").Equals(1),
	} {
		withStore(t, []string{"a"}, func(f fixture) {
			var seen []string
			require.NoError(f, txn.Read(f.ctx, f.db, func(tx *txn.Tx) error {
				item, err := tx.Get(b("a"))
				if seen == nil {
					f.do(model.Add(b("a"), 1), model.Add(b("a2"), 1), model.Append("s", nil))
				}
				seen = append(seen, string(item.Value))
				f.do(model.Add(b("busy"), 1))
				tx.Require(condition)
				return err
			}), name)
			require.Equal(f, []string{"0", "1"}, seen, name)
		})
	}
}

func TestAReadFinishesOnABusyKeyUnlessItLosesItsFence(t *testing.T) {
	withStore(t, []string{"a", "fence"}, func(f fixture) {
		read := func(meanwhile ...model.Op) error {
			return txn.Read(f.ctx, f.db, func(tx *txn.Tx) error {
				item, err := tx.Get(b("a"))
				tx.Require(model.Value(b("a")).Equals(item.Value), model.Version(b("fence")).Equals(1))
				f.do(meanwhile...)
				return err
			})
		}
		require.NoError(f, read(model.Add(b("a"), 1)))
		require.ErrorIs(f, read(model.Add(b("a"), 1), model.Delete(b("fence"))), txn.ErrConditionFailed)
	})
}
