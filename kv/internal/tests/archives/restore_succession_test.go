package archives_test

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/base/disk"
	"github.com/ledgerkv/ledgerkv/internal/cluster/identity"
	"github.com/ledgerkv/ledgerkv/internal/harness/hosttest"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/archive"
	"github.com/ledgerkv/ledgerkv/node"
)

// archiveLink is one cluster's connection to an archive.
type archiveLink struct {
	archive.Storage
	// cut fails all reads and writes, noClaims only the reads of claims, and noManifests the writes of manifests.
	cut, noClaims, noManifests atomic.Bool
	// snapshotTime is how long the upload of a snapshot takes.
	snapshotTime time.Duration
}

var errLinkCut = errors.New("no route to the archive")

func (l *archiveLink) Get(ctx context.Context, name string) ([]byte, error) {
	if l.cut.Load() || (l.noClaims.Load() && strings.Contains(name, "claim")) {
		return nil, errLinkCut
	}
	return l.Storage.Get(ctx, name)
}

func (l *archiveLink) Put(ctx context.Context, name string, data []byte) error {
	if l.cut.Load() || (l.noManifests.Load() && strings.HasPrefix(name, "manifests")) {
		return errLinkCut
	}
	if strings.HasSuffix(name, ".snapshot") {
		time.Sleep(l.snapshotTime)
	}
	return l.Storage.Put(ctx, name, data)
}

// succession is an archive, and the single nodes that use it one after another.
type succession struct {
	*testing.T
	dir     string
	backups *archive.Archive
}

func runSuccession(t *testing.T, test func(succession)) {
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		test(succession{t, dir, archive.New(archive.Dir(dir), archive.Options{})})
	})
}

func (s succession) link() *archiveLink { return &archiveLink{Storage: archive.Dir(s.dir)} }

// open starts a node, which has no archive if storage is nil.
func (s succession) open(d *disk.Disk, storage archive.Storage) *kv.Host {
	time.Sleep(time.Millisecond)
	opts := hosttest.InMemory(d)
	opts.Node.Clock = hosttest.NewBubbleClock()
	opts.Node.ElectionTimeout = 1500 * time.Millisecond // Slow timers make the waiting cheap.
	opts.Node.HeartbeatInterval = 500 * time.Millisecond
	opts.Node.TickInterval = 250 * time.Millisecond
	opts.Archive = kv.ArchiveOptions{Storage: storage, RestoreIfEmpty: storage != nil}
	h, err := kv.OpenHost(s.Context(), opts)
	require.NoError(s, err)
	s.Cleanup(func() { _ = h.Stop() })
	return h
}

func (s succession) start() *kv.Host { return s.open(disk.New(1), s.link()) }

// write puts a key, and waits for a backup.
func (s succession) write(h *kv.Host, key string) kv.Revision {
	revision := hosttest.Put(s.T, h.Store("kv"), key)
	time.Sleep(6 * time.Second)
	return revision
}

func (s succession) restore(to kv.RestoreArchiveOptions) *disk.Disk {
	time.Sleep(time.Millisecond)
	d := disk.New(1)
	to.Dir = "data"
	to.FS = d
	_, err := kv.RestoreArchive(s.Context(), s.backups, to)
	require.NoError(s, err)
	return d
}

// keysAt returns the keys from "a" to "e" that a restore by hand has.
func (s succession) keysAt(to kv.RestoreArchiveOptions) (keys string) {
	h := s.open(s.restore(to), nil)
	for key := range strings.SplitSeq("abcde", "") {
		if _, err := h.Store("kv").Get(s.Context(), []byte(key)); !errors.Is(err, kv.ErrNotFound) {
			require.NoError(s, err)
			keys += key
		}
	}
	require.NoError(s, h.Close())
	return keys
}

func (s succession) keys() string { return s.keysAt(kv.RestoreArchiveOptions{}) }

func (s succession) files(dir, suffix string) []string {
	names, err := archive.Dir(s.dir).List(s.Context(), dir)
	require.NoError(s, err)
	slices.Sort(names)
	return slices.DeleteFunc(names, func(name string) bool { return !strings.HasSuffix(name, suffix) })
}

func (s succession) series() []*archive.Series {
	catalog, err := s.backups.Open(s.Context())
	require.NoError(s, err)
	return catalog.Series
}

func TestRestoredClustersAppendToOneSeries(t *testing.T) {
	t.Parallel()
	runSuccession(t, func(s succession) {
		first := s.start()
		for _, name := range []string{"placed", "dropped"} {
			_, err := first.CreateGroup(s.Context(), kv.NewGroup{Name: name})
			require.NoError(s, err)
		}
		revision := s.write(first, "a")
		require.NoError(s, first.DropGroup(s.Context(), "dropped"))
		s.write(first, "b")
		require.NoError(s, first.Close())
		before := time.Now()
		snapshots := s.files("data", ".snapshot")
		for range identity.MaxAncestors + 4 {
			h := s.start()
			hosttest.Put(s.T, h.Store("kv"), "c")
			require.NoError(s, h.Close())
		}
		require.Equal(s, snapshots, s.files("data", ".snapshot"))
		require.Len(s, s.series(), 1)
		require.LessOrEqual(s, len(s.files("members", "")), 2*(identity.MaxAncestors+2)+1)
		require.Equal(s, "abc", s.keys())
		require.Equal(s, "ab", s.keysAt(kv.RestoreArchiveOptions{Time: before}))
		require.Equal(s, "a", s.keysAt(kv.RestoreArchiveOptions{Revision: revision}))
		hosttest.Put(s.T, s.start().Store("placed"), "k")
	})
}

