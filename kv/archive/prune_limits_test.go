package archive

import (
	"context"
	"io/fs"
	"path"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestPruneNeverRemovesTheLastBackup(t *testing.T) {
	withFixture(t, func(t *testing.T, f *fixture) {
		f.backup(BackupOptions{})
		f.cluster.Unconfirmed = true
		f.history(1)
		_, err := f.Prune(t.Context(), 0)
		require.NoError(t, err)
		f.requireLatest(12)

		dropped := copiedTo(5)
		dropped.Series[0].Groups[0].DroppedAt = 6
		require.NoError(t, f.newPruner(0).expire(t.Context(), dropped, 7))
		require.NoError(t, dropped.check())
	})
}

func TestPruneKeepsARangeThatEndsWhereKeepBegins(t *testing.T) {
	withFixture(t, func(t *testing.T, f *fixture) {
		first := f.backup(BackupOptions{})
		f.write(2)
		f.store.base = 7
		second := f.backup(BackupOptions{})
		_, err := f.Prune(t.Context(), second.Time.Sub(first.Time))
		require.NoError(t, err)
		require.Equal(t, 5, f.restore(Target{Time: first.Time})["kv"].to)
	})
}

func TestABackupFromAFastClockDoesNotShortenKeep(t *testing.T) {
	withFixture(t, func(t *testing.T, f *fixture) {
		first := f.backup(BackupOptions{})
		f.history(1)
		f.cluster.AsOf = time.Now().Add(24 * time.Hour)
		f.backup(BackupOptions{})
		_, err := f.Prune(t.Context(), time.Hour)
		require.NoError(t, err)
		require.Equal(t, 5, f.restore(Target{Time: first.Time})["kv"].to)
	})
}

// unreadableIndexes is a storage that fails to read the index files, although they are intact.
type unreadableIndexes struct{ Storage }

func (s unreadableIndexes) Get(ctx context.Context, name string) ([]byte, error) {
	if path.Ext(name) == ".index" {
		return nil, fs.ErrPermission
	}
	return s.Storage.Get(ctx, name)
}

func TestPruneRemovesNothingWhileItCannotReadAnIndex(t *testing.T) {
	withFixture(t, func(t *testing.T, f *fixture) {
		f.backup(BackupOptions{})
		time.Sleep(3 * maxRun)
		_, err := New(unreadableIndexes{f.disk}, Options{}).Prune(t.Context(), time.Hour)
		require.ErrorIs(t, err, fs.ErrPermission)
		f.requireLatest(5)
	})
}

func TestAPruneThatFindsNoSpaceCanBeRepeated(t *testing.T) {
	withFixture(t, func(t *testing.T, f *fixture) {
		f.history(3)
		attempts := map[string]bool{}
		f.disk.before = func(name string) error {
			require.NotEqual(t, ".index", path.Ext(name), "the current manifest still needs it")
			if strings.HasPrefix(name, manifestDir+"/") {
				attempts[name] = true
				return errFull
			}
			return nil
		}
		require.ErrorIs(t, operations["prune"](f), errFull)
		require.Len(t, attempts, 1, "a manifest that skips a sequence would not be recognized as late")
		f.disk.before = nil
		require.NoError(t, operations["prune"](f))
		f.requireLatest(26)
	})
}

type undeletable struct{ Storage }

func (s undeletable) Delete(ctx context.Context, name string) error {
	if strings.HasPrefix(name, manifestDir) {
		return fs.ErrPermission
	}
	return s.Storage.Delete(ctx, name)
}

// The prune's first manifest lacks the rival's backup, and would hide it.
func TestAPruneThatMeetsARivalReplacesOrRemovesItsFirstManifest(t *testing.T) {
	for owner, want := range map[string]error{"a": nil, "b": ErrOtherCluster} {
		withFixture(t, func(t *testing.T, f *fixture) {
			f.history(2)
			rival, err := f.load(t.Context())
			require.NoError(t, err)
			require.NoError(t, f.newPruner(0).expire(t.Context(), rival.manifest, time.Now().UnixNano()))
			rival.Sequence++
			rival.Cluster = "rival"
			rival.Series[0].Lineage = []string{owner}
			if want == nil {
				f.storage = undeletable{f.disk}
			}
			// The first calls are the prune's first listing, its reservation, and the listing after that.
			f.disk.at(4, func() error { return f.putManifest(t.Context(), rival.name(), rival.manifest) })
			_, err = f.PruneAs(t.Context(), "a", 0)
			require.ErrorIs(t, err, want)
			require.Equal(t, "rival", f.catalog().Cluster)
		})
	}
}
