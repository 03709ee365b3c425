package undo

import (
	"encoding/gob"
	"io"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv/kvtest"
)

func TestAPlanFailsIfItsFileIsTruncated(t *testing.T) {
	p, err := newPlan(nil, &Options{})
	require.NoError(t, err)
	defer p.close()
	changes := gob.NewEncoder(p.file)
	for range 2 {
		require.NoError(t, changes.Encode(edit{Change: Change{Key: []byte("key")}}))
	}
	p.size, err = p.file.Seek(0, io.SeekCurrent)
	require.NoError(t, err)
	for size := p.size; size >= 0; size-- {
		require.NoError(t, p.file.Truncate(size))
		err := p.each(func(*edit) error { return nil })
		require.Equal(t, size < p.size, err != nil, "%d bytes: %v", size, err)
	}
}

// A compaction can end the comparison with one origin, and the next one may find fewer differences.
func TestAPlanKeepsNothingOfAnEarlierComparison(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := kvtest.New(t, 1).Store(0)
		good, err := store.Put(t.Context(), []byte("key"), []byte("good"))
		require.NoError(t, err)
		p, err := newPlan(embedded{store}, &Options{})
		require.NoError(t, err)
		defer p.close()
		for _, value := range []string{"bad", "good"} {
			_, err := store.Put(t.Context(), []byte("key"), []byte(value))
			require.NoError(t, err)
			require.NoError(t, p.compare(t.Context(), store, good))
		}
		require.NoError(t, p.each(func(c *edit) error {
			t.Errorf("found a change of %q", c.Key)
			return nil
		}))
	})
}
