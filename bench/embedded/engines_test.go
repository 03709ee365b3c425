package main

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/bench/load"
	"github.com/ledgerkv/ledgerkv/statemachine"
)

func TestEveryEngineStoresAVersionForEachPut(t *testing.T) {
	const txns = txnsPerBatch + 1
	keys := [][]byte{load.AppendKey(nil, 1), load.AppendKey(nil, 2)}
	for _, system := range engines {
		setup := load.Setup{Shape: load.OneNode, Dir: t.TempDir()}
		cluster, err := system.Start(t.Context(), setup)
		require.NoError(t, err)
		for range txns {
			_, err := cluster.Do(t.Context(), &load.Op{Kind: load.Txn, Keys: keys, Value: []byte("v")})
			require.NoError(t, err)
		}
		require.NoError(t, cluster.Close())

		reopened, err := system.open(setup.Dir)
		require.NoError(t, err)
		require.Equal(t, len(keys)*txns, countVersions(t, reopened, keys), system.name)
		require.NoError(t, reopened.close())
	}
}

func countVersions(t *testing.T, e engine, keys [][]byte) (versions int) {
	switch e := e.(type) {
	case *ourEngine:
		for _, key := range keys {
			view, err := e.engine.View(statemachine.Latest)
			require.NoError(t, err)
			item, _, err := view.Get(key)
			require.NoError(t, err)
			versions += int(item.Version)
			require.NoError(t, view.Close())
		}
	case *bareEngine:
		records, err := e.db.NewIter(nil)
		require.NoError(t, err)
		for ok := records.First(); ok; ok = records.Next() {
			versions++
		}
		require.NoError(t, records.Close())
	}
	return versions
}
