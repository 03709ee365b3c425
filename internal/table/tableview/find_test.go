package tableview_test

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/table/tableview"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// sortedKeys is a store that counts the keys that it returns.
type sortedKeys struct {
	keys []string
	read int
}

func (s *sortedKeys) Range(_ context.Context, opts model.RangeOptions) (result model.RangeResult, _ error) {
	first, _ := slices.BinarySearch(s.keys, string(opts.From))
	for _, key := range s.keys[first:] {
		if len(opts.To) > 0 && bytes.Compare([]byte(key), opts.To) >= 0 {
			break
		}
		if opts.Limit > 0 && len(result.Items) == opts.Limit {
			result.More = true
			break
		}
		result.Items = append(result.Items, model.Item{Key: []byte(key)})
	}
	s.read += len(result.Items)
	return result, nil
}

// findAmong returns the tables that are found beside n keys of each format, and how many keys that has read.
func findAmong(t *testing.T, tables []string, n int, formats ...string) (found []string, read int) {
	store := new(sortedKeys)
	for _, name := range tables {
		store.keys = append(store.keys, name+"/row/a:b")
	}
	for _, format := range formats {
		for i := range n {
			store.keys = append(store.keys, fmt.Sprintf(format, i))
		}
	}
	slices.Sort(store.keys)
	r := tableview.NewReader(store, tableview.Options{})
	for from := []byte{}; from != nil; {
		name, next, err := r.Find(t.Context(), from, nil)
		require.NoError(t, err)
		if name != "" {
			found = append(found, name)
		}
		from = next
	}
	return found, store.read
}

func TestFindSkipsKeysAmongWhichNoTableCanBe(t *testing.T) {
	tables := []string{"a", "app/users", "user", "user0", "users", "z"}
	for _, format := range []string{"user:%d", "/registry/%d", "app//%d", "app/\x00%d", "\xff%d", "users/row/%d"} {
		found, few := findAmong(t, tables, 5000, format)
		require.Equal(t, tables, found, "%q", format)
		_, many := findAmong(t, tables, 50_000, format)
		require.Equal(t, few, many, "%q", format)
	}
}

func TestFindMissesNoTableAmongOtherKeys(t *testing.T) {
	tables := []string{"k/4999", "k/5x", "tenant/7000/orders"}
	found, _ := findAmong(t, tables, 10_000, "k/%d", "tenant/%d/name", "tenant/%d:name")
	require.Equal(t, tables, found)
}

// onePage is a store that returns prepared items.
type onePage []model.Item

func (p onePage) Range(context.Context, model.RangeOptions) (model.RangeResult, error) {
	return model.RangeResult{Items: p}, nil
}

func TestFindAllocatesNothingForAnotherApplicationsKey(t *testing.T) {
	page := make(onePage, 1000)
	for i := range page {
		page[i].Key = fmt.Appendf(nil, "k/%09d", i)
	}
	r := tableview.NewReader(page, tableview.Options{})
	require.Less(t, testing.AllocsPerRun(5, func() {
		name, next, err := r.Find(t.Context(), nil, nil)
		require.NoError(t, err)
		require.Empty(t, name)
		require.Nil(t, next)
	}), 20.0)
}
