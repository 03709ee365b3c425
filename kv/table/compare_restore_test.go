package table_test

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/table"
	"github.com/ledgerkv/ledgerkv/kv/undo"
)

// afterEachRange calls a function after each range.
type afterEachRange struct {
	kv.DB
	after func()
}

func (db *afterEachRange) Range(ctx context.Context, opts kv.RangeOptions) (kv.RangeResult, error) {
	defer db.after()
	return db.DB.Range(ctx, opts)
}

func TestAnUndoDuringPrepareIsNoMismatch(t *testing.T) {
	for nth := range int32(3) {
		t.Run(fmt.Sprint("after range ", nth+1), func(t *testing.T) {
			onStore(t, func(t *testing.T, ctx context.Context, store *kv.Store) {
				loadWithCapital(t, store, 3, 1)
				opts := undo.Options{Prefix: []byte("people/row/"), Revision: currentRevision(t, store), Overwrite: true}
				require.NoError(t, startBuild("first", table.Options{}).On(store).Put(ctx, 1, user{Email: "bob@x"}))

				var ranges atomic.Int32
				db := &afterEachRange{store, func() {
					if ranges.Add(1) == nth+1 {
						_, err := undo.Prefix(ctx, store, opts)
						assert.NoError(t, err)
					}
				}}
				p := startBuild("second", table.Options{})
				require.NoError(t, table.Prepare(ctx, db, p))
				row, err := p.byEmail.Where("Ann@x").First(ctx, store)
				require.NoError(t, err)
				require.Equal(t, 1, row.Key)
			})
		})
	}
}
