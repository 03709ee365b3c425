package pebble

import (
	"fmt"
	"io"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/statemachine"
)

func TestOnlyCallersReadsMakeTheBlockCacheGrow(t *testing.T) {
	t.Parallel()
	const rows, small = 3000, int64(1 << 20)
	key := func(i int) []byte { return fmt.Appendf(nil, "row/%04d", i) }
	scanAll := func(t *testing.T, v statemachine.View) {
		require.NoError(t, v.Range(statemachine.RangeOptions{}, func(statemachine.Item) bool { return true }))
	}
	getAll := func(t *testing.T, v statemachine.View) {
		for i := range rows {
			_, _, err := v.Get(key(i))
			require.NoError(t, err)
		}
	}
	for name, read := range map[string]func(*testing.T, statemachine.View){"ranges": scanAll, "gets": getAll} {
		t.Run(name, func(t *testing.T) {
			opts := Options{FS: vfs.NewMem(), CacheBytes: small, MemTableBytes: 1 << 20, NoCompactions: true}
			open := func() *Engine {
				s, err := openStore("store", opts)
				require.NoError(t, err)
				e, err := s.Engine(1, 1)
				require.NoError(t, err)
				return e
			}
			e := open()
			b := e.Begin()
			b.Advance()
			for i := range rows {
				_, err := b.Put(key(i), make([]byte, 1000), 0)
				require.NoError(t, err)
			}
			require.NoError(t, b.Commit(1))
			require.NoError(t, e.store.Close())
			e = open()
			defer func() { require.NoError(t, e.store.Close()) }()

			own, err := e.view(statemachine.Latest)
			require.NoError(t, err)
			require.NoError(t, own.visitNewest(nil, false, func(statemachine.Item) bool { return true }))
			snapshot, err := e.Image()
			for err == nil {
				_, err = snapshot.Next()
			}
			require.ErrorIs(t, err, io.EOF)
			require.Less(t, e.store.db.Metrics().BlockCache.Size, small/5)

			view := mustView(t, e, statemachine.Latest)
			read(t, view)
			read(t, view)
			require.Greater(t, e.store.db.Metrics().BlockCache.Size, 2*small)
		})
	}
}
