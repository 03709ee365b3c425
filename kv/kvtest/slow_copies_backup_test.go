package kvtest_test

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/archive"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
)

// archivedRevision returns the revision to which a restore would bring a store.
func archivedRevision(t *testing.T, storage archive.Storage, store string) int64 {
	catalog, err := archive.New(storage, archive.Options{}).Open(t.Context())
	require.NoError(t, err)
	groups := catalog.Series[0].Groups
	i := slices.IndexFunc(groups, func(g archive.GroupRanges) bool { return g.Name == store })
	require.GreaterOrEqual(t, i, 0)
	return groups[i].Ranges[len(groups[i].Ranges)-1].LastRevision
}

func TestNodesThatAreKilledWhileTheyWaitForCopiesHaveArchivedTheirWrites(t *testing.T) {
	for name, test := range map[string]struct{ writeAfter, killAfter time.Duration }{
		"a write before the wait": {0, 2 * time.Second},
		"a write during the wait": {15 * time.Second, 7 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				storage := archive.Dir(t.TempDir())
				c := slowCluster(t, 3, 3, func(opts *kv.HostOptions) { opts.Archive.Storage = storage })
				placeSlowStore(t, c, "acme", 30)
				c.AddReplicas(3)
				var closing sync.WaitGroup
				defer closing.Wait()
				if test.writeAfter > 0 {
					beginClosing(c, &closing, 0, 1, 2)
					time.Sleep(test.writeAfter)
				}
				revision, err := c.Host(c.LeaderOf("acme")).Store("acme").Put(t.Context(), []byte("k"), []byte("v"))
				require.NoError(t, err)
				if test.writeAfter == 0 {
					beginClosing(c, &closing, 0, 1, 2)
				}
				time.Sleep(test.killAfter)
				archived := archivedRevision(t, storage, "acme")
				for old := range 3 {
					c.Crash(old)
					require.ErrorContains(t, c.Host(old).Close(), "cut short")
				}
				require.GreaterOrEqual(t, archived, int64(revision))
			})
		})
	}
}

func beginClosing(c *kvtest.Cluster, closing *sync.WaitGroup, nodes ...int) {
	for _, i := range nodes {
		host := c.Host(i)
		closing.Go(func() { _ = host.Close() }) // A later call returns the same error.
	}
}

func TestABackupThatHangsDuringTheWaitDelaysNoRestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		storage := &hangingArchive{Storage: archive.Dir(t.TempDir())}
		c := slowCluster(t, 4, 3, func(opts *kv.HostOptions) { opts.Archive.Storage = storage })
		placeSlowStore(t, c, "acme", 30)
		holders, _ := holdersOf(c, "acme")
		storage.hangs.Store(true)
		defer storage.hangs.Store(false)
		took, errs := closeTogether(c, holders[0])
		require.NoError(t, errs[0])
		// The wait for its votes takes 5 s, and giving up the last backup as long again.
		require.Greater(t, took, 5*time.Second)
		require.Less(t, took, 10500*time.Millisecond)
	})
}

type hangingArchive struct {
	archive.Storage
	hangs atomic.Bool
}

func (s *hangingArchive) List(ctx context.Context, dir string) ([]string, error) {
	if s.hangs.Load() {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	return s.Storage.List(ctx, dir)
}
