package kvmachine

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/statemachine"
)

func TestAPreviousItemSharesNoMemoryWithTheEngine(t *testing.T) {
	f := newFed(t)
	entries := []statemachine.Entry{
		{Index: 1, Format: FormatRaise, Body: AppendPut(nil, []byte("k"), []byte("old"))},
		{Index: 2, Format: FormatRaise, Body: AppendPut(nil, []byte("k"), []byte("new"))},
	}
	require.NoError(t, f.Apply(entries, 2, make([]statemachine.Result, 2)))
	for range 2 {
		w, err := f.Watch(model.WatchOptions{Revision: 2, Previous: true}, func() {})
		require.NoError(t, err)
		batch, _, err := w.Next()
		require.NoError(t, err)
		require.Len(t, batch.Events, 1)
		previous := batch.Events[0].Previous
		require.NotNil(t, previous)
		require.Equal(t, "k=old", string(previous.Key)+"="+string(previous.Value))
		clear(previous.Key)
		clear(previous.Value)
	}
}
