package archiver_test

import (
	"context"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/base/clock"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/archive"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
)

// narrowBucket takes minutes to store a file that has a large value.
type narrowBucket struct{ *sharedBucket }

const largeValue = 128 << 10

func (b narrowBucket) Put(ctx context.Context, name string, data []byte) error {
	if len(data) >= largeValue {
		if err := clock.Sleep(ctx, 3*time.Minute); err != nil {
			return err
		}
	}
	return b.sharedBucket.Put(ctx, name, data)
}

// startWithLargeStore returns a single node whose store "large" has no backup yet.
func startWithLargeStore(t *testing.T) (*kv.Host, *sharedBucket) {
	bucket := &sharedBucket{files: new(sync.Map)}
	h := kvtest.NewWith(t, 1, kvtest.Options{Configure: func(_ int, o *kv.HostOptions) {
		o.Archive.Storage = narrowBucket{bucket}
	}}).Host(0)
	time.Sleep(11 * time.Second)
	bucket.down.Store(true)
	_, err := h.CreateGroup(t.Context(), kv.NewGroup{Name: "large"})
	require.NoError(t, err)
	_, err = h.DB("large").Put(t.Context(), []byte("k"), make([]byte, largeValue))
	require.NoError(t, err)
	return h, bucket
}

func hasBackup(t *testing.T, bucket *sharedBucket, name string) bool {
	c, err := archive.New(bucket, archive.Options{}).Open(t.Context())
	require.NoError(t, err)
	return slices.ContainsFunc(c.Series[0].Groups, func(g archive.GroupRanges) bool { return g.Name == name })
}

func TestALongCopyDelaysNoFirstBackup(t *testing.T) {
	for name, drops := range map[string]bool{"of a running store": false, "of a dropped store": true} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				h, bucket := startWithLargeStore(t)
				if drops {
					require.NoError(t, h.DropGroup(t.Context(), "large"))
				}
				bucket.down.Store(false)
				time.Sleep(20 * time.Second)
				_, err := h.CreateGroup(t.Context(), kv.NewGroup{Name: "small"})
				require.NoError(t, err)
				time.Sleep(20 * time.Second)
				require.False(t, hasBackup(t, bucket, "large"))
				require.True(t, hasBackup(t, bucket, "small"))
				time.Sleep(3 * time.Minute)
				require.True(t, hasBackup(t, bucket, "large"))
			})
		})
	}
}

func TestAStoreWithoutAQuorumDelaysNoFirstBackup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		files := new(sync.Map)
		buckets := []*sharedBucket{{files: files}, {files: files}, {files: files}}
		c := kvtest.NewWith(t, 3, kvtest.Options{Configure: func(i int, o *kv.HostOptions) {
			o.Archive.Storage = buckets[i]
		}})
		for _, b := range buckets {
			b.full.Store(true)
		}
		time.Sleep(time.Second)
		files.Clear()
		c.SetLeader(0)
		_, err := c.Host(0).CreateGroup(t.Context(), kv.NewGroup{Name: "stuck", Nodes: []string{"n1", "n3"}, Replicas: 2})
		require.NoError(t, err)
		c.Crash(2)
		time.Sleep(10 * time.Second)
		buckets[0].full.Store(false) // No other node can step in.
		time.Sleep(time.Minute)
		require.True(t, hasBackup(t, buckets[0], "kv"))
	})
}

func TestALongCopyDelaysNoStoreThatReusesAName(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h, bucket := startWithLargeStore(t)
		bucket.down.Store(false)
		for range 2 {
			time.Sleep(20 * time.Second)
			info, err := h.CreateGroup(t.Context(), kv.NewGroup{Name: "small"})
			require.NoError(t, err)
			time.Sleep(20 * time.Second)
			c, err := archive.New(bucket, archive.Options{}).Open(t.Context())
			require.NoError(t, err)
			isNew := func(g archive.GroupRanges) bool { return uint64(g.ID) == info.ID }
			require.True(t, slices.ContainsFunc(c.Series[0].Groups, isNew))
			require.NoError(t, h.DropGroup(t.Context(), "small"))
		}
		require.False(t, hasBackup(t, bucket, "large"))
		time.Sleep(3 * time.Minute)
		_, err := archive.New(bucket, archive.Options{}).Verify(t.Context())
		require.NoError(t, err)
	})
}

func TestALongCopyDelaysNoRestoreOfADroppedStore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h, bucket := startWithLargeStore(t)
		bucket.down.Store(false)
		_, err := h.CreateGroup(t.Context(), kv.NewGroup{Name: "small"})
		require.NoError(t, err)
		time.Sleep(30 * time.Second)
		require.NoError(t, h.DropGroup(t.Context(), "small"))
		_, err = h.RestoreGroup(t.Context(), kv.GroupRestore{Name: "small"})
		require.NoError(t, err)
		require.False(t, hasBackup(t, bucket, "large"))
	})
}
