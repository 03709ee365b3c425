package archiver_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"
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

// sharedBucket is one node's access to an archive in memory.
type sharedBucket struct {
	files *sync.Map
	// down makes all requests fail, and full only the writes.
	down, full atomic.Bool
}

func (b *sharedBucket) request(serve func()) error {
	time.Sleep(10 * time.Millisecond)
	if b.down.Load() {
		return errors.New("the storage is unavailable")
	}
	serve()
	return nil
}

func (b *sharedBucket) Put(_ context.Context, name string, data []byte) error {
	if b.full.Load() {
		return errors.New("no space left")
	}
	return b.request(func() { b.files.Store(name, bytes.Clone(data)) })
}

func (b *sharedBucket) Delete(_ context.Context, name string) error {
	return b.request(func() { b.files.Delete(name) })
}

func (b *sharedBucket) Get(_ context.Context, name string) ([]byte, error) {
	var data any
	if err := b.request(func() { data, _ = b.files.Load(name) }); err != nil {
		return nil, err
	}
	if data == nil {
		return nil, fs.ErrNotExist
	}
	return bytes.Clone(data.([]byte)), nil
}

func (b *sharedBucket) List(_ context.Context, dir string) (names []string, err error) {
	err = b.request(func() {
		for name := range b.files.Range {
			if strings.HasPrefix(name.(string), dir+"/") {
				names = append(names, name.(string))
			}
		}
	})
	return names, err
}

// tenantCluster archives the store "acme".
type tenantCluster struct {
	*kvtest.Cluster
	t       *testing.T
	files   sync.Map
	buckets []*sharedBucket
}

func newTenantCluster(t *testing.T, nodes, replicas int, changes ...func(*kv.HostOptions)) *tenantCluster {
	c := &tenantCluster{t: t}
	for range nodes {
		c.buckets = append(c.buckets, &sharedBucket{files: &c.files})
	}
	c.Cluster = kvtest.NewWith(t, nodes, kvtest.Options{Configure: func(i int, o *kv.HostOptions) {
		o.Archive.Storage = c.buckets[i]
		o.Node.KeepDropped = time.Second
		o.Groups[0].SegmentSize = 64 << 10
		for _, change := range changes {
			change(o)
		}
	}})
	_, err := c.Host(0).CreateGroup(t.Context(), kv.NewGroup{Name: "acme", Replicas: replicas})
	require.NoError(t, err)
	time.Sleep(20 * time.Second)
	return c
}

func (c *tenantCluster) setDown(down bool) {
	for _, b := range c.buckets {
		b.down.Store(down)
	}
}

func (c *tenantCluster) order(node int, value string) kv.Revision {
	revision, err := c.Host(node).DB("acme").Put(c.t.Context(), []byte("order"), []byte(value))
	require.NoError(c.t, err)
	return revision
}

// archived returns the store's entry in the archive's catalog, and its latest log.
func (c *tenantCluster) archived() (archive.GroupRanges, string) {
	catalog, err := archive.New(&sharedBucket{files: &c.files}, archive.Options{}).Open(c.t.Context())
	require.NoError(c.t, err)
	series := catalog.Series[0]
	readers, err := series.Read(c.t.Context(), archive.Target{Group: "acme"})
	require.NoError(c.t, err)
	var log []byte
	for record, err := range readers[0].Records(c.t.Context()) {
		require.NoError(c.t, err)
		log = append(log, record.Raw...)
	}
	i := slices.IndexFunc(series.Groups, func(g archive.GroupRanges) bool { return g.Name == "acme" })
	return series.Groups[i], string(log)
}

func (c *tenantCluster) requireComplete(order string) archive.GroupRanges {
	g, log := c.archived()
	require.True(c.t, strings.Contains(log, order), "the archive lacks the order")
	require.NotZero(c.t, g.Dropped)
	require.Empty(c.t, g.Writer)
	return g
}

func TestAPlacedStoreIsArchivedRightAfterItsDrop(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTenantCluster(t, 5, 3)
		revision := c.order(c.LeaderOf("acme"), "last order")
		require.NoError(t, c.Host(0).DropGroup(t.Context(), "acme"))
		time.Sleep(2 * time.Second)
		g := c.requireComplete("last order")
		require.EqualValues(t, revision, g.Ranges[0].LastRevision)
	})
}

func TestAnUncommittedEndOfADroppedStoreIsReplaced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTenantCluster(t, 3, 3)
		old := c.LeaderOf("acme")
		other := (old + 1) % c.Size()
		c.setDown(true)
		c.Isolate(old)
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		_, err := c.Host(old).Store("acme").Put(ctx, []byte("order"), []byte("never committed"))
		require.Error(t, err)
		c.order(other, "last order")
		require.NoError(t, c.Host(other).DropGroup(t.Context(), "acme"))
		c.Heal()

		c.buckets[old].down.Store(false)
		time.Sleep(30 * time.Second) // The outage outlasts KeepDropped.
		g, log := c.archived()
		require.True(t, strings.Contains(log, "never committed"))
		require.NotEmpty(t, g.Writer, "one replica of three does not prove that nothing is missing")

		c.setDown(false)
		time.Sleep(10 * time.Second)
		c.requireComplete("last order")
		_, log = c.archived()
		require.False(t, strings.Contains(log, "never committed"))
	})
}

