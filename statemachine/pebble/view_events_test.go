package pebble

import (
	"fmt"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/statemachine"
)

func TestEventsSearchPebbleOnlyForReplacedVersions(t *testing.T) {
	t.Parallel()
	const keys, replaced = 200, 10
	s, err := Open("store", Options{FS: vfs.NewMem()})
	require.NoError(t, err)
	defer s.Close()
	e, err := s.Engine(1, 1)
	require.NoError(t, err)
	overwrite(t, e, keys+replaced, keys, 8)
	foldAll(t, e)
	v, err := e.View(statemachine.Latest)
	require.NoError(t, err)
	defer v.Close()
	before, rev := s.health.searches.Load(), 0
	require.NoError(t, v.Events(1, func(ev statemachine.Event) bool {
		rev++
		_, _, err := v.Get(numberedKey((rev + 1) % keys)) // It must leave the event as it is.
		require.NoError(t, err)
		require.Equal(t, numberedKey(rev%keys), ev.Item.Key)
		require.Equal(t, fmt.Sprintf("%-8d", rev), string(ev.Item.Value))
		return true
	}))
	require.Equal(t, keys+replaced, rev)
	require.Less(t, int(s.health.searches.Load()-before), 2*replaced) // The engine's own work may search too.
}
