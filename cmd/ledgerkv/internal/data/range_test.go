package data

import (
	"bufio"
	"bytes"
	"encoding/json"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/api/backup"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

func TestALargeRangeIsPrintedAsItArrives(t *testing.T) {
	var out bytes.Buffer
	r := jsonRange{w: bufio.NewWriter(&out)}
	want := RangeJSON{Found: backup.Found{Revision: 7, Count: 3, More: true}}
	for i, size := range []int{1, heldBytes, 1} {
		item := model.Item{Key: []byte{'a' + byte(i)}, Value: bytes.Repeat([]byte("x"), size)}
		require.NoError(t, r.add(item, true))
		want.Items = append(want.Items, r.values.item(item, true))
	}
	require.Greater(t, out.Len(), heldBytes/2)
	require.NoError(t, r.end(want.Found))
	require.NoError(t, r.w.Flush())
	whole, err := json.Marshal(want)
	require.NoError(t, err)
	require.JSONEq(t, string(whole), out.String())
}
