package config_test

import (
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/config"
	"github.com/ledgerkv/ledgerkv/internal/base/fs"
)

type syncRecorder struct {
	fs.FS
	synced []string
}

func (r *syncRecorder) SyncDir(dir string) error {
	r.synced = append(r.synced, dir)
	return r.FS.SyncDir(dir)
}

// It replaces fs.OS, so it can't run in parallel.
func TestSaveSyncsTheNameOfEachNewDirectory(t *testing.T) {
	recorder := &syncRecorder{FS: fs.OS}
	fs.OS = recorder
	t.Cleanup(func() { fs.OS = recorder.FS })
	root := t.TempDir()
	dir := filepath.Join(root, "a", "b")
	require.NoError(t, config.Source{Dir: dir}.Save(&config.Config{}))
	require.Equal(t, []string{root, filepath.Dir(dir), dir}, recorder.synced)
}
