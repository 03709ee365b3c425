package archives_test

import (
	"context"
	"log/slog"
	"path"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/base/disk"
	"github.com/ledgerkv/ledgerkv/internal/harness/hosttest"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/archive"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/kv/undo"
)

// placed is a cluster of three with an archive.
type placed struct {
	*kvtest.Cluster
	t       *testing.T
	storage archive.Storage
	archive *archive.Archive
}

// newPlaced starts a cluster whose first nodes archive continuously.
func newPlaced(t *testing.T, archiving int) *placed { return newPlacedWith(t, archiving, 0, 0) }

// newPlacedWith is newPlaced with the network's latency and the nodes' highest entry format. 0 is the default of each.
func newPlacedWith(t *testing.T, archiving int, latency time.Duration, format uint32) *placed {
	p := &placed{t: t, storage: archive.Dir(t.TempDir())}
	p.archive = archive.New(p.storage, archive.Options{})
	p.Cluster = kvtest.NewWith(t, 3, kvtest.Options{Latency: latency, Configure: func(i int, opts *kv.HostOptions) {
		opts.Node.Format = format
		if i < archiving {
			opts.Archive.Storage = p.storage
		}
	}})
	return p
}

// create creates a store on one node, and writes a value.
func (p *placed) create(name string, on int, value string) {
	_, err := p.Host(on).CreateGroup(p.t.Context(), model.NewGroup{Name: name, Nodes: []string{string(p.ID(on))}})
	require.NoError(p.t, err)
	p.put(name, on, value)
}

func (p *placed) put(name string, on int, value string) {
	_, err := p.Host(on).Store(name).Put(p.t.Context(), []byte("k"), []byte(value))
	require.NoError(p.t, err)
}

// restore opens a restored node that has no archive.
func (p *placed) restore(as kv.RestoreArchiveOptions) *kv.Host { return p.restoreWith(nil, as) }

func (p *placed) restoreWith(storage archive.Storage, as kv.RestoreArchiveOptions) *kv.Host {
	opts := kv.HostOptions{Groups: p.Host(0).Options().Groups, Archive: kv.ArchiveOptions{Storage: storage}}
	as.Dir = "data"
	as.FS = disk.New(1)
	opts.Node.Dir = as.Dir
	opts.Node.FS = as.FS
	opts.Node.Logger = slog.New(slog.DiscardHandler)
	_, err := kv.RestoreArchive(p.t.Context(), p.archive, as)
	require.NoError(p.t, err)
	return hosttest.OpenHost(p.t, opts)
}

// restored returns a store's value after a restore, or "" if there is no such store.
func (p *placed) restored(name string, at time.Time) string {
	h := p.restore(kv.RestoreArchiveOptions{Time: at})
	defer h.Close()
	if h.Store(name) == nil {
		return ""
	}
	item, err := h.Store(name).Get(p.t.Context(), []byte("k"))
	require.NoError(p.t, err)
	return string(item.Value)
}

func TestBackupsFollowGroupsThatAreCreatedAndDropped(t *testing.T) {
	for _, archiving := range []int{0, 3} {
		synctest.Test(t, func(t *testing.T) {
			p, ctx := newPlaced(t, archiving), t.Context()
			backup := func() time.Time {
				time.Sleep(11 * time.Second)
				if archiving == 0 {
					_, err := p.Client().Backup(ctx, p.archive, archive.BackupOptions{})
					require.NoError(t, err)
				}
				defer time.Sleep(time.Second)
				return time.Now()
			}
			before := backup()
			p.create("jobs", 1, "first")
			first := time.Now()
			time.Sleep(time.Millisecond)
			p.put("jobs", 1, "second")
			second := backup()
			require.NoError(t, p.Host(0).DropGroup(ctx, "jobs"))
			dropped := backup()
			p.create("jobs", 2, "reused")
			backup()
			wants := map[time.Time]string{before: "", first: "first", second: "second", dropped: "", {}: "reused"}
			for at, want := range wants {
				require.Equal(t, want, p.restored("jobs", at), at)
			}
			past := undo.Options{All: true, Time: dropped, Archive: p.archive}
			_, err := undo.Prefix(ctx, p.Host(2).Store("jobs"), past)
			require.ErrorIs(t, err, undo.ErrUnavailable)

			_, err = p.Host(0).Backup(ctx, p.archive, archive.BackupOptions{})
			require.ErrorIs(t, err, archive.ErrNotHeld)
			require.ErrorContains(t, err, `"jobs"`)
			pruned, err := p.archive.Prune(ctx, 0)
			require.NoError(t, err)
			require.Positive(t, pruned.Files)
			verified, err := p.archive.Verify(ctx)
			require.NoError(t, err)
			require.Len(t, verified.Catalog.Series[0].Groups, 3)
			require.Equal(t, 1, p.restore(kv.RestoreArchiveOptions{}).Node().Cluster().Groups[2].Placement.Replicas)
		})
	}
}

func TestAGroupIsArchivedWhoeverLeadsOrIsNamed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPlaced(t, 2)
		time.Sleep(6 * time.Second)
		p.SetLeader(2)
		p.Crash(0)
		p.create("far", 2, "unarchived")
		p.put("kv", 1, "new")
		time.Sleep(95 * time.Second)
		require.Equal(t, "new", p.restored("kv", time.Time{}))
		nodes, err := p.Client().Status(t.Context())
		require.NoError(t, err)
		warnings := ""
		for _, n := range nodes {
			warnings += n.Report.Warning
		}
		require.Contains(t, warnings, `1 of 3 groups, including ["far"]`)
	})
}

