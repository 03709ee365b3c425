package archives_test

import (
	"context"
	"fmt"
	"path"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/harness/hosttest"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/archive"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
)

const shortRunsKeep = 4 * time.Hour

// agingBucket knows when its data files were written, and can delay snapshots.
type agingBucket struct {
	archive.Storage
	written          sync.Map
	delay, snapshots atomic.Int64
}

func (b *agingBucket) Put(ctx context.Context, name string, data []byte) error {
	if path.Ext(name) == ".snapshot" {
		select {
		case <-time.After(time.Duration(b.delay.Load())):
			b.snapshots.Add(1)
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	b.written.Store(name, time.Now())
	return b.Storage.Put(ctx, name, data)
}

func newShortRuns(t *testing.T, nodes int, b *agingBucket) *kvtest.Cluster {
	return archivingCluster(t, nodes, &kv.ArchiveOptions{Storage: b, Keep: shortRunsKeep, RestoreIfEmpty: true},
		func(opts *kv.HostOptions) { opts.Groups = opts.Groups[:1] })
}

// endRun closes all nodes together, and starts them again when a renewal is due.
func endRun(t *testing.T, c *kvtest.Cluster, wipe bool) {
	endRunFor(t, c, wipe, shortRunsKeep/2+time.Minute)
}

func endRunFor(t *testing.T, c *kvtest.Cluster, wipe bool, pause time.Duration) {
	var nodes sync.WaitGroup
	for i := range c.Size() {
		nodes.Go(func() { assert.NoError(t, c.Host(i).Close()) })
	}
	nodes.Wait()
	time.Sleep(pause)
	for i := range c.Size() {
		if wipe {
			c.Wipe(i)
		}
		c.Restart(i)
	}
	require.NoError(t, c.Host(0).WaitJoined(t.Context()))
}

func TestShortRunsRenewAndPruneTheirArchive(t *testing.T) {
	t.Parallel()
	for _, nodes := range []int{1, 3} {
		for _, wipe := range []bool{false, true} {
			t.Run(fmt.Sprint(nodes, wipe), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					const runs = 6
					b := &agingBucket{Storage: archive.Dir(t.TempDir())}
					c := newShortRuns(t, nodes, b)
					for run := range runs {
						hosttest.Put(t, c.Store(0), fmt.Sprint("run/", run))
						if run > 0 {
							endRun(t, c, wipe)
							continue
						}
						time.Sleep(11 * time.Second)
						b.snapshots.Store(0)
						b.delay.Store(int64(70 * time.Second))
						// Two nodes may race for the first backup. The loser's copy is swept only after 48 hours.
						endRunFor(t, c, wipe, 49*time.Hour)
					}
					require.EqualValues(t, runs-1, b.snapshots.Load(), "one node renews in each run")
					found, err := c.Store(0).Range(t.Context(), kv.RangeOptions{Prefix: []byte("run/"), CountOnly: true})
					require.NoError(t, err)
					require.Equal(t, runs, found.Count)
					names, err := b.List(t.Context(), "data")
					require.NoError(t, err)
					for _, name := range names {
						if at, _ := b.written.Load(name); path.Ext(name) == ".snapshot" {
							require.Less(t, time.Since(at.(time.Time)), 2*shortRunsKeep, name)
						}
					}
				})
			})
		}
	}
}

func TestShortRunsStopTheirUpkeepForASuccessor(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := &agingBucket{Storage: archive.Dir(t.TempDir())}
		c := newShortRuns(t, 1, b)
		time.Sleep(11 * time.Second)
		b.delay.Store(int64(4 * time.Minute))
		endRun(t, c, false)
		hosttest.Put(t, c.Store(0), "k")
		closed := make(chan error, 1)
		go func() { closed <- closeWithin(t, c.Host(0), 35*time.Second) }()
		time.Sleep(30 * time.Second)
		require.Empty(t, closed)
		b.delay.Store(0)
		_, err := newShortRuns(t, 1, b).Store(0).Get(t.Context(), []byte("k"))
		require.NoError(t, err)
		require.NoError(t, <-closed)
	})
}

func TestCloseDoesNotRepeatAnUploadThatHangs(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := &agingBucket{Storage: archive.Dir(t.TempDir())}
		c := newShortRuns(t, 1, b)
		hosttest.Put(t, c.Store(0), "k")
		time.Sleep(11 * time.Second)
		b.delay.Store(int64(time.Hour))
		endRun(t, c, false)
		hosttest.Put(t, c.Store(0), "k")
		require.NoError(t, closeWithin(t, c.Host(0), 6*time.Minute))
	})
}
