package archives_test

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/harness/hosttest"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/archive"
)

// manifestCounter counts the downloads of manifests.
type manifestCounter struct {
	archive.Storage
	downloads atomic.Int64
}

func (s *manifestCounter) Get(ctx context.Context, name string) ([]byte, error) {
	if name == "latest" || strings.HasPrefix(name, "manifests/") {
		s.downloads.Add(1)
	}
	return s.Storage.Get(ctx, name)
}

func TestTheArchiveLetsIdlePlacedStoresRest(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		storage := &manifestCounter{Storage: archive.Dir(t.TempDir())}
		c := archivingCluster(t, 3, &kv.ArchiveOptions{Storage: storage})
		_, err := c.Host(0).CreateGroup(t.Context(), kv.NewGroup{Name: "acme", Replicas: 2})
		require.NoError(t, err)
		leader := c.Host(c.LeaderOf("acme"))
		time.Sleep(140 * time.Second) // The checks of a young archive are over, and no backup is due yet.
		storage.downloads.Store(0)
		time.Sleep(30 * time.Second)
		require.Zero(t, storage.downloads.Load())
		status, err := leader.Node().Group("acme").Status(t.Context())
		require.NoError(t, err)
		require.Greater(t, status.Now.Sub(status.Peers[0].Heard), 30*time.Second, "time since the last heartbeat")

		revision := hosttest.Put(t, leader.Store("acme"), "k")
		time.Sleep(6 * time.Second)
		catalog, err := archive.New(storage, archive.Options{}).Open(t.Context())
		require.NoError(t, err)
		_, err = catalog.Find(archive.Target{Group: "acme", Revision: int64(revision)})
		require.NoError(t, err)
	})
}

func TestBackupsLetIdleGroupsGoQuiet(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		storage := archive.Dir(t.TempDir())
		c := archivingCluster(t, 3, &kv.ArchiveOptions{Storage: storage})
		_, err := c.Host(0).CreateGroup(t.Context(), kv.NewGroup{Name: "acme", Replicas: 3})
		require.NoError(t, err)
		// restsDuring reports whether a group's heartbeats pause within two backup intervals.
		restsDuring := func(name string, eachSecond func()) (rested bool) {
			leader := c.Host(c.LeaderOf(name)).Group(name) // LeaderOf wakes the group.
			for range 10 {
				eachSecond()
				time.Sleep(time.Second)
				status, err := leader.Status(t.Context())
				require.NoError(t, err)
				rested = rested || status.Now.Sub(status.Peers[0].Heard) > 1500*time.Millisecond
			}
			return rested
		}
		time.Sleep(30 * time.Second)
		require.True(t, restsDuring("kv", func() {}), "a declared store, while nothing changes")

		write := func() { hosttest.Put(t, c.Host(c.LeaderOf("kv")).Store("kv"), "k") }
		require.False(t, restsDuring("kv", write))
		began := time.Now()
		require.True(t, restsDuring("acme", write), "an idle store beside a busy one")
		catalog, err := archive.New(storage, archive.Options{}).Open(t.Context())
		require.NoError(t, err)
		_, err = catalog.Find(archive.Target{Group: "acme", Time: began})
		require.NoError(t, err, "its backups keep up with the time")
	})
}
