package archiver_test

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/archive"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
)

// startThreeWithLargeStore is startWithLargeStore for three nodes.
func startThreeWithLargeStore(t *testing.T) (*kvtest.Cluster, *sharedBucket) {
	bucket := &sharedBucket{files: new(sync.Map)}
	c := kvtest.NewWith(t, 3, kvtest.Options{Configure: func(_ int, o *kv.HostOptions) {
		o.Archive.Storage = narrowBucket{bucket}
		o.Archive.RestoreIfEmpty = true
	}})
	h := c.Host(0)
	time.Sleep(11 * time.Second)
	bucket.down.Store(true)
	_, err := h.CreateGroup(t.Context(), kv.NewGroup{Name: "large"})
	require.NoError(t, err)
	_, err = h.DB("large").Put(t.Context(), []byte("k"), make([]byte, largeValue))
	require.NoError(t, err)
	return c, bucket
}

func TestALongCopyOutlastsChangesOfTheLeader(t *testing.T) {
	for name, drops := range map[string]bool{"of a running store": false, "of a dropped store": true} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c, bucket := startThreeWithLargeStore(t)
				h := c.Host(0)
				if drops {
					require.NoError(t, h.DropGroup(t.Context(), "large"))
				}
				bucket.down.Store(false)
				for i := range 5 {
					time.Sleep(45 * time.Second)
					c.SetLeader((i + 1) % c.Size())
				}
				require.True(t, hasBackup(t, bucket, "large"))

				_, err := h.CreateGroup(t.Context(), kv.NewGroup{Name: "small"})
				require.NoError(t, err)
				time.Sleep(20 * time.Second)
				require.True(t, hasBackup(t, bucket, "small"))
			})
		})
	}
}

func TestALongCopyDelaysNoBackupOfAStrandedLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, bucket := startThreeWithLargeStore(t)
		bucket.down.Store(false)
		time.Sleep(20 * time.Second)
		_, err := c.Store(0).Put(t.Context(), []byte("order"), []byte("last order"))
		require.NoError(t, err)
		end := c.Store(0).Group().Committed()
		c.Crash(1)
		c.Crash(2)
		time.Sleep(time.Minute)
		catalog, err := archive.New(bucket, archive.Options{}).Open(t.Context())
		require.NoError(t, err)
		readers, err := catalog.Series[0].Read(t.Context(), archive.Target{Group: "kv"})
		require.NoError(t, err)
		require.GreaterOrEqual(t, readers[0].Last.ID.Index, end)
	})
}
