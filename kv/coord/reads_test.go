package coord_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv/coord"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

func TestAllReadsItsPagesAtOneRevision(t *testing.T) {
	withStore(t, func(t *testing.T, f *fixture) {
		for _, key := range []string{"p/1", "p/2", "p/3"} {
			f.put(key, "old")
		}
		p := &proxy{Store: f.store}
		all := func(opts model.RangeOptions) (values []string, _ error) {
			opts.Prefix, opts.MaxBytes = []byte("p/"), 1
			for item, err := range coord.All(f.ctx, p, opts) {
				if err != nil {
					return values, err
				}
				values = append(values, string(item.Value))
			}
			return values, nil
		}
		p.on("Range", pass, after(func() { f.put("p/3", "new") }))
		values, err := all(model.RangeOptions{})
		require.NoError(t, err)
		require.Equal(t, []string{"old", "old", "old"}, values)
		values, err = all(model.RangeOptions{Reverse: true, Limit: 2})
		require.NoError(t, err)
		require.Equal(t, []string{"new", "old"}, values)

		p.on("Range", pass, after(f.compact))
		_, err = all(model.RangeOptions{})
		require.ErrorIs(t, err, model.ErrCompacted)
		_, err = all(model.RangeOptions{CountOnly: true})
		require.ErrorAs(t, err, new(*model.InvalidError))
	})
}

func TestFloorAndCeilingIncludeTheKey(t *testing.T) {
	withStore(t, func(t *testing.T, f *fixture) {
		f.put("b", "")
		f.put("d", "")
		found := func(item model.Item, err error) string {
			if err != nil {
				require.ErrorIs(t, err, model.ErrNotFound)
				return "none"
			}
			return string(item.Key)
		}
		for key, want := range map[string][2]string{
			"a": {"none", "b"}, "b": {"b", "b"}, "c": {"b", "d"}, "d": {"d", "d"}, "z": {"other", "none"},
		} {
			require.Equal(t, want[0], found(coord.Floor(f.ctx, f.store, []byte(key))), "the floor of %s", key)
			require.Equal(t, want[1], found(coord.Ceiling(f.ctx, f.store, []byte(key))), "the ceiling of %s", key)
		}
	})
}
