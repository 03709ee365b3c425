package space_test

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/cluster/datadir"
	"github.com/ledgerkv/ledgerkv/internal/harness/hosttest"
	"github.com/ledgerkv/ledgerkv/internal/node/bridge"
	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
	"github.com/ledgerkv/ledgerkv/vfs"
)

// readHookFS shows what is read from snapshots to a function, which may block or change it.
type readHookFS struct {
	vfs.FS
	hook func([]byte)
}

type readHookFile struct {
	vfs.File
	hook func([]byte)
}

func (d readHookFS) Open(name string) (vfs.File, error) {
	f, err := d.FS.Open(name)
	if err != nil || !strings.Contains(name, datadir.Snapshots("")) {
		return f, err
	}
	return readHookFile{f, d.hook}, nil
}

func (f readHookFile) ReadAt(b []byte, offset int64) (int, error) {
	n, err := f.File.ReadAt(b, offset)
	f.hook(b[:n])
	return n, err
}

// crowdedFollower is a cluster whose node 2 has freed its keys, and is paused while it loads a snapshot.
type crowdedFollower struct {
	*kvtest.Cluster
	// resume continues the load. A value of true damages the next chunk.
	resume chan bool
}

const (
	crowdedKeys  = 60 // over half of what fits
	crowdedLease = 7
)

func newCrowdedFollower(t *testing.T, withStream bool) crowdedFollower {
	c := crowdedFollower{resume: make(chan bool)}
	var old atomic.Pointer[kvmachine.Machine]
	pauseOnceFreed := func(chunk []byte) {
		m := old.Load()
		if m == nil || len(chunk) < len(memoryValue) {
			return
		}
		if _, err := m.Get(memoryKey(0), kv.Latest); err == nil {
			return
		}
		old.Store(nil)
		if <-c.resume {
			chunk[len(chunk)/2]++
		}
	}
	c.Cluster = kvtest.NewWith(t, 3, kvtest.Options{Seed: 1, Configure: func(i int, opts *kv.HostOptions) {
		opts.MemoryLimit = smallMemory
		opts.Groups[0].ImageEveryBytes = 1 << 20
		opts.Groups[0].KeepBytes = 1 << 20
		if i == 2 {
			opts.Node.FS = readHookFS{opts.Node.FS, pauseOnceFreed}
		}
	}})
	t.Cleanup(func() { close(c.resume) })
	ctx, leader, follower := t.Context(), c.Store(0), c.Store(2)
	put := func(i int) {
		_, err := leader.Put(ctx, memoryKey(i), memoryValue)
		require.NoError(t, err)
	}
	for i := range crowdedKeys {
		put(i)
	}
	require.NoError(t, leader.GrantID(ctx, crowdedLease, time.Hour))
	_, err := follower.Get(ctx, memoryKey(0))
	require.NoError(t, err)
	c.Isolate(2)
	put(crowdedKeys)
	for i := 0; leader.Group().First() <= follower.Group().Applied()+2; i++ {
		require.Less(t, i, 500, "the log is not trimmed")
		put(0)
		time.Sleep(100 * time.Millisecond)
	}
	if withStream { // The follower fetches the log from this message on, before it loads the snapshot.
		_, err = leader.Stream("events").Append(ctx, nil)
		require.NoError(t, err)
		export, err := bridge.Group(leader.Group()).Export(ctx)
		require.NoError(t, err)
		reader, err := export.NewSnapshot(ctx)
		require.NoError(t, err)
		require.NoError(t, reader.Close())
		export.Close()
	}
	old.Store(kvmachine.Of(bridge.Group(follower.Group())))
	c.Heal()
	require.Eventually(t, func() bool { return old.Load() == nil }, time.Minute, 10*time.Millisecond,
		"the old keys are freed before the snapshot is loaded")
	return c
}

func (c crowdedFollower) requireCatchesUp(t *testing.T) {
	require.Eventually(t, func() bool {
		all, err := c.Store(2).Range(t.Context(), kv.RangeOptions{CountOnly: true})
		return err == nil && all.Count == crowdedKeys+1
	}, time.Minute, 100*time.Millisecond)
	_, err := c.Store(2).Put(t.Context(), memoryKey(crowdedKeys+1), memoryValue)
	require.NoError(t, err, "the old keys no longer count")
}

func TestCallsWaitWhileASnapshotTakesTheMemoryOfTheOldState(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCrowdedFollower(t, false)
		ctx, db := t.Context(), c.Store(2)
		reads, watch := make(chan error, 2), make(chan error, 1)
		for _, level := range []kv.ReadLevel{kv.Local, kv.Linearizable} {
			go func() {
				_, err := db.GetWith(ctx, memoryKey(1), kv.GetOptions{Level: level})
				reads <- err
			}()
		}
		go func() {
			for _, err := range db.Watch(ctx, kv.WatchOptions{Revision: crowdedKeys}) {
				watch <- err
				return
			}
		}()
		brief, cancel := context.WithTimeout(ctx, 100*time.Millisecond)
		defer cancel()
		_, err := db.GetWith(brief, memoryKey(1), kv.GetOptions{Level: kv.Local})
		require.ErrorIs(t, err, context.DeadlineExceeded)
		require.Empty(t, reads)
		require.Empty(t, watch)
		require.Empty(t, kvmachine.Of(bridge.Group(db.Group())).Leases(), "the old leases are freed too")
		ttl := make(chan time.Duration, 1)
		go func() { ttl <- hosttest.LeaseTTL(db.Group(), crowdedLease) }()
		synctest.Wait()

		c.resume <- false
		require.Equal(t, time.Hour, <-ttl, "a freed lease has not ended")
		require.NoError(t, <-reads)
		require.NoError(t, <-reads)
		synctest.Wait()
		require.Len(t, watch, 1)
		require.ErrorIs(t, <-watch, kv.ErrCompacted, "as after any snapshot that lacks the revision")
		c.requireCatchesUp(t)
	})
}

func TestAReplicaRecoversFromADamagedSnapshotThatTookItsMemory(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCrowdedFollower(t, false)
		c.Isolate(2)
		c.resume <- true
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		_, err := c.Store(2).GetWith(ctx, memoryKey(1), kv.GetOptions{Level: kv.Local})
		if err != nil {
			require.ErrorIs(t, err, kv.ErrStateLost)
		}
		require.Eventually(t, func() bool {
			all, err := c.Store(2).Range(t.Context(), kv.RangeOptions{CountOnly: true, Level: kv.Local})
			return err == nil && all.Count == crowdedKeys
		}, time.Minute, 100*time.Millisecond, "it rebuilds the old state from its own files")
		c.Heal()
		c.requireCatchesUp(t)
	})
}

func TestASnapshotWithStreamsTakesTheMemoryOfTheOldState(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCrowdedFollower(t, true)
		require.ErrorIs(t, c.Store(2).Group().Serving(), kv.ErrBehind)
		c.resume <- false
		c.requireCatchesUp(t)
	})
}
