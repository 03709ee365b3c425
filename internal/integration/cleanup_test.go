package integration_test

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/node/bridge"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/archive"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
	"github.com/ledgerkv/ledgerkv/kv/undo"
	"github.com/ledgerkv/ledgerkv/node"
)

// agingStore is a store with one replica, whose days pass quickly.
type agingStore struct {
	*kvtest.Cluster
	t       *testing.T
	skipped atomic.Int64
}

type skippingClock struct {
	node.Clock
	skipped *atomic.Int64
}

func (c skippingClock) Wall() int64 { return c.Clock.Wall() + c.skipped.Load() }

func (c skippingClock) Monotonic() node.Monotonic {
	return c.Clock.Monotonic().Add(time.Duration(c.skipped.Load()))
}

// withAgingStore runs a test on a store that has one message, and the retention settings of opts.
func withAgingStore(t *testing.T, opts node.GroupOptions, test func(*testing.T, *agingStore)) {
	withArchivedStore(t, opts, kv.ArchiveOptions{}, test)
}

// withArchivedStore is like withAgingStore, with the settings of a continuous archive.
func withArchivedStore(t *testing.T, opts node.GroupOptions, to kv.ArchiveOptions, test func(*testing.T, *agingStore)) {
	synctest.Test(t, func(t *testing.T) {
		s := &agingStore{t: t}
		s.Cluster = kvtest.NewWith(t, 1, kvtest.Options{Voters: 1, Configure: func(_ int, o *kv.HostOptions) {
			o.Node.Clock = skippingClock{o.Node.Clock, &s.skipped}
			o.Archive = to
			o.Groups = o.Groups[:1]
			o.Groups[0].KeepBytes = opts.KeepBytes
			o.Groups[0].ImageEveryBytes = opts.ImageEveryBytes
		}})
		_, err := s.db().Stream("audit").Append(t.Context(), []byte("installed"))
		require.NoError(t, err)
		test(t, s)
		requireMessage(t, s.db(), 0, []byte("installed"))
	})
}

func (s *agingStore) db() *kv.Store { return s.Store(s.Replicas()[0]) }

func (s *agingStore) passHours(hours int) {
	for range hours / 6 {
		s.skipped.Add(int64(6 * time.Hour))
		time.Sleep(25 * time.Second)
	}
}

// overwrite replaces a value, compacts the history, and returns the last index.
func (s *agingStore) overwrite(value []byte) node.Index {
	_, err := s.db().Put(s.t.Context(), []byte("key"), value)
	require.NoError(s.t, err)
	compactAll(s.t, s.db())
	return s.db().Group().Applied()
}

func compactAll(t *testing.T, db *kv.Store) {
	status, err := db.Status(t.Context())
	require.NoError(t, err)
	require.NoError(t, db.Compact(t.Context(), status.Revision))
}

func requireMessage(t *testing.T, db *kv.Store, offset uint64, want []byte) {
	page, err := db.Stream("audit").Read(t.Context(), kv.StreamReadOptions{Offset: offset})
	require.NoError(t, err)
	require.Equal(t, want, page.Messages[0].Body)
}

func TestASmallStoreTrimsByAgeAndThenRests(t *testing.T) {
	withAgingStore(t, node.GroupOptions{}, func(t *testing.T, s *agingStore) {
		written, g := s.overwrite(nil), s.db().Group()
		s.passHours(24)
		require.EqualValues(t, 1, g.First(), "a daily backup needs the log")
		s.passHours(36)
		require.Greater(t, g.First(), written)
		// The log's end advances anyway, with the readings of the streams' clock.
		snapshotEnd := func() uint64 { return uint64(g.Ledger().End()) - bridge.Group(g).BytesSinceSnapshot() }
		snapshot, floor, first := snapshotEnd(), bridge.Group(g).RetainedFrom(), g.First()
		s.passHours(72)
		require.Equal(t, snapshot, snapshotEnd())
		require.Equal(t, floor, bridge.Group(g).RetainedFrom())
		require.Equal(t, first, g.First())
		s.Crash(0)
		s.Restart(0)
	})
}

