package undo_test

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/archive"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/kv/undo"
)

// moment returns a time that is a second away from all writes.
func moment() time.Time {
	time.Sleep(time.Second)
	defer time.Sleep(time.Second)
	return time.Now()
}

func (f *fixture) createAcme(nodes ...string) {
	_, err := f.Host(0).CreateGroup(f.ctx, kv.NewGroup{Name: "acme", Nodes: nodes})
	require.NoError(f.t, err)
}

func TestATimeSelectsTheStoreThatHadTheName(t *testing.T) {
	for name, renew := range map[string]func(*fixture){
		"dropped": func(f *fixture) {
			require.NoError(f.t, f.Host(0).DropGroup(f.ctx, "acme"))
			f.createAcme("n1")
		},
		"recovered": func(f *fixture) {
			f.Crash(2)
			time.Sleep(10 * time.Second)
			_, err := f.Client().RecoverGroup(f.ctx, model.GroupRecovery{Name: "acme", AcceptLoss: true})
			require.NoError(f.t, err)
		},
	} {
		t.Run(name, func(t *testing.T) {
			run(t, 3, nil, func(t *testing.T, f *fixture) { checkFormerStore(t, f, renew) })
		})
	}
}

// failingArchive fails one download: the one that takes left to 0.
type failingArchive struct {
	archive.Storage
	left atomic.Int64
}

var errDownload = errors.New("the download has failed")

func (s *failingArchive) Get(ctx context.Context, name string) ([]byte, error) {
	if s.left.Add(-1) == 0 {
		return nil, errDownload
	}
	return s.Storage.Get(ctx, name)
}

// Without the archive's answer, the undo can't know which store had the name at its time.
func TestEachFailedDownloadStopsAnUndoToATime(t *testing.T) {
	run(t, 3, nil, func(t *testing.T, f *fixture) {
		storage := &failingArchive{Storage: archive.Dir(t.TempDir())}
		f.createAcme("n1")
		f.store = f.Host(0).Store("acme")
		f.write("a/1=old")
		backUp := func() {
			_, err := f.Client().Backup(f.ctx, archive.New(storage, archive.Options{}), archive.BackupOptions{})
			require.NoError(t, err)
		}
		backUp()
		before := moment()
		f.write("a/")
		backUp()
		for n := int64(1); ; n++ {
			storage.left.Store(n)
			opts := undo.Options{All: true, Time: before, Archive: archive.New(storage, archive.Options{}), DryRun: true}
			_, err := undo.Prefix(f.ctx, f.store, opts)
			if storage.left.Load() > 0 {
				require.NoError(t, err)
				require.Greater(t, n, int64(1))
				return
			}
			require.ErrorIs(t, err, errDownload, "download %d", n)
		}
	})
}

func checkFormerStore(t *testing.T, f *fixture, renew func(*fixture)) {
	backups := archive.New(archive.Dir(t.TempDir()), archive.Options{})
	backUp := func() {
		_, err := f.Client().Backup(f.ctx, backups, archive.BackupOptions{})
		require.NoError(t, err)
	}
	deletesSince := func(since time.Time) (prefixes []string) {
		opts := undo.DeletesOptions{Since: since, MinKeys: 2, Archive: backups}
		found, err := undo.Deletes(f.ctx, f.ClientWith(client.Options{Group: "acme"}), opts)
		require.NoError(t, err)
		for _, d := range found.Deletes {
			before := undo.Options{Prefix: d.Prefix, Revision: d.Revision - 1, Archive: backups, DryRun: true}
			result, err := undo.Prefix(f.ctx, f.store, before)
			if d.Revision != 0 {
				require.NoError(t, err)
				require.Equal(t, d.Keys, result.Keys[undo.Create]+result.Keys[undo.Update], "another store's revision")
			} else {
				require.Error(t, err)
				require.Equal(t, "a/", string(d.Prefix), "the present store's delete has no revision")
			}
			prefixes = append(prefixes, string(d.Prefix))
		}
		return prefixes
	}
	f.createAcme("n1", "n3")
	f.store = f.Host(0).Store("acme")
	f.write("a/1=old a/2=old")
	backUp()
	early := moment()
	f.write("a/")
	backUp()
	renew(f)
	time.Sleep(5 * time.Second)
	f.store = f.Host(0).Store("acme")
	f.write("a/1=new b/1=x b/2=x")
	late := moment()
	f.write("b/")

	for _, archived := range [][]string{{"a/"}, {"a/", "b/"}} { // before and after the archive has the new store
		require.Equal(t, archived, deletesSince(early))
		for _, dryRun := range []bool{false, true} {
			opts := undo.Options{All: true, Time: early, Archive: backups, Overwrite: true, DryRun: dryRun}
			_, err := undo.Prefix(f.ctx, f.ClientWith(client.Options{Group: "acme"}), opts)
			require.ErrorIs(t, err, undo.ErrFormerStore)
			require.Equal(t, "a/1=new", f.content("a/"))
		}
		f.undo(undo.Options{Time: early, Archive: backups, FormerStore: true})
		require.Equal(t, "a/1=old a/2=old", f.content("a/"))
		time.Sleep(2 * time.Second)
		f.undo(undo.Options{Time: late, Archive: backups})
		require.Equal(t, "a/1=new", f.content("a/"))
		time.Sleep(2 * time.Second)
		backUp()
	}
	require.Equal(t, []string{"b/"}, deletesSince(late))
}

func TestALimitKeepsTheLatestDeletesOfAllStoresOfAName(t *testing.T) {
	run(t, 3, nil, func(t *testing.T, f *fixture) {
		backups := archive.New(archive.Dir(t.TempDir()), archive.Options{})
		fillAcme := func(prefixes ...string) {
			f.createAcme("n1")
			f.store = f.Host(0).Store("acme")
			backUp := func() {
				_, err := f.Client().Backup(f.ctx, backups, archive.BackupOptions{})
				require.NoError(t, err)
			}
			backUp()
			for _, prefix := range prefixes {
				f.write(prefix + "1=x " + prefix + "2=x")
				f.write(prefix)
			}
			backUp()
		}
		since := moment()
		fillAcme("a/", "b/")
		require.NoError(t, f.Host(0).DropGroup(f.ctx, "acme"))
		time.Sleep(5 * time.Second)
		fillAcme("c/")

		acme := f.ClientWith(client.Options{Group: "acme"})
		for _, want := range [][]string{{"c/"}, {"b/", "c/"}, {"a/", "b/", "c/"}} {
			opts := undo.DeletesOptions{Since: since, MinKeys: 2, Limit: len(want), Archive: backups}
			found, err := undo.Deletes(f.ctx, acme, opts)
			require.NoError(t, err)
			var prefixes []string
			for _, d := range found.Deletes {
				prefixes = append(prefixes, string(d.Prefix))
			}
			require.Equal(t, want, prefixes)
			require.Equal(t, len(want) < 3, found.More)
		}
	})
}
