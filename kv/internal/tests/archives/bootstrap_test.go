package archives_test

import (
	"context"
	"errors"
	"log/slog"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/base/clock"
	"github.com/ledgerkv/ledgerkv/internal/base/disk"
	"github.com/ledgerkv/ledgerkv/internal/harness/hosttest"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/archive"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
	"github.com/ledgerkv/ledgerkv/node"
)

// unlistable is a storage whose listings can fail or hang.
type unlistable struct {
	archive.Storage
	fails, hangs atomic.Bool
}

func (s *unlistable) List(ctx context.Context, dir string) ([]string, error) {
	for s.hangs.Load() {
		if err := clock.Sleep(ctx, time.Second); err != nil {
			return nil, err
		}
	}
	if s.fails.Load() {
		return nil, errors.New("the bucket is down")
	}
	return s.Storage.List(ctx, dir)
}

// archivedPeers are three fixed peers, which have lost their disks after a write and its backup.
type archivedPeers struct {
	*kvtest.Cluster
	archives [3]kv.ArchiveOptions
	// asSeeds makes seeds of the peers, from their next start on.
	asSeeds bool
}

func newArchivedPeers(t *testing.T, storage archive.Storage) *archivedPeers {
	c := &archivedPeers{}
	for i := range c.archives {
		c.archives[i].Storage = storage
	}
	c.Cluster = kvtest.NewWith(t, 3, kvtest.Options{Configure: func(i int, opts *kv.HostOptions) {
		opts.Node.ElectionTimeout = 1500 * time.Millisecond // Slow timers make the waiting cheap.
		opts.Node.HeartbeatInterval = 500 * time.Millisecond
		opts.Node.TickInterval = 250 * time.Millisecond
		opts.Archive = c.archives[i]
		if c.asSeeds {
			for _, p := range opts.Node.Peers {
				opts.Node.Seeds = append(opts.Node.Seeds, p.Address)
			}
			opts.Node.Peers = nil
		}
	}})
	hosttest.Put(t, c.Store(0), "order")
	time.Sleep(11 * time.Second)
	for i := range c.Size() {
		c.Wipe(i)
	}
	return c
}

func (c *archivedPeers) restartAll() {
	for i := range c.Size() {
		c.Restart(i)
	}
}

func (c *archivedPeers) requireWaiting(t *testing.T, i int, reason string) {
	t.Helper()
	require.Empty(t, c.Host(i).Node().Lineage())
	require.ErrorContains(t, c.Host(i).Ready(), reason)
	ctx, cancel := context.WithTimeout(t.Context(), time.Second)
	defer cancel()
	_, err := c.Store(i).Put(ctx, []byte("order"), nil)
	require.ErrorContains(t, err, reason)
}

func (c *archivedPeers) getOrder(t *testing.T, i int) error {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	_, err := c.Store(i).Get(ctx, []byte("order"))
	return err
}

func TestEmptyPeersWaitBesideTheirArchiveUntilTheyMayRestoreIt(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newArchivedPeers(t, archive.Dir(t.TempDir()))
		c.restartAll()
		time.Sleep(time.Minute)
		for i := range c.Size() {
			c.requireWaiting(t, i, "RestoreIfEmpty")
			require.ErrorContains(t, c.getOrder(t, i), "to begin anew")
			c.archives[i].RestoreIfEmpty = true
		}
		c.restartAll()
		for i := range c.Size() {
			require.NoError(t, c.getOrder(t, i))
		}
	})
}

func TestAClientLearnsWhyEmptySeedsWait(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newArchivedPeers(t, archive.Dir(t.TempDir()))
		c.asSeeds = true
		c.restartAll()
		time.Sleep(10 * time.Second)
		c.requireWaiting(t, 0, "RestoreIfEmpty")
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		_, err := c.Client().Get(ctx, []byte("order"))
		require.ErrorContains(t, err, "RestoreIfEmpty")
	})
}

func TestOnePeerWithTheArchiveKeepsTheOthersFromFormingACluster(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newArchivedPeers(t, archive.Dir(t.TempDir()))
		c.archives[0].Storage = nil
		c.archives[1].Storage = nil
		c.restartAll()
		time.Sleep(time.Minute)
		c.requireWaiting(t, 2, "RestoreIfEmpty")
		require.ErrorContains(t, c.Host(0).Ready(), "RestoreIfEmpty")
		require.Empty(t, c.Host(0).Node().Lineage())
	})
}

