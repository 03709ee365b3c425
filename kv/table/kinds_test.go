package table_test

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/table"
)

func TestOnlyPrepareAddsDetailsToTheCatalogOfRelease05(t *testing.T) {
	onStore(t, func(t *testing.T, ctx context.Context, store *kv.Store) {
		putRaw(t, store, "users/catalog", `{"format":1,"encoding":{"codec":"msgpack","key":"string","value":"map"},`+
			`"fields":{"City":["string"],"Email":["string"],"Tags":["list"],"Tags[]":["string"]}}`)
		putRaw(t, store, "users/row/bad", "\x81\xa4Tags\x01")
		full := func() kv.DB { return refuseWrite(store, "users/catalog", kv.ErrQuota) }
		require.NoError(t, table.Prepare(ctx, full(), newUsers()), "its only row is bad")
		require.NoError(t, newUsers().On(full()).Put(ctx, "ann", user{}))
		require.NoError(t, table.Prepare(ctx, store, newUsers()))
		require.Contains(t, dump(t, store, "users/")["users/catalog"], "Tags()")
	})
}
