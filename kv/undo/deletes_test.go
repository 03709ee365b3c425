package undo_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/archive"
	"github.com/ledgerkv/ledgerkv/kv/undo"
)

// deletes returns each delete as its revisions, keys and prefix.
func (f *fixture) deletes(opts undo.DeletesOptions) (undo.Found, []string) {
	f.t.Helper()
	found, err := undo.Deletes(f.ctx, f.Client(), opts)
	require.NoError(f.t, err)
	var lines []string
	for _, d := range found.Deletes {
		lines = append(lines, line(d.Revision, d.LastRevision, d.Keys, string(d.Prefix)))
	}
	return found, lines
}

func line(first, last kv.Revision, keys uint64, prefix string) string {
	return fmt.Sprintf("%d-%d %d %s", first, last, keys, prefix)
}

func TestDeletesListsLargeDeletesAndBursts(t *testing.T) {
	run(t, 1, nil, func(t *testing.T, f *fixture) {
		f.fill("huge/", 200)
		f.fill("a/", 24)
		f.fill("slow/", 10)
		huge, err := f.store.DeletePrefix(f.ctx, []byte("huge/"))
		require.NoError(t, err)
		for i := range 10 {
			time.Sleep(2 * time.Second)
			f.write(fmt.Sprintf("slow/%05d", i))
		}
		since := time.Now()
		_, err = f.store.RaiseRevision(f.ctx, 0)
		require.NoError(t, err)
		var first, last, large kv.Revision
		for i := range 10 { // A large delete within a burst stays separate.
			if last = f.write(fmt.Sprintf("a/%05d", i)); i == 0 {
				first = last
			} else if i == 5 {
				large = f.write("a/0001")
			}
		}
		want := []string{
			line(huge.Revision, huge.Revision, 200, "huge/00"),
			line(first, last, 10, "a/0000"), line(large, large, 10, "a/0001"),
		}
		found, lines := f.deletes(undo.DeletesOptions{})
		require.Equal(t, want, lines)
		require.Equal(t, []kv.Revision{1, last}, []kv.Revision{found.From, found.To})
		require.WithinRange(t, found.Deletes[2].Time, since, time.Now())

		_, lines = f.deletes(undo.DeletesOptions{Since: since})
		require.Equal(t, want[1:], lines)
		found, lines = f.deletes(undo.DeletesOptions{Limit: 1})
		require.Equal(t, []string{line(large, large, 10, "a/0001")}, lines)
		require.True(t, found.More)
	})
}

func TestASeriesOfDeletesLastsUntilItPausesForMoreThanASecond(t *testing.T) {
	run(t, 1, nil, func(t *testing.T, f *fixture) {
		f.fill("a/", 11)
		var revisions []kv.Revision
		for i := range 10 {
			time.Sleep(900 * time.Millisecond)
			revisions = append(revisions, f.write(fmt.Sprintf("a/%05d", i)))
		}
		time.Sleep(1100 * time.Millisecond)
		f.write("a/00010")
		_, lines := f.deletes(undo.DeletesOptions{})
		require.Equal(t, []string{line(revisions[0], revisions[9], 10, "a/0000")}, lines)
	})
}

func TestDeletesBeforeTheRetainedLog(t *testing.T) {
	run(t, 1, shortLog, func(t *testing.T, f *fixture) {
		backups := archive.New(archive.Dir(t.TempDir()), archive.Options{})
		backUp := func() {
			_, err := f.Host(0).Backup(f.ctx, backups, archive.BackupOptions{})
			require.NoError(t, err)
		}
		f.fill("a/", 20)
		backUp()
		time.Sleep(time.Second)
		since := time.Now()
		revision := f.write("a/")
		backUp()
		f.trimLog()
		want := []string{line(revision, revision, 20, "a/000")}

		found, lines := f.deletes(undo.DeletesOptions{})
		require.Equal(t, want, lines, "from the snapshot's history")
		require.Zero(t, found.Deletes[0].Time)

		require.NoError(t, f.store.Compact(f.ctx, f.write("b=1")))
		f.trimLog()
		found, lines = f.deletes(undo.DeletesOptions{})
		require.Empty(t, lines)
		require.Greater(t, found.From, revision)

		backUp() // after a gap
		for _, since := range []time.Time{{}, since} {
			found, lines = f.deletes(undo.DeletesOptions{Archive: backups, Since: since})
			require.Equal(t, want, lines)
			require.NotZero(t, found.Deletes[0].Time)
		}
	})
}

func TestAPauseSeparatesTwoBursts(t *testing.T) {
	run(t, 1, nil, func(t *testing.T, f *fixture) {
		f.write("a/1= a/2= a/3= a/4=")
		first := line(f.write("a/1"), f.write("a/2"), 2, "a/")
		time.Sleep(2 * time.Second)
		second := line(f.write("a/3"), f.write("a/4"), 2, "a/")
		_, lines := f.deletes(undo.DeletesOptions{MinKeys: 2})
		require.Equal(t, []string{first, second}, lines)
	})
}