func TestARestoreBesideItsOwnerArchivesOnlyAfterATakeover(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, ctx := newPlaced(t, 3), t.Context()
		time.Sleep(6 * time.Second)
		rehearsal := p.restoreWith(p.storage, kv.RestoreArchiveOptions{Rehearsal: true})
		successor := p.restoreWith(p.storage, kv.RestoreArchiveOptions{})
		require.Equal(t, p.Host(0).Node().Lineage(), successor.Node().Lineage()[1:])
		p.put("kv", 0, "production")
		past := undo.Options{All: true, Time: time.Now(), Archive: p.archive}
		time.Sleep(11 * time.Second)
		require.Equal(t, "production", p.restored("kv", time.Time{}))

		_, err := undo.Prefix(ctx, rehearsal.Store("kv"), past)
		require.ErrorIs(t, err, archive.ErrOtherCluster)
		_, err = undo.Prefix(ctx, kvtest.New(t, 1).Client(), past)
		require.ErrorIs(t, err, archive.ErrOtherCluster)
		past.ArchiveClusterID = p.Host(0).Node().Cluster().ID
		_, err = undo.Prefix(ctx, kvtest.New(t, 1).Client(), past)
		require.NoError(t, err)
		_, err = rehearsal.Backup(ctx, p.archive, archive.BackupOptions{TakeOver: true})
		require.ErrorIs(t, err, archive.ErrOtherCluster)
		_, err = successor.Backup(ctx, p.archive, archive.BackupOptions{TakeOver: true})
		require.NoError(t, err)
		_, err = successor.Store("kv").Put(ctx, []byte("k"), []byte("successor"))
		require.NoError(t, err)
		time.Sleep(11 * time.Second)
		require.Equal(t, "successor", p.restored("kv", time.Time{}))
	})
}

func TestABackupOfASurvivorNamesTheGroupsThatItLacks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPlaced(t, 0)
		p.create("far", 2, "lost")
		p.put("kv", 0, "kept")
		time.Sleep(time.Second)
		p.Crash(1)
		p.Crash(2)
		_, err := p.Client().Backup(t.Context(), p.archive, archive.BackupOptions{AllowUnconfirmed: true})
		require.ErrorContains(t, err, `group "far"`)
		restored, err := kv.RestoreArchive(t.Context(), p.archive, kv.RestoreArchiveOptions{Dir: "d", FS: disk.New(1)})
		require.NoError(t, err)
		require.Equal(t, []string{"far"}, restored.Missing)
		require.Equal(t, "kept", p.restored("kv", time.Time{}))
	})
}

func TestALostPlacedGroupIsRestoredFromItsLastBackup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, ctx := newPlaced(t, 3), t.Context()
		p.create("far", 2, "archived")
		p.create("near", 0, "early")
		time.Sleep(30 * time.Second)
		p.Crash(2)
		time.Sleep(10 * time.Second)
		revision, err := p.Store(0).Put(ctx, []byte("k"), nil)
		require.NoError(t, err)
		at := time.Now()
		for _, name := range []string{"kv", "near"} {
			time.Sleep(time.Second)
			p.put(name, 0, "late")
		}
		time.Sleep(30 * time.Second)
		require.Equal(t, "early", p.restored("near", at))
		item, err := p.restore(kv.RestoreArchiveOptions{Revision: revision}).Store("near").Get(ctx, []byte("k"))
		require.NoError(t, err)
		require.Equal(t, "early", string(item.Value))

		p.Crash(1)
		_, err = p.Client().Backup(ctx, p.archive, archive.BackupOptions{AllowUnconfirmed: true})
		require.ErrorContains(t, err, `group "far"`)
		restored, err := kv.RestoreArchive(ctx, p.archive, kv.RestoreArchiveOptions{Dir: "d", FS: disk.New(1)})
		require.NoError(t, err)
		require.True(t, restored.Unconfirmed)
		require.Empty(t, restored.Missing)
		require.Equal(t, []string{"far"}, restored.Stale)
		require.Equal(t, "archived", p.restored("far", time.Time{}))
	})
}

// snapshotHook calls a function before it stores the next snapshot.
type snapshotHook struct {
	archive.Storage
	next atomic.Pointer[func()]
}

func (s *snapshotHook) Put(ctx context.Context, name string, data []byte) error {
	if path.Ext(name) == ".snapshot" {
		if f := s.next.Swap(nil); f != nil {
			(*f)()
		}
	}
	return s.Storage.Put(ctx, name, data)
}

func TestAGroupCanBeDroppedWhileASnapshotIsArchived(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		storage := &snapshotHook{Storage: archive.Dir(t.TempDir())}
		p := &placed{t: t, storage: storage, archive: archive.New(storage, archive.Options{})}
		p.Cluster = kvtest.NewWith(t, 1, kvtest.Options{Configure: func(_ int, opts *kv.HostOptions) {
			opts.Archive = kv.ArchiveOptions{Storage: storage, SnapshotEvery: time.Second}
		}})
		p.create("jobs", 0, "old")
		time.Sleep(17 * time.Second)
		dropped := make(chan error, 1)
		storage.next.Store(new(func() { dropped <- p.Host(0).DropGroup(t.Context(), "jobs") }))
		p.put("kv", 0, "new")
		p.put("jobs", 0, "new")
		time.Sleep(11 * time.Second)
		require.Len(t, dropped, 1)
		require.NoError(t, <-dropped)
		require.Equal(t, "new", p.restored("kv", time.Time{}))
	})
}
