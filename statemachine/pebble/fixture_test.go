package pebble

import (
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/stretchr/testify/require"
)

// orders are tried in one store, each with an engine of its own.
type orders struct {
	store *Store
	group uint64
}

// openOrders opens a store that sweeps only where a test does: a loop of its own holds a lock that
// the goroutines of an order then can't get.
func openOrders(t *testing.T) *Store {
	s, err := openStore("orders", Options{FS: vfs.NewMem(), CacheBytes: 1 << 20})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, s.Close()) })
	return s
}

func (o *orders) engine(t *testing.T) *Engine {
	o.group++
	e, err := o.store.Engine(o.group, 1)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, e.Close()) })
	return e
}

// foldAll passes all commits to Pebble.
func foldAll(t testing.TB, e *Engine) { require.NoError(t, e.foldUpTo(allCommits, nil)) }

// commitKey writes a key at one revision, with that for its value, and compacts up to there.
func commitKey(t *testing.T, e *Engine, compact bool) {
	b := e.Begin()
	rev := b.Advance()
	_, err := b.Put([]byte("k"), []byte{byte(rev)}, 0)
	require.NoError(t, err)
	if compact {
		require.NoError(t, b.Compact(rev))
	}
	require.NoError(t, b.Commit(e.Applied()+1))
}