func TestADroppedGroupThatIsStillDeclaredIsArchivedAfterARestore(t *testing.T) {
	t.Parallel()
	runSuccession(t, func(s succession) {
		first := s.start()
		_, err := first.Log("events").Append(s.Context(), []byte("old"))
		require.NoError(s, err)
		s.write(first, "a")
		require.NoError(s, first.DropGroup(s.Context(), "events"))
		s.write(first, "a")
		require.NoError(s, first.Close())
		snapshots := s.files("data", ".snapshot")
		s.write(s.start(), "b")
		require.Equal(s, "ab", s.keys())
		require.Equal(s, snapshots, s.files("data", ".snapshot"))
		require.Len(s, s.series(), 2, "the dropped group's backups stay")
	})
}

func TestAnOwnerTakesItsArchiveBackWithoutACopy(t *testing.T) {
	t.Parallel()
	for _, byOperator := range []bool{false, true} {
		runSuccession(t, func(s succession) {
			link := s.link()
			owner := s.open(disk.New(1), link)
			revision := s.write(owner, "a")
			for range 26 { // The successors fill an index file that begins before the split.
				s.write(owner, "b")
			}
			link.cut.Store(true)
			s.write(owner, "c")
			snapshots := s.files("data", ".snapshot")
			first := s.start()
			for range 8 {
				s.write(first, "d")
			}
			require.NoError(s, first.Stop())
			second := s.start()
			s.write(second, "e")
			split := time.Now()
			if byOperator {
				time.Sleep(4 * time.Minute)
				link.cut.Store(false)
				time.Sleep(20 * time.Second)
				require.Equal(s, "abde", s.keys(), "the successors are no longer young")
				_, err := owner.Backup(s.Context(), s.backups, archive.BackupOptions{TakeOver: true})
				require.NoError(s, err)
			} else {
				link.cut.Store(false)
				time.Sleep(20 * time.Second)
				_, err := second.Store("kv").Put(s.Context(), []byte("k"), nil)
				require.ErrorIs(s, err, node.ErrOtherCluster)
			}
			require.Equal(s, "abc", s.keys())
			require.Equal(s, "abc", s.keysAt(kv.RestoreArchiveOptions{Time: split}))
			require.Equal(s, "a", s.keysAt(kv.RestoreArchiveOptions{Revision: revision}))
			require.Equal(s, snapshots, s.files("data", ".snapshot"))

			_, err := second.Backup(s.Context(), s.backups, archive.BackupOptions{TakeOver: true})
			require.NoError(s, err)
			for range 3 {
				s.write(owner, "c")
			}
			s.write(second, "e")
			_, err = s.backups.Prune(s.Context(), 0)
			require.NoError(s, err)
			require.Equal(s, "abde", s.keys(), "the operator's choice stands, and shared files stay")
		})
	}
}

func TestAnIdleOwnerAnswersTheQuestion(t *testing.T) {
	t.Parallel()
	runSuccession(t, func(s succession) {
		s.write(s.start(), "a")
		time.Sleep(140 * time.Second)
		_, err := kv.OpenHost(s.Context(), emptyWithArchive(s.dir, ""))
		require.ErrorContains(s, err, "may be alive")
	})
}

func TestARestoreByHandTakesOverOnceTheOwnerIsGone(t *testing.T) {
	t.Parallel()
	runSuccession(t, func(s succession) {
		owner := s.start()
		s.write(owner, "a")
		time.Sleep(90 * time.Second)
		s.write(s.open(s.restore(kv.RestoreArchiveOptions{}), s.link()), "b")
		time.Sleep(time.Minute)
		require.Equal(s, "a", s.keys())
		require.NoError(s, owner.Stop())
		time.Sleep(35 * time.Second)
		require.Equal(s, "ab", s.keys())
	})
}

func TestEveryRestoreReadsAnInterimArchive(t *testing.T) {
	t.Parallel()
	runSuccession(t, func(s succession) {
		owner := s.start()
		revision := s.write(owner, "a")
		require.NoError(s, owner.Close())
		released := s.open(s.restore(kv.RestoreArchiveOptions{}), nil)
		s.write(released, "b")
		name := fmt.Sprintf("%s-%d", released.Node().Lineage()[0], released.Node().Timeline())
		interim := archive.New(archive.Dir(filepath.Join(s.dir, "interim", name)), archive.Options{})
		_, err := released.Backup(s.Context(), interim, archive.BackupOptions{})
		require.NoError(s, err)
		require.Equal(s, "ab", s.keys())
		require.Equal(s, "a", s.keysAt(kv.RestoreArchiveOptions{Revision: revision}))

		slow := s.link()
		slow.snapshotTime = 10 * time.Second
		h := s.open(disk.New(1), slow)
		s.write(h, "c")
		require.ErrorContains(s, h.Ready(), "first backup")
		time.Sleep(15 * time.Second)
		require.NoError(s, h.Ready())
		require.Empty(s, s.files("interim", ""))
		require.Equal(s, "abc", s.keys())
	})
}

