package archives_test

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/base/disk"
	"github.com/ledgerkv/ledgerkv/internal/harness/hosttest"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/access"
	"github.com/ledgerkv/ledgerkv/kv/archive"
	"github.com/ledgerkv/ledgerkv/kv/fsm"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// archived is a single node with a store and a log, and its archive.
type archived struct {
	t       *testing.T
	host    *kv.Host
	dir     string
	archive *archive.Archive
	// moments has an element for each call of write.
	moments []moment
}

// moment is the end of one round of writes.
type moment struct {
	time     time.Time
	revision kv.Revision
	appended kv.Appended
}

func newArchived(t *testing.T) *archived {
	a := &archived{t: t, dir: t.TempDir(), host: hosttest.OpenHost(t, hosttest.InMemory(disk.New(1)))}
	a.archive = archive.New(archive.Dir(a.dir), archive.Options{})
	return a
}

// write puts a key, appends a message and then a log entry, each with the number of the round.
func (a *archived) write() {
	t, body := a.t, fmt.Append(nil, len(a.moments))
	time.Sleep(time.Second)
	txn := kv.If().Then(kv.Put([]byte("round"), body), kv.Append("rounds", body))
	result, err := a.host.Store("kv").Txn(t.Context(), txn)
	require.NoError(t, err)
	time.Sleep(time.Second)
	appended, err := a.host.Log("events").Append(t.Context(), body)
	require.NoError(t, err)
	a.moments = append(a.moments, moment{time.Now(), result.Revision, appended})
}

func (a *archived) backup() {
	time.Sleep(time.Second)
	_, err := a.host.Backup(a.t.Context(), a.archive, archive.BackupOptions{})
	require.NoError(a.t, err)
}

func (a *archived) takeOver() {
	time.Sleep(time.Second)
	_, err := a.host.Backup(a.t.Context(), a.archive, archive.BackupOptions{TakeOver: true})
	require.NoError(a.t, err)
}

// twoBackups archives four rounds: the first in a snapshot, and the others in the log.
func (a *archived) twoBackups() {
	a.write()
	a.backup()
	for range 3 {
		a.write()
	}
	a.backup()
}

// restore creates and opens a node with other names.
func (a *archived) restore(opts kv.RestoreArchiveOptions) (*kv.Host, kv.RestoredNode) {
	time.Sleep(time.Second)
	d := disk.New(1)
	opts.Dir, opts.FS, opts.Node = "data", d, "new"
	restored, err := kv.RestoreArchive(a.t.Context(), a.archive, opts)
	require.NoError(a.t, err)
	host := hosttest.InMemory(d)
	host.Node.ID, host.Node.Cluster = restored.Node, restored.Cluster
	return hosttest.OpenHost(a.t, host), restored
}

// requireRound checks that a host has the keys, messages and log entries up to a round, and no others.
func (a *archived) requireRound(h *kv.Host, round int) {
	t, ctx := a.t, a.t.Context()
	item, err := h.Store("kv").Get(ctx, []byte("round"))
	require.NoError(t, err)
	require.Equal(t, fmt.Sprint(round), string(item.Value))
	require.Equal(t, a.moments[round].revision, item.ModRevision)
	page, err := h.Store("kv").ReadStream(ctx, "rounds", kv.StreamReadOptions{})
	require.NoError(t, err)
	require.Len(t, page.Messages, round+1)
	for i, m := range a.moments {
		record, err := h.Log("events").Get(ctx, m.appended.Index)
		if i > round {
			require.True(t, err != nil || string(record.Body) != fmt.Sprint(i), "entry %d is from a later round", i)
			continue
		}
		require.NoError(t, err)
		require.Equal(t, fmt.Sprint(i), string(record.Body))
		require.Equal(t, m.appended.Position, record.Position)
		require.Equal(t, fmt.Sprint(i), string(page.Messages[i].Body))
	}
}

