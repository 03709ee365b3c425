package archives_test

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/api/limits/kvlimit"
	"github.com/ledgerkv/ledgerkv/internal/base/disk"
	"github.com/ledgerkv/ledgerkv/internal/harness/hosttest"
	"github.com/ledgerkv/ledgerkv/internal/node/bridge"
	"github.com/ledgerkv/ledgerkv/internal/store/export"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/access"
	"github.com/ledgerkv/ledgerkv/kv/archive"
)

var (
	archivedRoot   = access.SetUser(access.User{Name: "root", Roles: []string{access.AdminRole}})
	archivedLeaked = access.Token{Hash: access.HashToken("leaked"), User: "root"}
)

// changeAccess changes the users of the store "kv", and returns all its records.
func (a *archived) changeAccess(changes ...access.Change) []access.Change {
	time.Sleep(time.Second)
	for some := range slices.Chunk(changes, 100) {
		_, err := a.host.Store("kv").ChangeAccess(a.t.Context(), 0, some...)
		require.NoError(a.t, err)
	}
	return a.accessOf(a.host)
}

func (a *archived) accessOf(h *kv.Host) []access.Change {
	state, err := h.Store("kv").Access(a.t.Context())
	require.NoError(a.t, err)
	return state.Records()
}

// requireNeedsOldUsers checks that the first round is restored only with OldUsers.
func (a *archived) requireNeedsOldUsers(cause string, old []access.Change) {
	opts := kv.RestoreArchiveOptions{Dir: filepath.Join(a.t.TempDir(), "data"), Time: a.moments[0].time}
	_, err := kv.RestoreArchive(a.t.Context(), a.archive, opts)
	require.ErrorContains(a.t, err, cause)
	require.ErrorContains(a.t, err, "--old-users (in Go, OldUsers)")
	require.NoDirExists(a.t, opts.Dir)
	opts.OldUsers = true
	h, _ := a.restore(opts)
	require.Equal(a.t, old, a.accessOf(h))
}

func TestARestoreToAnEarlierPointTakesTheLatestUsers(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		a := newArchived(t)
		a.write() // without users
		a.backup()
		old := a.changeAccess(archivedRoot, access.SetToken(archivedLeaked),
			access.SetToken(access.Password("root", access.HashToken("old"), [16]byte{1})))
		a.write()
		a.write()
		changes := []access.Change{
			access.SetUser(access.User{Name: "next", Roles: []string{access.AdminRole}}), access.RemoveUser("root"),
			access.SetToken(access.Password("next", access.HashToken("new"), [16]byte{2})),
		}
		for i := range kvlimit.MaxAccessChanges { // more than one entry holds
			changes = append(changes, access.SetToken(access.Token{Hash: access.HashToken(fmt.Sprint(i)), User: "next"}))
		}
		latest := a.changeAccess(changes...)
		a.backup()

		for round, m := range a.moments[:2] {
			for _, opts := range []kv.RestoreArchiveOptions{
				{Time: m.time}, {Revision: m.revision, UsersStore: "kv"}, {Time: m.time, Rehearsal: true},
			} {
				h, restored := a.restore(opts)
				a.requireRound(h, round)
				require.Equal(t, latest, a.accessOf(h))
				require.False(t, restored.OldUsers)
				require.True(t, restored.UsersTime.After(a.moments[2].time))
			}
		}
		h, restored := a.restore(kv.RestoreArchiveOptions{Time: a.moments[1].time, OldUsers: true})
		require.Equal(t, old, a.accessOf(h))
		require.True(t, restored.OldUsers)
		require.ErrorContains(t, a.restoreError(kv.RestoreArchiveOptions{OldUsers: true}), "without Time or Revision")

		// The restored cluster's backups have those users, and its own revocations count in the next restore.
		a.host, _ = a.restore(kv.RestoreArchiveOptions{Time: a.moments[1].time})
		a.takeOver()
		h, _ = a.restore(kv.RestoreArchiveOptions{})
		require.Equal(t, latest, a.accessOf(h))
		latest = a.changeAccess(access.RemoveToken(access.HashToken("0")))
		a.backup()
		h, _ = a.restore(kv.RestoreArchiveOptions{Time: a.moments[2].time})
		require.Equal(t, latest, a.accessOf(h))
	})
}

func TestARestoreToAnEarlierPointFailsIfTheLatestUsersProtectNothing(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		a := newArchived(t)
		old := a.changeAccess(archivedRoot)
		a.write()
		a.backup()
		a.changeAccess(access.DisableAuth())
		a.backup()
		a.requireNeedsOldUsers("authentication disabled", old)
		a.changeAccess(access.RemoveUser("root"))
		a.backup()
		a.requireNeedsOldUsers("has no users", old)
	})
}

func TestARestoreToAnEarlierPointWithADamagedLatestBackup(t *testing.T) {
	t.Parallel()
	for _, usersFrom := range []string{"before the point", "before the damage", "never"} {
		synctest.Test(t, func(t *testing.T) {
			a := newArchived(t)
			var old []access.Change
			if usersFrom == "before the point" {
				old = a.changeAccess(archivedRoot, access.SetToken(archivedLeaked))
			}
			a.write()
			a.backup()
			if usersFrom == "before the damage" {
				a.changeAccess(archivedRoot)
			}
			a.write()
			a.backup()
			logs := filepath.Join(a.dir, "data", "*", "*.log")
			intact, err := filepath.Glob(logs)
			require.NoError(t, err)
			a.write()
			a.backup()
			all, err := filepath.Glob(logs)
			require.NoError(t, err)
			for _, name := range all {
				if !slices.Contains(intact, name) {
					require.NoError(t, os.Truncate(name, 1))
				}
			}
			if usersFrom != "never" {
				a.requireNeedsOldUsers("can't be read", old)
				return
			}
			_, restored := a.restore(kv.RestoreArchiveOptions{Time: a.moments[0].time})
			require.True(t, restored.OldUsers)
		})
	}
}

