package undo_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/undo"
)

func TestAnUndoIsAtomicOrTakesSmallSteps(t *testing.T) {
	run(t, 1, nil, func(t *testing.T, f *fixture) {
		for _, c := range []struct{ keys, largest int }{{4096, 4096}, {5000, 512}} {
			good := f.fill("a/", c.keys)
			f.write("a/")
			f.undo(undo.Options{Revision: good})
			all, err := f.store.Range(f.ctx, kv.RangeOptions{Prefix: []byte("a/")})
			require.NoError(t, err)
			require.Len(t, all.Items, c.keys)
			changed := map[kv.Revision]int{}
			largest := 0
			for _, item := range all.Items {
				changed[item.ModRevision]++
				largest = max(largest, changed[item.ModRevision])
			}
			require.Equal(t, c.largest, largest, "%d keys", c.keys)
		}
	})
}
