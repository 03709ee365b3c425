package table_test

import (
	"bytes"
	"context"
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/table"
)

// keptBytes keeps what its unmarshaling methods receive, without a copy.
type keptBytes struct{ data []byte }

func (k keptBytes) MarshalBinary() ([]byte, error) { return k.data, nil }
func (k keptBytes) MarshalJSON() ([]byte, error)   { return k.data, nil }

func (k *keptBytes) UnmarshalBinary(data []byte) error {
	k.data = data
	return nil
}

func (k *keptBytes) UnmarshalJSON(data []byte) error { return k.UnmarshalBinary(data) }

func TestRowsOfAnIndexQueryOutliveLaterReads(t *testing.T) {
	type row struct {
		Group int
		Bytes []byte
		Kept  keptBytes
	}
	const rows, groups = 300, 2
	rowOf := func(n int) row { // Some chunks are larger than a query's buffer.
		return row{n % groups, bytes.Repeat([]byte{byte(n)}, 1+5*n), keptBytes{fmt.Append(nil, 1000+n)}}
	}
	for _, codec := range []table.Codec{nil, table.JSON{}} {
		onStore(t, func(t *testing.T, ctx context.Context, store *kv.Store) {
			all := table.NewWith[int, row]("rows", table.Options{Codec: codec})
			byGroup := table.Index(all, "group", func(r row) int { return r.Group })
			for n := range rows {
				require.NoError(t, all.On(store).Put(ctx, n, rowOf(n)))
			}
			var found []table.Row[int, row]
			for outer, err := range byGroup.Query().Rows(ctx, store) {
				require.NoError(t, err)
				inner, err := byGroup.Where(1).First(ctx, store)
				require.NoError(t, err)
				found = append(found, outer, inner)
			}
			require.Len(t, found, 2*rows)
			for _, r := range found {
				require.Equal(t, rowOf(r.Key), r.Value)
			}
		})
	}
}
