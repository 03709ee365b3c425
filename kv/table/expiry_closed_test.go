package table_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
	"github.com/ledgerkv/ledgerkv/kv/table"
)

// afterGet calls a function after each get.
type afterGet struct {
	kv.DB
	do func()
}

func (db afterGet) GetWith(ctx context.Context, key []byte, opts kv.GetOptions) (kv.GetResult, error) {
	defer db.do()
	return db.DB.GetWith(ctx, key, opts)
}

func TestAnExpiredRowStaysHiddenIfItsStoreClosesDuringTheRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster := kvtest.New(t, 1)
		opts := table.PutOptions{TTL: time.Minute}
		require.NoError(t, newUsers().On(cluster.Store(0)).PutWith(t.Context(), "ann", user{}, opts))
		cluster.Stop(0)
		time.Sleep(time.Minute) // The deadline passes, but the lease does not.
		cluster.Restart(0)
		db := afterGet{cluster.Store(cluster.Leader()), func() { cluster.Stop(0) }}
		_, err := newUsers().On(db).At(kv.Local).Get(t.Context(), "ann")
		require.ErrorIs(t, err, kv.ErrClosed)
	})
}
