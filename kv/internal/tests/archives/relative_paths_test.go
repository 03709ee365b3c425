package archives_test

import (
	"log/slog"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/archive"
)

func TestRelativePathsSurviveAChangeOfDirectory(t *testing.T) {
	for _, engine := range []kv.EngineKind{kv.BTree, kv.Pebble} {
		home, elsewhere := t.TempDir(), t.TempDir()
		t.Chdir(home)
		s, err := kv.Open(kv.Options{
			Dir: "data", Engine: engine, Logger: slog.New(slog.DiscardHandler),
			Archive: kv.ArchiveOptions{Storage: archive.Dir("backups")},
			Observe: kv.ObserveOptions{AuditLog: "audit.log"},
		})
		require.NoError(t, err)
		t.Cleanup(func() { _ = s.Close() })

		t.Chdir(elsewhere)
		_, err = s.Put(t.Context(), []byte("k"), nil)
		require.NoError(t, err)
		require.NoError(t, s.Host().ReopenAuditLog())
		require.NoError(t, s.Close())

		strays, err := os.ReadDir(elsewhere)
		require.NoError(t, err)
		require.Empty(t, strays)
		require.DirExists(t, filepath.Join(home, "backups"))
	}
}