func TestEntriesAgeAcrossYoungReplicas(t *testing.T) {
	withAgingStore(t, node.GroupOptions{}, func(t *testing.T, s *agingStore) {
		written := s.overwrite(nil)
		for old := range 6 {
			s.AddReplicas(1)
			s.StopReplicas(old)
			s.passHours(12)
		}
		require.Greater(t, s.db().Group().First(), written)
	})
}

func TestUndoReachesBackADay(t *testing.T) {
	withAgingStore(t, node.GroupOptions{}, func(t *testing.T, s *agingStore) {
		var revisions []kv.Revision
		for i := range 20 {
			s.overwrite([]byte{byte(i)})
			status, err := s.db().Status(t.Context())
			require.NoError(t, err)
			revisions = append(revisions, status.Revision)
			s.passHours(6)
			opts := undo.Options{Prefix: []byte("key"), Revision: revisions[max(i-4, 0)], DryRun: true}
			_, err = undo.Prefix(t.Context(), s.db(), opts)
			require.NoError(t, err, "after write %d", i)
		}
		require.Greater(t, s.db().Group().First(), node.Index(1))
	})
}

func TestAHoldDelaysATrimByAge(t *testing.T) {
	withAgingStore(t, node.GroupOptions{}, func(t *testing.T, s *agingStore) {
		held, g := s.overwrite(nil), s.db().Group()
		hold := bridge.Group(g).HoldLog(held)
		written := s.overwrite(nil)
		s.passHours(72)
		require.Equal(t, held+1, g.First())
		hold.Release()
		s.passHours(6)
		require.Greater(t, g.First(), written)
	})
}

func TestLargerStreamsAreMovedLessOften(t *testing.T) {
	withAgingStore(t, node.GroupOptions{}, func(t *testing.T, s *agingStore) {
		for range 24 {
			_, err := s.db().Stream("audit").Append(t.Context(), make([]byte, 250<<10))
			require.NoError(t, err)
		}
		written, g := s.overwrite(nil), s.db().Group()
		s.passHours(72)
		require.Less(t, bridge.Group(g).RetainedFrom(), written)
		s.passHours(12)
		require.Greater(t, bridge.Group(g).RetainedFrom(), written)
	})
}

func TestTheLogFollowsTheLiveDataUnlessSettingsDecide(t *testing.T) {
	for _, opts := range []node.GroupOptions{{}, {KeepBytes: 64 << 20}, {ImageEveryBytes: 256 << 20}} {
		to := kv.ArchiveOptions{Storage: archive.Dir(t.TempDir())}
		withArchivedStore(t, opts, to, func(t *testing.T, s *agingStore) {
			time.Sleep(10 * time.Second) // The first backup takes a snapshot, whatever the settings.
			first := s.overwrite(nil)
			for range 160 {
				s.overwrite(make([]byte, 250<<10))
				time.Sleep(time.Second)
			}
			g := s.db().Group()
			if opts.KeepBytes == 0 && opts.ImageEveryBytes == 0 {
				require.Less(t, int(g.Ledger().End()-g.Ledger().Base().Position), 26<<20)
				return
			}
			s.passHours(72)
			require.LessOrEqual(t, g.First(), first)
		})
	}
}

func TestBackupsByHandCoverABusyDay(t *testing.T) {
	withAgingStore(t, node.GroupOptions{}, func(t *testing.T, s *agingStore) {
		backups := archive.New(archive.Dir(t.TempDir()), archive.Options{})
		for night := range 3 {
			result, err := s.Host(0).Backup(t.Context(), backups, archive.BackupOptions{})
			require.NoError(t, err)
			require.False(t, result.Groups[0].Gap, "in night %d", night)
			s.overwrite(nil)
			morning, err := s.db().Status(t.Context())
			require.NoError(t, err)
			for range 4 {
				for range 40 {
					s.overwrite(make([]byte, 250<<10))
				}
				s.passHours(6)
			}
			opts := undo.Options{Prefix: []byte("key"), Revision: morning.Revision, DryRun: true}
			_, err = undo.Prefix(t.Context(), s.db(), opts)
			require.NoError(t, err, "after night %d", night)
		}
	})
}
