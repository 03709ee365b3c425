package txn_test

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/kv/txn"
)

func TestAFunctionThatOutlastsTheHistoryFails(t *testing.T) {
	for want, loseRevision := range map[int]func(fixture){
		10: func(f fixture) { require.NoError(f, f.db.Compact(f.ctx, f.do(model.Put(b("c"), nil)))) },
		1: func(f fixture) {
			f.do(model.Put(b("c"), nil))
			time.Sleep(62 * time.Minute)
		},
	} {
		for _, run := range []func(context.Context, model.DB, func(*txn.Tx) error) error{txn.Update, txn.Read} {
			withStore(t, []string{"a", "b"}, func(f fixture) {
				f.ctx = f.Context()
				attempts := 0
				err := run(f.ctx, f.db, func(tx *txn.Tx) error {
					attempts++
					require.LessOrEqual(f, attempts, want)
					require.NoError(f, errorOf(tx.Get(b("a"))))
					loseRevision(f)
					return errorOf(tx.Get(b("b")))
				})
				require.ErrorIs(f, err, model.ErrCompacted)
				require.Equal(f, want, attempts)
			})
		}
	}
}