func TestRestoreArchiveToEachTimeAndRevision(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		a := newArchived(t)
		a.twoBackups()
		a.write() // the lost cluster is ahead of its backup
		lost := a.moments[4].revision
		for round, m := range a.moments[:4] {
			for _, opts := range []kv.RestoreArchiveOptions{{Time: m.time}, {Revision: m.revision, Cluster: "other"}} {
				h, restored := a.restore(opts)
				a.requireRound(h, round)
				require.Equal(t, m.appended.Index, restored.Groups[1].Index)
				next, err := h.Store("kv").Put(t.Context(), []byte("next"), nil)
				require.NoError(t, err)
				require.Greater(t, next, max(lost, restored.RevisionFloor))
				lost = next // a repeated restore doesn't reuse revisions either
			}
		}
		h, restored := a.restore(kv.RestoreArchiveOptions{})
		a.requireRound(h, 3)
		require.Equal(t, "ledgerkv", restored.Cluster)
	})
}

func TestRestoreArchiveNamesTheEndsOfATransactionWithSeveralRevisions(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		a, ctx := newArchived(t), t.Context()
		a.write()
		a.backup()
		put, next := kv.Put([]byte("imported"), nil), model.NextRevision()
		_, err := a.host.Store("kv").Txn(ctx, model.Do(put, next, put, next, put))
		require.NoError(t, err)
		_, err = a.host.Store("kv").RaiseRevision(ctx, 0)
		require.NoError(t, err)
		a.backup()
		for revision, want := range map[kv.Revision]string{
			2: "restore to revision 1 before it, or 4 after it",
			5: "never had revision 5; the one before is 4",
		} {
			opts := kv.RestoreArchiveOptions{Dir: "data", FS: disk.New(1), Revision: revision}
			_, err = kv.RestoreArchive(ctx, a.archive, opts)
			require.ErrorIs(t, err, archive.ErrOutOfRange)
			require.ErrorContains(t, err, want)
		}
		h, _ := a.restore(kv.RestoreArchiveOptions{Revision: 4})
		item, err := h.Store("kv").Get(ctx, put.Key)
		require.NoError(t, err)
		require.EqualValues(t, 3, item.Version)
	})
}

func TestRestoreArchiveBringsLeasesBackUntilTheyExpire(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		a, ctx, key := newArchived(t), t.Context(), []byte("lock")
		lease, err := a.host.Store("kv").Grant(ctx, time.Minute)
		require.NoError(t, err)
		_, err = a.host.Store("kv").PutWith(ctx, key, nil, kv.PutOptions{Lease: lease})
		require.NoError(t, err)
		a.backup()
		time.Sleep(90 * time.Second)
		h, _ := a.restore(kv.RestoreArchiveOptions{})
		time.Sleep(50 * time.Second)
		item, err := h.Store("kv").Get(ctx, key)
		require.NoError(t, err)
		require.Equal(t, lease, item.Lease)
		time.Sleep(20 * time.Second)
		_, err = h.Store("kv").Get(ctx, key)
		require.ErrorIs(t, err, kv.ErrNotFound)
	})
}

// The user and the quota are in the snapshot, and the token and the quota's only key in the log.
func TestRestoreArchiveKeepsUsersAndQuotas(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		a, ctx := newArchived(t), t.Context()
		lost := a.host.Store("kv")
		_, err := lost.ChangeAccess(ctx, 0, access.SetUser(access.User{Name: "root", Roles: []string{access.AdminRole}}),
			access.SetQuota(access.Quota{Prefix: []byte("q/"), MaxKeys: 1}))
		require.NoError(t, err)
		a.backup()
		_, err = lost.ChangeAccess(ctx, 0, access.SetToken(access.Token{Hash: access.HashToken("secret"), User: "root"}))
		require.NoError(t, err)
		hosttest.Put(t, lost, "q/1")
		a.backup()
		want, err := lost.Access(ctx)
		require.NoError(t, err)

		h, _ := a.restore(kv.RestoreArchiveOptions{})
		got, err := h.Store("kv").Access(ctx)
		require.NoError(t, err)
		require.Equal(t, want, got)
		_, err = h.Store("kv").Put(ctx, []byte("q/2"), nil)
		require.ErrorIs(t, err, kv.ErrQuota)
	})
}

