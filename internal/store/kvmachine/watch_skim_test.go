package kvmachine

import (
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/statemachine"
	"github.com/ledgerkv/ledgerkv/statemachine/pebble"
)

func TestAWatchOnPebbleReadsOnlyTheValuesOfItsKeys(t *testing.T) {
	t.Parallel()
	store, err := pebble.Open("store", pebble.Options{FS: vfs.NewMem()})
	require.NoError(t, err)
	defer store.Close()
	engine, err := store.Engine(1, 1)
	require.NoError(t, err)
	m := NewMachine(engine)
	defer m.Close()
	for _, key := range []string{"a", "b"} {
		entry := statemachine.Entry{Index: m.Applied() + 1, Body: AppendPut(nil, []byte(key), []byte("value"))}
		require.NoError(t, m.Apply([]statemachine.Entry{entry}, entry.Index, make([]statemachine.Result, 1)))
	}
	view, err := engine.View(statemachine.Latest)
	require.NoError(t, err)
	defer view.Close()
	values := map[string]string{}
	wanted := func(key []byte) bool { return string(key) == "b" }
	require.NoError(t, skimEvents(view, 1, wanted, func(e statemachine.Event) bool {
		values[string(e.Item.Key)] = string(e.Item.Value)
		return true
	}))
	require.Equal(t, map[string]string{"a": "", "b": "value"}, values)
}
