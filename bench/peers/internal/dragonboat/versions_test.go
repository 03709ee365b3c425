package dragonboat

import (
	"bytes"
	"testing"

	"github.com/lni/dragonboat/v4/statemachine"
	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/bench/peers/internal/table"
)

func TestVersionsSurviveASnapshotAndAReopening(t *testing.T) {
	from, to := &versions{dir: t.TempDir()}, &versions{dir: t.TempDir()}
	for _, v := range []*versions{from, to} {
		_, err := v.Open(nil)
		require.NoError(t, err)
		t.Cleanup(func() { require.NoError(t, v.Close()) })
	}
	_, err := from.Update([]statemachine.Entry{
		{Index: 1, Cmd: table.PutAll([][]byte{[]byte("a"), []byte("ab")}, []byte("old"))},
		{Index: 2, Cmd: table.Put([]byte("a"), []byte("new"))},
	})
	require.NoError(t, err)
	prepared, err := from.PrepareSnapshot()
	require.NoError(t, err)
	var snapshot bytes.Buffer
	require.NoError(t, from.SaveSnapshot(prepared, &snapshot, nil))
	require.Equal(t, 2, bytes.Count(snapshot.Bytes(), []byte("old")), "the overwritten version is kept")

	require.NoError(t, to.RecoverFromSnapshot(&snapshot, nil))
	require.NoError(t, to.Close())
	applied, err := to.Open(nil)
	require.NoError(t, err)
	require.EqualValues(t, 2, applied)
	for key, want := range map[string]string{"a": "new", "ab": "old", "aa": "", "b": ""} {
		value, err := to.Lookup([]byte(key))
		require.NoError(t, err)
		require.Equal(t, want, string(value.([]byte)), key)
	}
	all := []pair{{[]byte("a"), []byte("new")}, {[]byte("ab"), []byte("old")}}
	for limit, want := range map[int][]pair{1: all[:1], 100: all} {
		pairs, err := to.Lookup(keyRange{from: []byte("a"), limit: limit})
		require.NoError(t, err)
		require.Equal(t, want, pairs)
	}
}
