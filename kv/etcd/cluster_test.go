package etcd

import (
	"log/slog"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv"
)

func TestTheClusterIDSurvivesARestartButNotARebuild(t *testing.T) {
	idIn := func(dir string) uint64 {
		store, err := kv.Open(kv.Options{Dir: dir, Engine: kv.BTree, Logger: slog.New(slog.DiscardHandler)})
		require.NoError(t, err)
		defer store.Close()
		s, err := New(Options{Store: store})
		require.NoError(t, err)
		defer s.Close()
		return s.header().ClusterId
	}
	dir := t.TempDir()
	first := idIn(dir)
	require.Equal(t, first, idIn(dir))
	require.NotEqual(t, first, idIn(t.TempDir()))
}