func TestRestoreArchiveOfAnApplicationsMachine(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		ctx, opts := t.Context(), hosttest.InMemory(disk.New(1))
		opts.Groups = append(opts.Groups, transcriptGroup(3))
		propose := func(h *kv.Host, body string) (state string) {
			own, err := fsm.Attach[*transcript](h.Group("own"))
			require.NoError(t, err)
			_, err = own.Propose(ctx, []byte(body))
			require.NoError(t, err)
			require.NoError(t, own.Read(ctx, func(m *transcript) error { state = m.String(); return nil }))
			return state
		}
		a := &archived{t: t, host: hosttest.OpenHost(t, opts)}
		a.archive = archive.New(archive.Dir(t.TempDir()), archive.Options{})
		propose(a.host, "snapshot")
		a.backup()

		// Only the snapshot shows that this group is no store.
		dir := t.TempDir()
		_, err := kv.RestoreArchive(ctx, a.archive, kv.RestoreArchiveOptions{Dir: dir})
		require.NoError(t, err)
		_, err = kv.Recover(ctx, kv.RecoverOptions{Dir: dir})
		require.ErrorContains(t, err, `group "own": its data is not that of a store`)

		propose(a.host, "log")
		a.backup()
		propose(a.host, "lost")
		opts.Node.FS = disk.New(1)
		_, err = kv.RestoreArchive(ctx, a.archive, kv.RestoreArchiveOptions{Dir: "data", FS: opts.Node.FS})
		require.NoError(t, err)
		require.Equal(t, "snapshot.log.new.", propose(hosttest.OpenHost(t, opts), "new"))
	})
}

// The restored cluster archives to the same place, and both timelines stay restorable. A restore of
// the first one must not reuse the revisions of the second, even if those are ahead of the clock.
func TestRestoreArchiveWithTwoTimelines(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const ahead = kv.Revision(8e15)
		a := newArchived(t)
		a.twoBackups()
		a.host, _ = a.restore(kv.RestoreArchiveOptions{MinRevision: ahead})
		a.write()
		require.Greater(t, a.moments[4].revision, ahead)
		a.takeOver()

		h, _ := a.restore(kv.RestoreArchiveOptions{})
		a.requireRound(h, 4)
		h, restored := a.restore(kv.RestoreArchiveOptions{Revision: a.moments[1].revision})
		a.requireRound(h, 1)
		require.Greater(t, restored.RevisionFloor, a.moments[4].revision)
	})
}

// A restore to a time that was too early is corrected by a second one, after the first has archived.
func TestRestoreArchiveOfALogUsesTheTimelineOfThatTime(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		open := func(d *disk.Disk) *kv.Host {
			opts := hosttest.InMemory(d)
			opts.Groups = opts.Groups[1:]
			return hosttest.OpenHost(t, opts)
		}
		a := &archived{t: t, host: open(disk.New(1)), archive: archive.New(archive.Dir(t.TempDir()), archive.Options{})}
		for range 2 {
			time.Sleep(time.Second)
			appended, err := a.host.Log("events").Append(t.Context(), nil)
			require.NoError(t, err)
			a.moments = append(a.moments, moment{time: time.Now(), appended: appended})
		}
		for _, m := range a.moments {
			a.takeOver()
			opts := kv.RestoreArchiveOptions{Dir: "data", FS: disk.New(1), Time: m.time}
			restored, err := kv.RestoreArchive(t.Context(), a.archive, opts)
			require.NoError(t, err)
			require.Equal(t, m.appended.Index, restored.Groups[0].Index)
			a.host = open(opts.FS.(*disk.Disk))
		}
	})
}

