package archives_test

import (
	"context"
	"errors"
	"io/fs"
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
	"github.com/ledgerkv/ledgerkv/kv/model"
)

var (
	errBucketDown  = errors.New("the bucket is down")
	errBucketHangs = errors.New("the bucket hangs")
)

// outageBucket fails reads and writes while it has an outage.
type outageBucket struct {
	archive.Storage
	outage atomic.Pointer[error]
}

func (b *outageBucket) reach(ctx context.Context) error {
	outage := b.outage.Load()
	if outage == nil {
		return nil
	}
	if *outage == errBucketHangs {
		<-ctx.Done()
	}
	return *outage
}

func (b *outageBucket) Put(ctx context.Context, name string, data []byte) error {
	if err := b.reach(ctx); err != nil {
		return err
	}
	return b.Storage.Put(ctx, name, data)
}

func (b *outageBucket) Get(ctx context.Context, name string) ([]byte, error) {
	if err := b.reach(ctx); err != nil {
		return nil, err
	}
	return b.Storage.Get(ctx, name)
}

// inOutage runs a test on a cluster whose archive has all writes, and has just begun to fail.
func inOutage(t *testing.T, nodes, voters int, outage error, test func(*testing.T, *kvtest.Cluster, *outageBucket)) {
	synctest.Test(t, func(t *testing.T) {
		b := &outageBucket{Storage: archive.Dir(t.TempDir())}
		c := kvtest.NewWith(t, nodes, kvtest.Options{Voters: voters, Configure: func(_ int, opts *kv.HostOptions) {
			opts.Archive = kv.ArchiveOptions{Storage: b, RestoreIfEmpty: true}
			opts.Node.TickInterval = 50 * time.Millisecond
		}})
		require.NoError(t, kv.Update(t.Context(), c.Store(0), func(tx *kv.Tx) error {
			tx.Put([]byte("in a session"), nil)
			return nil
		}))
		time.Sleep(25 * time.Second)
		b.outage.Store(&outage)
		defer b.outage.Store(nil)
		test(t, c, b)
	})
}

func closeWithin(t *testing.T, h *kv.Host, limit time.Duration) error {
	t.Helper()
	began := time.Now()
	err := h.Close()
	assert.LessOrEqual(t, time.Since(began), limit)
	return err
}

func TestCloseRetriesTheLastBackup(t *testing.T) {
	t.Parallel()
	inOutage(t, 1, 0, errBucketDown, func(t *testing.T, c *kvtest.Cluster, b *outageBucket) {
		hosttest.Put(t, c.Store(0), "k")
		time.AfterFunc(50*time.Second, func() { b.outage.Store(nil) })
		require.NoError(t, c.Host(0).Close())
		c.Wipe(0)
		c.Restart(0)
		require.NoError(t, c.Host(0).WaitJoined(t.Context()))
		_, err := c.Store(0).Get(t.Context(), []byte("k"))
		require.NoError(t, err)
	})
}

func TestCloseReportsARefusalAtOnce(t *testing.T) {
	t.Parallel()
	inOutage(t, 1, 0, fs.ErrPermission, func(t *testing.T, c *kvtest.Cluster, _ *outageBucket) {
		hosttest.Put(t, c.Store(0), "k")
		require.ErrorIs(t, closeWithin(t, c.Host(0), time.Second), fs.ErrPermission)
	})
}

func TestCloseSucceedsInAnOutageIfAllWritesAreArchived(t *testing.T) {
	t.Parallel()
	for outage, limit := range map[error]time.Duration{errBucketDown: 2 * time.Second, errBucketHangs: 11 * time.Second} {
		inOutage(t, 1, 0, outage, func(t *testing.T, c *kvtest.Cluster, _ *outageBucket) {
			require.NoError(t, closeWithin(t, c.Host(0), limit))
		})
	}
}

func TestCloseFailsOnNodesThatStopTogetherInAnOutage(t *testing.T) {
	t.Parallel()
	for _, voters := range []int{0, 3} {
		inOutage(t, 3, voters, errBucketDown, func(t *testing.T, c *kvtest.Cluster, _ *outageBucket) {
			hosttest.Put(t, c.Store(1), "k")
			var nodes sync.WaitGroup
			for i := range 3 {
				nodes.Go(func() { assert.ErrorIs(t, c.Host(i).Close(), errBucketDown) })
			}
			nodes.Wait()
		})
	}
}

func TestCloseFailsOnlyOnTheLastReplicaOfAGroup(t *testing.T) {
	t.Parallel()
	inOutage(t, 3, 0, errBucketDown, func(t *testing.T, c *kvtest.Cluster, _ *outageBucket) {
		_, err := c.Host(0).CreateGroup(t.Context(), model.NewGroup{Name: "own", Nodes: []string{string(c.ID(0))}})
		require.NoError(t, err)
		hosttest.Put(t, c.Host(0).Store("own"), "k")
		require.ErrorContains(t, c.Host(0).Close(), `group "own"`)
		hosttest.Put(t, c.Store(1), "k")
		require.NoError(t, closeWithin(t, c.Host(1), 3*time.Second))
		require.ErrorContains(t, c.Host(2).Close(), `group "kv"`)
	})
}

func TestCloseLetsARolloutProceedInAnOutage(t *testing.T) {
	t.Parallel()
	for outage, limit := range map[error]time.Duration{errBucketDown: 2 * time.Second, errBucketHangs: 4 * time.Second} {
		for nodes, voters := range map[int]int{2: 0, 3: 0, 4: 3} {
			inOutage(t, nodes, voters, outage, func(t *testing.T, c *kvtest.Cluster, _ *outageBucket) {
				hosttest.Put(t, c.Store(0), "k")
				require.NoError(t, closeWithin(t, c.Host(0), limit))
			})
		}
	}
}

func TestCloseOfANodeWithoutPeersFailsOnlyAfterAWrite(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		opts := emptyWithArchive(t.TempDir(), "")
		b := &outageBucket{Storage: opts.Archive.Storage}
		opts.Archive.Storage = b
		for _, want := range []error{nil, errBucketDown} {
			b.outage.Store(nil)
			h, err := kv.OpenHost(t.Context(), opts)
			require.NoError(t, err)
			hosttest.Put(t, h.Store("kv"), "archived")
			time.Sleep(11 * time.Second)
			b.outage.Store(&errBucketDown)
			if want != nil {
				hosttest.Put(t, h.Store("kv"), "k")
			}
			require.ErrorIs(t, h.Close(), want)
		}
	})
}
