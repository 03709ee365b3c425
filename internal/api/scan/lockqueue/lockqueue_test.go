package lockqueue

import (
	"bytes"
	"context"
	"math"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv/model"
)

func TestWhichKeysAreWaiters(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		key     string
		lease   model.LeaseID
		version uint64
		want    bool
	}{
		{"l/000000000000002a-1", 42, 1, true},
		{"l/000000000000002a-1f", 42, 9, true},
		{"l/2a", 42, 1, true},
		{"l/-1", math.MaxUint64, 1, true},
		{"l/694d7b4f2c1e0a05", 42, 2, true}, // a resumed election
		{"l/694d7b4f2c1e0a05", 42, 1, false},
		{"l/694d7b4f2c1e0a05", 0, 2, false},
		{"l/7", 42, 2, false},
		{"l/0", 0, 1, false},
		{"l/000000000000002a", 42, 2, false},
		{"l/000000000000002a-1", 43, 2, false},
		{"l/000000000000002a-", 42, 1, false},
		{"l/000000000000002a-01", 42, 1, false},
		{"l/000000000000002a-1/000000000000002a-1", 42, 1, false},
		{"l/7/000000000000002a-1", 42, 1, false},
		{"l//2a", 42, 1, false},
		{"m/2a", 42, 1, false},
	} {
		item := model.Item{Key: []byte(c.key), Lease: c.lease, Version: c.version}
		require.Equal(t, c.want, Named("l").Has(&item), "%+v", c)
	}
}

// tinyPages is a store that returns one item at a time, and has compacted the revision of one
// request.
type tinyPages struct {
	items            []model.Item
	calls, compacted int
}

func (s *tinyPages) Range(_ context.Context, opts model.RangeOptions) (model.RangeResult, error) {
	if s.calls++; s.calls == s.compacted && opts.Revision != model.Latest {
		return model.RangeResult{}, model.ErrCompacted
	}
	in := slices.DeleteFunc(slices.Clone(s.items), func(item model.Item) bool {
		return bytes.Compare(item.Key, opts.From) < 0 || bytes.Compare(item.Key, opts.To) >= 0
	})
	if opts.KeysOnly && len(in) > 0 {
		in[0].Value = nil
	}
	return model.RangeResult{Items: in[:min(len(in), 1)], More: len(in) > 1, Revision: 99}, nil
}

func TestWaitersAreFoundAcrossPagesAndCompactions(t *testing.T) {
	t.Parallel()
	q := Named("l")
	items := []model.Item{
		{Key: []byte("l/1/a"), CreateRevision: 1},
		{Key: []byte("l/1/b"), CreateRevision: 2},
		{Key: []byte("l/10"), CreateRevision: 30, Lease: 0x10},
		{Key: []byte("l/1\xff"), CreateRevision: 3},
		{Key: []byte("l/2"), CreateRevision: 10, Lease: 2, Value: []byte("first")},
		{Key: []byte("l/3"), CreateRevision: 40, Lease: 3},
		{Key: []byte("l/e"), CreateRevision: 25},
		{Key: []byte("l/f"), CreateRevision: 20, Lease: 0xf},
	}
	for compacted := range 10 {
		store := func() *tinyPages { return &tinyPages{items: items, compacted: compacted} }
		first, at, err := q.First(t.Context(), store(), model.Linearizable)
		require.NoError(t, err)
		require.Equal(t, items[4], first)
		require.EqualValues(t, 99, at)

		find := func(key string, created model.Revision) Position {
			position, err := q.Find(t.Context(), store(), model.Linearizable, []byte(key), created)
			require.NoError(t, err)
			return position
		}
		require.Equal(t, Position{Revision: 99, Queued: true}, find("l/2", 10))
		require.Equal(t, Position{Revision: 99, Queued: true, Ahead: []byte("l/f")}, find("l/10", 30))
		require.False(t, find("l/3", 35).Queued, "the key was deleted and created again")
	}
}
