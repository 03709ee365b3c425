package watch

import (
	"runtime"
	"testing"
	"weak"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv/model"
)

func TestTheWindowDoesNotHoldLargeValuesThatItHasDropped(t *testing.T) {
	w := window{maxBytes: 1 << 20}
	var values []weak.Pointer[byte]
	for revision := range model.Revision(12) {
		w.add(&model.Event{Item: model.Item{Value: make([]byte, 250<<10), ModRevision: revision + 1}})
		values = append(values, weak.Make(&w.events[len(w.events)-1].Item.Value[0]))
		w.trim()
		runtime.GC()
		for _, dropped := range values[:len(values)-len(w.events)] {
			require.True(t, dropped.Value() == nil, "at revision %d", revision+1)
		}
	}
	require.Len(t, w.events, 4)
}