func TestARestoreThatSkippedADamagedSnapshotReplacesIt(t *testing.T) {
	t.Parallel()
	runSuccession(t, func(s succession) {
		owner := s.start()
		s.write(owner, "a")
		s.write(owner, "b")
		_, err := owner.Backup(s.Context(), s.backups, archive.BackupOptions{SnapshotEvery: time.Second})
		require.NoError(s, err)
		require.NoError(s, owner.Close())
		newest := slices.Max(s.files("data", ".snapshot"))
		data, err := s.link().Get(s.Context(), newest)
		require.NoError(s, err)
		data[len(data)/2]++
		require.NoError(s, s.link().Put(s.Context(), newest, data))

		s.write(s.start(), "c")
		_, err = s.backups.Prune(s.Context(), 0)
		require.NoError(s, err)
		require.Equal(s, "abc", s.keys())
	})
}

func TestTheFilesOfFormerWritersAreRemoved(t *testing.T) {
	t.Parallel()
	runSuccession(t, func(s succession) {
		d := disk.New(1)
		slow := s.link()
		slow.snapshotTime = 3 * time.Second
		h := s.open(d, slow)
		s.write(h, "a")
		own := s.files("busy", "")
		require.Len(s, own, 1)
		require.NoError(s, slow.Put(s.Context(), own[0]+"ff", []byte("{}")))
		time.Sleep(time.Hour + time.Minute) // The leader tidies when it renews its record.
		require.Equal(s, own, s.files("busy", ""))
		require.NoError(s, h.Close())
		s.write(s.start(), "b")
		require.Empty(s, s.files("busy", ""))
	})
}

func TestCloseRetriesWhileTheClaimCannotBeRead(t *testing.T) {
	t.Parallel()
	runSuccession(t, func(s succession) {
		first := s.start()
		s.write(first, "a")
		require.NoError(s, first.Close())
		link := s.link()
		link.noClaims.Store(true)
		d := s.restore(kv.RestoreArchiveOptions{})
		h := s.open(d, nil)
		claim := fmt.Sprint("members/claim-", uint64(h.Node().Timeline()))
		require.NoError(s, errors.Join(link.Put(s.Context(), claim, []byte(`{"version":1}`)), h.Close()))
		h = s.open(d, link)
		hosttest.Put(s.T, h.Store("kv"), "b")
		time.AfterFunc(3*time.Second, func() { link.noClaims.Store(false) })
		require.NoError(s, h.Close())
		require.Equal(s, "ab", s.keys())
	})
}

func TestAReplacedOwnerFailsCloseOnlyIfItHasNewWrites(t *testing.T) {
	t.Parallel()
	for _, writes := range []bool{false, true} {
		runSuccession(t, func(s succession) {
			link := s.link()
			owner := s.open(disk.New(1), link)
			s.write(owner, "a")
			link.cut.Store(true)
			if writes {
				s.write(owner, "b")
			}
			s.write(s.start(), "c")
			time.AfterFunc(100*time.Millisecond, func() { link.cut.Store(false) })
			require.Equal(s, writes, owner.Close() != nil)
			require.Equal(s, "ac", s.keys())
		})
	}
}

func TestARestoreThatALaterOneHasOvertakenRefusesWrites(t *testing.T) {
	t.Parallel()
	runSuccession(t, func(s succession) {
		first := s.start()
		s.write(first, "a")
		require.NoError(s, first.Close())
		link := s.link()
		link.noManifests.Store(true)
		overtaken := s.open(disk.New(1), link)
		s.write(overtaken, "b")
		link.cut.Store(true)
		s.write(s.start(), "c")
		link.noManifests.Store(false)
		link.cut.Store(false)
		time.Sleep(20 * time.Second)
		_, err := overtaken.Store("kv").Put(s.Context(), []byte("k"), nil)
		require.ErrorIs(s, err, node.ErrOtherCluster)
		require.Equal(s, "ac", s.keys())
	})
}

func TestANodeThatIsHeldBackSinceItsStartClosesWithoutAnError(t *testing.T) {
	t.Parallel()
	runSuccession(t, func(s succession) {
		d := disk.New(1)
		owner := s.open(d, s.link())
		s.write(owner, "a")
		hosttest.Put(s.T, owner.Store("kv"), "b")
		require.NoError(s, owner.Stop())
		s.write(s.start(), "c")

		returned := s.open(d, s.link())
		require.ErrorContains(s, returned.Ready(), "replaces this one")
		require.NoError(s, returned.Close())
		require.Equal(s, "ac", s.keys())
	})
}
