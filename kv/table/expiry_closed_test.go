package table_test

import (
	"context"
	"reflect"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/api/scan/paging"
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

// beforeEmptyRange calls a function before each read of no keys.
type beforeEmptyRange struct {
	kv.DB
	do func()
}

func (db beforeEmptyRange) Range(ctx context.Context, opts kv.RangeOptions) (kv.RangeResult, error) {
	if reflect.DeepEqual(opts, paging.NoKeys(kv.Local)) {
		db.do()
	}
	return db.DB.Range(ctx, opts)
}

func TestAnExpiredRowStaysHiddenIfItsStoreClosesDuringTheRead(t *testing.T) {
	for _, want := range []error{kv.ErrClosed, context.Canceled} {
		synctest.Test(t, func(t *testing.T) {
			cluster := kvtest.New(t, 1)
			opts := table.PutOptions{TTL: time.Minute}
			require.NoError(t, newUsers().On(cluster.Store(0)).PutWith(t.Context(), "ann", user{}, opts))
			cluster.Stop(0)
			time.Sleep(time.Minute) // The deadline passes, but the lease does not.
			cluster.Restart(0)
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			var db kv.DB = afterGet{cluster.Store(cluster.Leader()), func() { cluster.Stop(0) }}
			if want == context.Canceled { // A shutdown also ends the caller's context.
				db = beforeEmptyRange{db, cancel}
			}
			_, err := newUsers().On(db).At(kv.Local).Get(ctx, "ann")
			require.ErrorIs(t, err, want)
		})
	}
}
