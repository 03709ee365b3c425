package archiver_test

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/base/clock"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/archive"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
)

// upkeptBucket has faults that concern only the data files.
type upkeptBucket struct {
	sharedBucket
	// listingTime is a time.Duration. refusals is the number of uploads that are yet to be throttled.
	listingTime, refusals atomic.Int64
	deniesListing         atomic.Bool
}

func (b *upkeptBucket) List(ctx context.Context, dir string) ([]string, error) {
	if strings.HasPrefix(dir, "data") {
		if b.deniesListing.Load() {
			return nil, fs.ErrPermission
		}
		if err := clock.Sleep(ctx, time.Duration(b.listingTime.Load())); err != nil {
			return nil, err
		}
	}
	return b.sharedBucket.List(ctx, dir)
}

func (b *upkeptBucket) Put(ctx context.Context, name string, data []byte) error {
	if strings.HasPrefix(name, "data") && b.refusals.Add(-1) >= 0 {
		return errors.New("slow down")
	}
	return b.sharedBucket.Put(ctx, name, data)
}

func newUpkeptNode(t *testing.T) (*kvtest.Cluster, *upkeptBucket) {
	b := &upkeptBucket{sharedBucket: sharedBucket{files: new(sync.Map)}}
	c := kvtest.NewWith(t, 1, kvtest.Options{Configure: func(_ int, o *kv.HostOptions) {
		o.Archive.Storage = b
		o.Node.ElectionTimeout = 3 * time.Second // Slow timers make the waiting cheap.
		o.Node.HeartbeatInterval = time.Second
		o.Node.TickInterval = time.Second / 2
	}})
	b.requirePromptBackup(t, c)
	return c, b
}

// requirePromptBackup checks that a write is in the archive after one interval.
func (b *upkeptBucket) requirePromptBackup(t *testing.T, c *kvtest.Cluster) {
	t.Helper()
	revision, err := c.Store(0).Put(t.Context(), []byte("k"), []byte("v"))
	require.NoError(t, err)
	time.Sleep(6 * time.Second)
	catalog, err := archive.New(b, archive.Options{}).Open(t.Context())
	require.NoError(t, err)
	ranges := catalog.Series[0].Groups[0].Ranges
	require.GreaterOrEqual(t, ranges[len(ranges)-1].LastRevision, int64(revision))
}

func warningOf(t *testing.T, c *kvtest.Cluster) string {
	nodes, err := c.Client().Status(t.Context())
	require.NoError(t, err)
	return fmt.Sprint(nodes[0].Report.Warning)
}

func TestASlowSearchFindsALostFileAndHoldsUpNoBackup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, b := newUpkeptNode(t)
		b.listingTime.Store(int64(6 * time.Minute))
		for name := range b.files.Range {
			if path.Ext(name.(string)) == ".index" {
				b.files.Delete(name)
			}
		}
		for began := time.Now(); time.Since(began) < 13*time.Minute; {
			b.requirePromptBackup(t, c)
		}
		b.listingTime.Store(0)
		_, err := archive.New(b, archive.Options{}).Check(t.Context())
		require.NoError(t, err)
	})
}

func TestASearchThatFailsIsReportedAndHoldsUpNoBackup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, b := newUpkeptNode(t)
		b.deniesListing.Store(true)
		for range 14 {
			b.requirePromptBackup(t, c)
		}
		require.Contains(t, warningOf(t, c), "looking for lost files")
		b.deniesListing.Store(false)
		time.Sleep(15 * time.Second)
		require.Empty(t, warningOf(t, c))
	})
}

func TestTheLastBackupDoesNotWaitForASlowSearch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, b := newUpkeptNode(t)
		time.Sleep(time.Hour) // A shorter run ends with the overdue upkeep.
		b.listingTime.Store(int64(time.Hour))
		_, err := c.Store(0).Put(t.Context(), []byte("k"), []byte("v"))
		require.NoError(t, err)
		require.NoError(t, c.Host(0).Close())
	})
}

func TestAThrottledUploadFailsNoBackup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, b := newUpkeptNode(t)
		b.refusals.Store(3)
		b.requirePromptBackup(t, c)
		require.True(t, c.Host(0).Options().Archive.Storage == archive.Storage(b))
	})
}
