package archives_test

import (
	"context"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/archive"
)

// readOnce fails the test if a file is read twice.
type readOnce struct {
	archive.Storage
	t    *testing.T
	read sync.Map
}

func (s *readOnce) Get(ctx context.Context, name string) ([]byte, error) {
	data, err := s.Storage.Get(ctx, name)
	if err != nil {
		return nil, err
	}
	if _, again := s.read.LoadOrStore(name, true); again {
		s.t.Errorf("%s was read twice", name)
	}
	return data, nil
}

func TestARestoreReadsEachFileOnce(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		a := newArchived(t)
		a.twoBackups()
		for _, revision := range []kv.Revision{0, a.moments[2].revision} {
			from := archive.New(&readOnce{Storage: archive.Dir(a.dir), t: t}, archive.Options{})
			opts := kv.RestoreArchiveOptions{Dir: filepath.Join(t.TempDir(), "data"), Revision: revision}
			_, err := kv.RestoreArchive(t.Context(), from, opts)
			require.NoError(t, err)
			require.NoDirExists(t, filepath.Join(opts.Dir, "downloads.tmp"))
		}
	})
}

func TestARestoreReplacesDamagedDownloads(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		a := newArchived(t)
		a.twoBackups()
		dir := t.TempDir()
		var files []string
		_, err := kv.RestoreArchive(t.Context(), a.archive, kv.RestoreArchiveOptions{Dir: dir, Step: func(string) {
			files, _ = filepath.Glob(filepath.Join(dir, "downloads.tmp", "*"))
			for _, name := range files {
				require.NoError(t, os.Truncate(name, 1))
			}
		}})
		require.NoError(t, err)
		require.NotEmpty(t, files)
	})
}