func TestCloseReportsADropThatTheArchiveLacks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTenantCluster(t, 1, 1)
		c.setDown(true)
		c.order(0, "last order")
		require.NoError(t, c.Host(0).DropGroup(t.Context(), "acme"))
		time.Sleep(10 * time.Second)
		require.ErrorContains(t, c.Host(0).Close(), "a dropped group")
		c.Crash(0)

		c.setDown(false)
		c.Restart(0)
		time.Sleep(10 * time.Second)
		c.requireComplete("last order")
	})
}

func TestTheLastBackupRecordsTheDropOfAStoreOnAnotherNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTenantCluster(t, 3, 1)
		holder := c.LeaderOf("acme")
		c.setDown(true)
		require.NoError(t, c.Host(holder).DropGroup(t.Context(), "acme"))
		time.Sleep(time.Second)
		c.Crash(holder)
		c.Crash((holder + 1) % c.Size())
		c.setDown(false)
		require.NoError(t, c.Host((holder+2)%c.Size()).Close())
		g, _ := c.archived()
		require.NotZero(t, g.Dropped)
	})
}

func TestATrimmedStoreIsArchivedOnlyAfterItsDrop(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTenantCluster(t, 1, 1)
		h := c.Host(0)
		c.buckets[0].full.Store(true)
		_, err := h.CreateGroup(t.Context(), kv.NewGroup{Name: "busy", KeepBytes: 1, KeepHistory: time.Second})
		require.NoError(t, err)
		store := h.Store("busy")
		for i := 0; store.Group().Ledger().BaseID().Index == 0; i++ {
			require.Less(t, i, 10000, "the log is not trimmed")
			_, err := store.Put(t.Context(), []byte("order"), make([]byte, 8<<10))
			require.NoError(t, err)
			time.Sleep(100 * time.Millisecond)
		}
		end := store.Group().Committed()
		require.NoError(t, h.DropGroup(t.Context(), "busy"))
		c.Crash(0)
		c.buckets[0].full.Store(false)
		c.Restart(0)
		time.Sleep(10 * time.Second)

		catalog, err := archive.New(c.buckets[0], archive.Options{}).Open(t.Context())
		require.NoError(t, err)
		readers, err := catalog.Series[0].Read(t.Context(), archive.Target{Group: "busy"})
		require.NoError(t, err)
		require.True(t, readers[0].HasSnapshot)
		require.GreaterOrEqual(t, readers[0].Last.ID.Index, end)
	})
}

func TestARestoreWaitsForTheLastWritesOfADroppedStore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTenantCluster(t, 3, 3)
		leader := c.LeaderOf("acme")
		behind := (leader + 1) % c.Size()
		c.setDown(true)
		c.Crash(behind)
		c.order(leader, "last order")
		require.NoError(t, c.Host(leader).DropGroup(t.Context(), "acme"))
		c.Restart(behind)
		c.buckets[behind].down.Store(false)
		time.Sleep(10 * time.Second)
		g, log := c.archived()
		require.NotZero(t, g.Dropped)
		require.False(t, strings.Contains(log, "last order"))

		defer time.AfterFunc(2*time.Second, func() { c.setDown(false) }).Stop()
		_, err := c.Host(behind).RestoreGroup(t.Context(), kv.GroupRestore{Name: "acme"})
		require.NoError(t, err)
		item, err := c.Host(behind).DB("acme").Get(t.Context(), []byte("order"))
		require.NoError(t, err)
		require.Equal(t, "last order", string(item.Value))
	})
}

func TestCloseLeavesADroppedStoreOnlyWithNodesThatHaveItsWrites(t *testing.T) {
	for _, restarts := range []bool{false, true} {
		t.Run(fmt.Sprint("restarts=", restarts), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newTenantCluster(t, 3, 3)
				leader := c.LeaderOf("acme")
				current, behind := (leader+1)%c.Size(), (leader+2)%c.Size()
				c.setDown(true)
				c.Crash(behind)
				c.order(leader, "last order")
				require.NoError(t, c.Host(leader).DropGroup(t.Context(), "acme"))
				time.Sleep(time.Second)
				if restarts {
					c.Crash(current)
					c.Restart(current)
				}
				c.Restart(behind)
				time.Sleep(10 * time.Second)

				began := time.Now()
				require.NoError(t, c.Host(leader).Close())
				require.Less(t, time.Since(began), 10*time.Second)
				require.ErrorContains(t, c.Host(current).Close(), "a dropped group or a replaced one")
				c.Crash(current)
			})
		})
	}
}

func TestCloseReliesOnAPeerThatHasArchivedADroppedStore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTenantCluster(t, 3, 3, func(o *kv.HostOptions) { o.Node.KeepDropped = time.Hour })
		c.buckets[0].down.Store(true)
		c.order(0, "last order")
		require.NoError(t, c.Host(0).DropGroup(t.Context(), "acme"))
		time.Sleep(10 * time.Second)
		c.requireComplete("last order")
		require.NoError(t, c.Host(0).Close())
	})
}