func TestARestoreToATimeBeforeTheUsersStoreFails(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		d := disk.New(1)
		opts := hosttest.InMemory(d)
		opts.Groups = opts.Groups[1:]
		a := &archived{t: t, host: hosttest.OpenHost(t, opts)}
		a.archive = archive.New(archive.Dir(t.TempDir()), archive.Options{})
		a.backup()
		then := time.Now()
		a.backup()
		require.NoError(t, a.host.Close())
		a.host = hosttest.OpenHost(t, hosttest.InMemory(d))
		a.changeAccess(archivedRoot)
		a.backup()
		require.ErrorContains(t, a.restoreError(kv.RestoreArchiveOptions{Time: then}), "did not exist at the earlier point")
	})
}

func TestARestoreTakesNoUsersFromASurvivorThatMissedARevocation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, ctx := newPlaced(t, 2), t.Context()
		_, err := p.Store(0).ChangeAccess(ctx, 0, archivedRoot, access.SetToken(archivedLeaked))
		require.NoError(t, err)
		time.Sleep(30 * time.Second)
		then := time.Now()
		p.Crash(2)
		time.Sleep(10 * time.Second)
		_, err = p.Store(0).ChangeAccess(ctx, 0, access.RemoveToken(archivedLeaked.Hash))
		require.NoError(t, err)
		time.Sleep(30 * time.Second)
		p.Crash(0)
		p.Crash(1)
		p.Restart(2)
		time.Sleep(10 * time.Second)
		_, err = p.Host(2).Backup(ctx, p.archive, archive.BackupOptions{AllowUnconfirmed: true})
		require.NoError(t, err)

		state, err := p.restore(kv.RestoreArchiveOptions{Time: then}).Store("kv").Access(ctx)
		require.NoError(t, err)
		require.Equal(t, []access.Change{archivedRoot}, state.Records())
	})
}

// withoutQuorum is a source whose state no majority has confirmed.
type withoutQuorum struct{ archive.Source }

func (s withoutQuorum) Describe(ctx context.Context) (archive.Cluster, error) {
	cluster, err := s.Source.Describe(ctx)
	cluster.Unconfirmed = true
	return cluster, err
}

func TestTheUsersOfASurvivorNeedNoFileOfAFormerTimeline(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		a := newArchived(t)
		a.changeAccess(archivedRoot, access.SetToken(archivedLeaked))
		a.backup()
		former, err := filepath.Glob(filepath.Join(a.dir, "data", "*", "*"))
		require.NoError(t, err)
		require.NotEmpty(t, former)

		a.host, _ = a.restore(kv.RestoreArchiveOptions{})
		latest := a.changeAccess(access.RemoveToken(archivedLeaked.Hash))
		a.write()
		source := &export.Source{Node: bridge.Node(a.host.Node()), Cluster: "ledgerkv"}
		defer source.Close()
		for _, g := range a.host.Groups() {
			source.Groups = append(source.Groups, export.Group{ID: g.ID, Name: g.Name, Replica: bridge.Group(g.Group)})
		}
		opts := archive.BackupOptions{TakeOver: true, AllowUnconfirmed: true}
		_, err = a.archive.Backup(t.Context(), withoutQuorum{source}, opts)
		require.NoError(t, err)
		for _, name := range former {
			require.NoError(t, os.Truncate(name, 1))
		}

		h, _ := a.restore(kv.RestoreArchiveOptions{Revision: a.moments[0].revision, UsersStore: "kv"})
		require.Equal(t, latest, a.accessOf(h))
	})
}

func TestARestoreThatIsCutShortNeverOpensWithTheOldUsers(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		a := newArchived(t)
		a.changeAccess(archivedRoot, access.SetToken(archivedLeaked))
		a.write()
		a.backup()
		latest := a.changeAccess(access.RemoveToken(archivedLeaked.Hash))
		a.backup()
		require.NoError(t, a.host.Close())
		restore := func(d *disk.Disk) (kv.RestoredNode, error) {
			return kv.RestoreArchive(t.Context(), a.archive,
				kv.RestoreArchiveOptions{Dir: "data", FS: d, Node: "new", Time: a.moments[0].time})
		}
		whole := disk.New(1)
		restored, err := restore(whole)
		require.NoError(t, err)

		opened, refused := 0, 0
		for op := range whole.Ops() + 1 {
			d := disk.New(1)
			d.CrashAt(op + 1)
			_, restoreErr := restore(d)
			after := d.Crash(disk.Cut{Seed: uint64(op)})
			opts := hosttest.InMemory(after)
			opts.Node.ID, opts.Node.Cluster = restored.Node, restored.Cluster
			opts.Node.Clock = hosttest.NewBubbleClock()
			h, err := kv.OpenHost(t.Context(), opts)
			if err != nil {
				require.Error(t, restoreErr, "operation %d: %v", op, err)
				refused++
				continue
			}
			if h.Node().Timeline() == 0 { // The restore has left nothing, so this is a new store.
				require.Error(t, restoreErr, "operation %d", op)
				_, err := h.Store("kv").Get(t.Context(), []byte("round"))
				require.ErrorIs(t, err, kv.ErrNotFound, "operation %d", op)
			} else {
				require.Equal(t, latest, a.accessOf(h), "operation %d", op)
				opened++
			}
			require.NoError(t, h.Close())
		}
		require.NotZero(t, opened)
		require.NotZero(t, refused)
	})
}