func TestAnEmptyArchiveCountsOnlyWhileItAnswers(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newArchivedPeers(t, archive.Dir(t.TempDir()))
		storage := &unlistable{Storage: archive.Dir(t.TempDir())}
		for i := range c.archives {
			c.archives[i].Storage = nil
		}
		c.archives[0].Storage = storage
		c.Restart(0)
		storage.hangs.Store(true)
		time.Sleep(20 * time.Second)
		c.Restart(1)
		c.Restart(2)
		time.Sleep(20 * time.Second)
		c.requireWaiting(t, 0, "until the archive has answered")
		storage.hangs.Store(false)
		require.ErrorIs(t, c.getOrder(t, 0), kv.ErrNotFound)
	})
}

// The third founder is cut off after the others have recorded it, and finds their backups in the archive.
func TestALateFounderJoinsTheClusterThatHasBackedUp(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newArchivedPeers(t, archive.Dir(t.TempDir()))
		storage := archive.Dir(t.TempDir())
		for i := range c.archives {
			c.archives[i].Storage = storage
		}
		c.Restart(0)
		c.Restart(2)
		time.Sleep(5 * time.Second)
		c.Isolate(0)
		c.Restart(2) // It forgets that the first has recognised it, and so can't form the cluster itself.
		c.Restart(1)
		time.Sleep(5 * time.Second)
		c.Heal()
		c.Isolate(2)
		hosttest.Put(t, c.Store(0), "order")
		time.Sleep(time.Minute)
		c.requireWaiting(t, 2, "the archive holds a cluster")
		c.Heal()
		require.NoError(t, c.getOrder(t, 2))
	})
}

// The directory of a peer that has waited is no longer empty, but it has no cluster either.
func TestAPeerThatHasWaitedFormsNoClusterAlone(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newArchivedPeers(t, archive.Dir(t.TempDir()))
		c.Restart(0)
		time.Sleep(5 * time.Second)
		alone := c.Host(0).Options()
		c.Stop(0)
		alone.Node.Peers = alone.Node.Peers[:1]
		alone.Node.Transport = nil
		alone.Node.Listen = "127.0.0.1:0"
		alone.Frontends = nil
		_, err := kv.OpenHost(t.Context(), alone)
		require.ErrorContains(t, err, "restore the original list")

		for i := range c.archives {
			c.archives[i].RestoreIfEmpty = true
		}
		c.restartAll()
		require.NoError(t, c.getOrder(t, 0))
	})
}

func TestANodeWithoutTheKeyFindsTheClusterInAnEncryptedArchive(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		storage := archive.Dir(t.TempDir())
		opts := hosttest.AsOpen(disk.New(1))
		opts.Archive.Storage = storage
		opts.Archive.Encrypt = func(plain []byte) ([]byte, error) { return append([]byte("key"), plain...), nil }
		store, err := kv.Open(opts)
		require.NoError(t, err)
		hosttest.Put(t, store, "order")
		require.NoError(t, store.Close())
		_, err = kv.RestoreArchive(t.Context(), archive.New(storage, archive.Options{}),
			kv.RestoreArchiveOptions{Dir: "data", FS: disk.New(2)})
		require.ErrorIs(t, err, archive.ErrEncrypted)

		opts.NodeOptions.FS = disk.New(3)
		_, err = kv.Open(opts)
		require.ErrorContains(t, err, "the archive holds a cluster")
		opts.Archive.Encrypt = nil
		_, err = kv.Open(opts)
		require.ErrorContains(t, err, "the archive holds a cluster")
	})
}

func TestANodeWithoutPeersChecksItsArchiveInOpen(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		storage := &unlistable{Storage: archive.Dir(t.TempDir())}
		on := func(d *disk.Disk) kv.Options {
			return kv.Options{
				Dir: "data", Logger: slog.New(slog.DiscardHandler), Archive: kv.ArchiveOptions{Storage: storage},
				NodeOptions: node.Options{FS: d},
			}
		}
		first, second := disk.New(1), disk.New(2)
		storage.fails.Store(true)
		_, err := kv.Open(on(first))
		require.ErrorContains(t, err, "the bucket is down")

		time.AfterFunc(10*time.Second, func() { storage.fails.Store(false) })
		store, err := kv.Open(on(first))
		require.NoError(t, err)
		hosttest.Put(t, store, "order")
		require.NoError(t, store.Close())

		began := time.Now()
		_, err = kv.Open(on(second))
		require.ErrorContains(t, err, "RestoreIfEmpty")
		require.Less(t, time.Since(began), time.Second)
		_, err = kv.RestoreArchive(t.Context(), archive.New(storage, archive.Options{}),
			kv.RestoreArchiveOptions{Dir: "data", FS: second})
		require.NoError(t, err, "the refusal has left the directory empty")

		storage.hangs.Store(true)
		began = time.Now()
		store, err = kv.Open(on(first))
		require.NoError(t, err)
		require.Less(t, time.Since(began), time.Second, "a restart does not wait for the archive")
		storage.hangs.Store(false)
		require.NoError(t, store.Close())
	})
}
