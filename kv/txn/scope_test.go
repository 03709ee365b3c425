package txn_test

import (
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/api/limits/kvlimit"
	"github.com/ledgerkv/ledgerkv/internal/api/txscope"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/kv/txn"
)

func TestUntrackedReadsHaveNoConflictsAndNoLimit(t *testing.T) {
	withStore(t, []string{"a", "r1"}, func(f fixture) {
		attempts, err := f.update(func(tx *txn.Tx, _ int) error {
			scope := tx.Internal()
			require.NoError(f, errorOf(scope.Untracked.Get(b("a"))))
			require.NoError(f, errorOf(scope.Untracked.Count(model.RangeOptions{Prefix: b("r")})))
			for _, err := range scope.Untracked.Range(model.RangeOptions{Prefix: b("r")}, nil) {
				require.NoError(f, err)
			}
			tx.Put(b("out"), nil)
			for i := range kvlimit.MaxOps + 1 {
				_, _ = scope.Untracked.Get(b(strconv.Itoa(i)))
			}
			tx.DeletePrefix(b("x"))
			require.True(f, scope.Buffer.Wrote(b("out")) && scope.Buffer.Wrote(b("x1")))
			require.False(f, scope.Buffer.Wrote(b("a")))
			f.do(model.Add(b("a"), 1), model.Add(b("r1"), 1))
			return nil
		})
		require.NoError(f, err)
		require.Equal(f, 1, attempts)
	})
}

func TestARestartOrALostLeaseRepeatsTheTransaction(t *testing.T) {
	withStore(t, nil, func(f fixture) {
		require.NoError(f, txn.Read(f.ctx, f.db, func(tx *txn.Tx) error {
			if tx.Internal().Restarts == 2 {
				return nil
			}
			tx.Fail(txscope.ErrRestart)
			return errRefused
		}))
		attempts, err := f.update(func(tx *txn.Tx, attempt int) error {
			tx.Internal().LeaseLost = func() bool { return attempt == 1 }
			tx.PutWith(b("k"), nil, model.PutOptions{Lease: 1})
			return nil
		})
		require.ErrorIs(f, err, model.ErrLeaseNotFound)
		require.Equal(f, 2, attempts)
	})
}
