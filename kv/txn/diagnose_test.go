package txn_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/api/session/once"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/kv/txn"
)

// afterWrite is a DB that passes the error of each transaction that writes through a function.
type afterWrite struct {
	model.DB
	hook func(error) error
}

func (db afterWrite) Txn(ctx context.Context, t model.Txn) (model.TxnResult, error) {
	result, err := db.DB.Txn(ctx, t)
	if !t.ReadOnly() {
		err = db.hook(err)
	}
	return result, err
}

func TestGivingUpNamesTheContendedKey(t *testing.T) {
	withStore(t, nil, func(f fixture) {
		for hot, want := range map[string]string{"a": `on key "a"[;:]`, "r1": `on the range \["r", "s"\)[;:]`} {
			for _, end := range []string{"pause", "read", "commit"} {
				ctx, cancel := context.WithCancel(f.ctx)
				attempts := 0
				db := afterWrite{f.db, func(err error) error {
					if attempts == 2 {
						cancel()
					}
					if attempts == 2 && end == "commit" {
						return errors.Join(once.ErrUncertain, ctx.Err())
					}
					return err
				}}
				err := txn.Update(ctx, db, func(tx *txn.Tx) error {
					attempts++
					if attempts == 2 && end == "read" {
						cancel()
					}
					readAndWrite(tx)
					f.do(model.Add(b(hot), 1))
					return nil
				})
				cancel()
				require.ErrorIs(f, err, context.Canceled, end)
				require.Regexp(f, want, err.Error(), end)
				require.Equal(f, end == "commit", errors.Is(err, once.ErrUncertain), end)
			}
		}
	})
}

func TestAnErrorSaysNothingAboutWritesOutsideTheTx(t *testing.T) {
	withStore(t, []string{"text"}, func(f fixture) {
		for name, fail := range map[string]func(tx *txn.Tx, cancel func()){
			"conflict": func(tx *txn.Tx, cancel func()) {
				_, _ = tx.Get(b("outside"))
				f.do(model.Add(b("outside"), 1))
				time.AfterFunc(time.Second, cancel)
			},
			"condition":      func(tx *txn.Tx, _ func()) { tx.Require(model.Version(b("missing")).Greater(0)) },
			"invalid write":  func(tx *txn.Tx, _ func()) { tx.Put(nil, nil) },
			"refused commit": func(tx *txn.Tx, _ func()) { tx.Add(b("text"), 1) },
		} {
			f.do(model.Put(b("text"), b("no counter")))
			ctx, cancel := context.WithCancel(f.ctx)
			err := txn.Update(ctx, f.db, func(tx *txn.Tx) error {
				f.do(model.Add(b("outside"), 1))
				tx.Put(b("inside"), nil)
				fail(tx, cancel)
				return nil
			})
			cancel()
			require.ErrorContains(f, err, "the transaction was not committed", name)
			require.NotContains(f, err.Error(), "nothing was", name)
		}
	})
}
