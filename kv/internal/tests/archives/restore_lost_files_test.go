package archives_test

import (
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/harness/hosttest"
	"github.com/ledgerkv/ledgerkv/kv"
)

func TestLostFilesNeverOpenAsAnEmptyStore(t *testing.T) {
	t.Parallel()
	parts := []string{"manifests", "latest", "data", "members"}
	for _, crash := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			whole := t.TempDir()
			h := hosttest.OpenHost(t, emptyWithArchive(whole, ""))
			hosttest.Put(t, h.Store("kv"), "k")
			if crash {
				time.Sleep(11 * time.Second)
				require.NoError(t, h.Stop())
			}
			require.NoError(t, h.Close())
			for lost := range 1<<len(parts) - 1 {
				dir := t.TempDir()
				require.NoError(t, os.CopyFS(dir, os.DirFS(whole)))
				for i, part := range parts {
					if lost&(1<<i) != 0 {
						require.NoError(t, os.RemoveAll(filepath.Join(dir, part)))
					}
				}
				if h, err := kv.OpenHost(t.Context(), emptyWithArchive(dir, "")); err == nil {
					_, err = h.Store("kv").Get(t.Context(), []byte("k"))
					require.NoError(t, h.Stop())
					require.NoError(t, err, "lost %04b", lost)
				}
			}
		})
	}
}

func TestLostFilesNeverOpenAsAnEarlierCluster(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		run := func() {
			h := hosttest.OpenHost(t, emptyWithArchive(dir, ""))
			hosttest.Put(t, h.Store("kv"), "k")
			time.Sleep(time.Second)
			require.NoError(t, h.Close())
			time.Sleep(time.Second)
		}
		run()
		older := t.TempDir()
		require.NoError(t, os.CopyFS(older, os.DirFS(dir)))
		run()
		require.NoError(t, os.RemoveAll(filepath.Join(older, "members")))
		require.NoError(t, os.Rename(filepath.Join(dir, "members"), filepath.Join(older, "members")))
		_, err := kv.OpenHost(t.Context(), emptyWithArchive(older, ""))
		require.ErrorContains(t, err, "lost the backups of its latest cluster")
	})
}

func TestLostFilesOfACrashedSuccessorAreNoticed(t *testing.T) {
	t.Parallel()
	runSuccession(t, func(s succession) {
		first := s.start()
		s.write(first, "a")
		require.NoError(s, first.Close())
		older := s.TempDir()
		require.NoError(s, os.CopyFS(older, os.DirFS(s.dir)))
		second := s.start()
		s.write(second, "b")
		require.NoError(s, second.Stop())
		require.NoError(s, os.RemoveAll(filepath.Join(older, "members")))
		require.NoError(s, os.Rename(filepath.Join(s.dir, "members"), filepath.Join(older, "members")))
		h, err := kv.OpenHost(s.Context(), emptyWithArchive(older, ""))
		if err == nil {
			require.NoError(s, h.Stop())
		}
		require.ErrorContains(s, err, "lost the backups of its latest cluster")
	})
}