func TestRestoreArchiveCanBeRepeatedAfterAnInterruption(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		a, d := newArchived(t), disk.New(1)
		a.twoBackups()
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		writing := false
		opts := kv.RestoreArchiveOptions{Dir: "data", FS: d, Step: func(name string) { writing = name == "restoring" }}
		interrupted := archive.New(archive.Dir(a.dir), archive.Options{Progress: func(archive.Progress) {
			if writing {
				cancel()
			}
		}})
		_, err := kv.RestoreArchive(ctx, interrupted, opts)
		require.ErrorIs(t, err, context.Canceled)
		_, err = kv.RestoreArchive(t.Context(), a.archive, opts)
		require.NoError(t, err)
		a.requireRound(hosttest.OpenHost(t, hosttest.InMemory(d)), 3)
	})
}

func TestRestoreArchiveRefusesWithoutWriting(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		a, dir := newArchived(t), filepath.Join(t.TempDir(), "data")
		refusal := func(ctx context.Context, opts kv.RestoreArchiveOptions) error {
			opts.Dir = dir
			_, err := kv.RestoreArchive(ctx, a.archive, opts)
			require.NoDirExists(t, dir)
			return err
		}
		ctx := t.Context()
		require.ErrorIs(t, refusal(ctx, kv.RestoreArchiveOptions{}), archive.ErrEmpty)
		a.twoBackups()
		raised, err := a.host.Store("kv").RaiseRevision(ctx, 0)
		require.NoError(t, err)
		a.backup()
		for _, opts := range []kv.RestoreArchiveOptions{
			{Time: a.moments[0].time.Add(-time.Minute)}, {Time: time.Now().Add(time.Second)},
			{Revision: raised + 1}, {Revision: raised - 1}, {Revision: 1, Store: "events"},
		} {
			require.ErrorIs(t, refusal(ctx, opts), archive.ErrOutOfRange, "%+v", opts)
		}
		require.ErrorContains(t, refusal(ctx, kv.RestoreArchiveOptions{Revision: 1, Time: time.Now()}), "found both")
		require.ErrorContains(t, refusal(ctx, kv.RestoreArchiveOptions{Store: "kv"}), "without Revision")

		interrupted, cancel := context.WithCancel(ctx)
		require.ErrorIs(t, refusal(interrupted, kv.RestoreArchiveOptions{Step: func(string) { cancel() }}), context.Canceled)

		files, err := filepath.Glob(filepath.Join(a.dir, "data", "*", "*.log"))
		require.NoError(t, err)
		require.NoError(t, os.Truncate(files[len(files)-1], 1))
		damage, ok := errors.AsType[*archive.DamageError](refusal(ctx, kv.RestoreArchiveOptions{}))
		require.True(t, ok)
		require.Equal(t, files[len(files)-1], filepath.Join(a.dir, damage.File))

		live := a.host.Options().Node
		_, err = kv.RestoreArchive(ctx, a.archive, kv.RestoreArchiveOptions{Dir: live.Dir, FS: live.FS})
		require.ErrorIs(t, err, fs.ErrExist)
	})
}

func TestRestoreArchiveRefusesAClockBeforeTheBackup(t *testing.T) {
	t.Parallel()
	var backups *archive.Archive
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(time.Hour)
		a := newArchived(t)
		backups = archive.New(archive.Dir(dir), archive.Options{})
		a.archive = backups
		a.twoBackups()
	})
	synctest.Test(t, func(t *testing.T) { // its clock starts again
		opts := kv.RestoreArchiveOptions{Dir: "data", FS: disk.New(1)}
		_, err := kv.RestoreArchive(t.Context(), backups, opts)
		require.ErrorContains(t, err, "set this machine's clock")
		opts.MinRevision = 2e15
		restored, err := kv.RestoreArchive(t.Context(), backups, opts)
		require.NoError(t, err)
		require.Equal(t, opts.MinRevision, restored.RevisionFloor)
	})
}
