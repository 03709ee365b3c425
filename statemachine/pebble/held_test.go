package pebble

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/statemachine"
)

// openHeld opens a store with memtables of 256 KiB, and one of its engines.
func openHeld(t *testing.T, fs vfs.FS) *Engine {
	s, err := Open("store", Options{FS: fs, CacheBytes: 1 << 20, MemTableBytes: 256 << 10})
	require.NoError(t, err)
	t.Cleanup(func() { _ = s.Close() })
	e, err := s.Engine(1, 1)
	require.NoError(t, err)
	return e
}

// overwrite commits puts to a few keys in turn. A value begins with its revision.
func overwrite(t *testing.T, e *Engine, puts, keys, valueBytes int) {
	b := e.Begin()
	for range puts {
		rev := b.Advance()
		_, err := b.Put(numberedKey(int(rev)%keys), fmt.Appendf(nil, "%-*d", valueBytes, rev), 1)
		require.NoError(t, err)
	}
	require.NoError(t, b.Commit(e.Applied()+1))
}

func TestNoReadPassesCommitsToPebble(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		e := openHeld(t, vfs.NewMem())
		const puts, keys = 3 * pageSlots, 10
		overwrite(t, e, puts, keys, 100)
		for _, rev := range []statemachine.Revision{keys, pageSlots, pageSlots + 7, puts} {
			v, err := e.view(rev)
			require.NoError(t, err)
			item, _, err := v.Get(numberedKey(int(rev) % keys))
			require.NoError(t, err)
			require.Equal(t, fmt.Sprint(rev), strings.TrimSpace(string(item.Value)))
			var items, events, leased int
			require.NoError(t, v.Range(statemachine.RangeOptions{}, func(statemachine.Item) bool {
				items++
				return true
			}))
			require.NoError(t, v.Events(1, func(statemachine.Event) bool { events++; return true }))
			require.NoError(t, v.LeaseKeys(1, nil, func([]byte) bool { leased++; return true }))
			count, _, err := v.CountPart(nil, nil)
			require.NoError(t, err)
			require.Equal(t, []int{keys, int(rev), keys, keys}, []int{items, events, leased, count})
			require.NoError(t, v.Close())
		}
		snapshot, err := e.Image()
		require.NoError(t, err)
		require.NoError(t, snapshot.Close())
		synctest.Wait()
		require.Zero(t, e.store.generation.Load())
	})
}

func TestOverwrittenKeysCostPebbleLittle(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		e := openHeld(t, vfs.NewMem())
		const commits, puts, valueBytes, history = 200, 500, 100, 2000
		for range commits {
			overwrite(t, e, puts, 1000, valueBytes)
			compactTo(t, e, e.Revision()-min(history, e.Revision()))
			time.Sleep(time.Second / 4) // The sweeper's timer runs between two folds.
		}
		require.NotZero(t, e.store.generation.Load())
		require.Less(t, e.store.health.written.Load(), int64(commits*puts*valueBytes/6))
	})
}

// Each workload reaches another of the limits first.
func TestACrashLosesABoundedAmount(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ puts, keys, valueBytes, commits, mostLost int }{
		"versions":         {puts: 1000, keys: 1, valueBytes: 1, commits: 100, mostLost: 40},
		"keys":             {puts: 1000, keys: 1 << 20, valueBytes: 1, commits: 50, mostLost: 15},
		"large values":     {puts: 1, keys: 1, valueBytes: 256 << 10, commits: 60, mostLost: 25},
		"expired versions": {puts: 1000, keys: 1, valueBytes: 1, commits: 100, mostLost: 10},
		"expired values":   {puts: 1, keys: 1, valueBytes: 20 << 10, commits: 300, mostLost: 40},
		"log entries":      {commits: 100_000, mostLost: 30_000},
	} {
		synctest.Test(t, func(t *testing.T) {
			e := openHeld(t, vfs.NewMem())
			for range c.commits {
				overwrite(t, e, c.puts, c.keys, c.valueBytes)
				if strings.HasPrefix(name, "expired") {
					compactTo(t, e, e.Revision())
				}
				synctest.Wait()
			}
			require.LessOrEqual(t, int(e.Applied()-e.Durable()), c.mostLost, name)
		})
	}
}

func TestAnIdleStoreWritesWhatItHoldsOnce(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var writes atomic.Int64
		e := openHeld(t, errorfs.Wrap(vfs.NewMem(), errorfs.InjectorFunc(func(op errorfs.Op) error {
			if op.Kind.ReadOrWrite() == errorfs.OpIsWrite {
				writes.Add(1)
			}
			return nil
		})))
		for range 2 {
			before := e.Durable()
			for range 60 {
				overwrite(t, e, 10, 10, 100)
				time.Sleep(time.Second)
			}
			require.Equal(t, before, e.Durable(), "a busy store is not flushed")
			time.Sleep((idleChecks + 1) * settleInterval)
			require.Equal(t, e.Applied(), e.Durable())
			require.Zero(t, e.store.health.load.pageBytes.Load())

			flushed := writes.Load()
			for range 100 { // as the renewals of a lease
				b := e.Begin()
				require.NoError(t, b.(*batch).SetAttribute([]byte("lease"), []byte("renewed")))
				require.NoError(t, b.Commit(e.Applied()+1))
				time.Sleep(time.Minute)
			}
			require.Equal(t, flushed, writes.Load())
		}
	})
}

func TestExpiredDeletesReachPebbleInABusyStore(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		e := openHeld(t, vfs.NewMem())
		changeKeys(t, e, 100, 200, true)
		require.NoError(t, e.Flush())
		changeKeys(t, e, 100, 200, false)
		deleted := e.Revision()
		overwrite(t, e, 1000, 1, 1000)
		compactTo(t, e, deleted)
		for range (sweepPause + settleInterval) / time.Second {
			overwrite(t, e, 1, 1, 1)
			time.Sleep(time.Second)
		}
		swept, _ := e.floor()
		require.Equal(t, deleted, swept.revision)
	})
}

// The sweep of the old versions takes several folds, and the first one also takes the delete.
func TestADeleteIsKeptUntilPebblesHistoryIsSwept(t *testing.T) {
	t.Parallel()
	e := tinyCacheEngine(t, 1<<20)
	fill(t, e, 5000, 3)
	for range 2 {
		changeKeys(t, e, 0, 1, true)
	}
	foldAll(t, e)
	changeKeys(t, e, 0, 1, false)
	compactTo(t, e, e.Revision())
	foldAll(t, e)
	swept, floor := e.floor()
	require.Less(t, swept.revision, floor)
	key, _ := firstKey(t, e, false)
	require.NotEqual(t, string(numberedKey(0)), key)
}

func TestASnapshotDoesNotPassLaterVersions(t *testing.T) {
	t.Parallel()
	e := openHeld(t, vfs.NewMem())
	overwrite(t, e, 10, 10, 1)
	c := &cursor{from: bytes.Clone(e.lower)}
	require.NoError(t, e.attach(&c.reader, c.releaseAll))
	overwrite(t, e, 1000, 10, 1)
	foldAll(t, e)
	versions := 0
	for _, err := c.Next(); err != io.EOF; _, err = c.Next() {
		require.NoError(t, err)
		versions++
	}
	require.Equal(t, 10, versions)
}

func TestAFoldStoresTheCompactionThatItReliesOn(t *testing.T) {
	t.Parallel()
	e := (&orders{store: openOrders(t)}).engine(t)
	overwrite(t, e, markVersions, 1, 1)
	overwrite(t, e, markVersions, 1, 1)
	compactTo(t, e, 100)
	sweepAll(t, e)
	iter, err := e.store.db.NewIter(nil)
	require.NoError(t, err)
	stored, _, err := e.ns.readState(iter)
	require.NoError(t, errors.Join(err, iter.Close()))
	require.Equal(t, state{applied: 1, revision: markVersions, compacted: 100}, stored)
}

func TestACheckpointLagsByOneCallAtMost(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		fs := vfs.NewMem()
		e := openHeld(t, fs)
		checkpoints := 0
		checkpoint := func() statemachine.Index {
			checkpoints++
			dir := fmt.Sprint("checkpoint", checkpoints)
			require.NoError(t, fs.MkdirAll(dir, 0o700))
			applied, _, err := e.Checkpoint(dir)
			require.NoError(t, err)
			return applied
		}
		write := func(commits int) {
			for range commits {
				overwrite(t, e, 300, 10, 1000)
			}
		}
		write(3)
		require.EqualValues(t, 1, checkpoint(), "a checkpoint that gains nothing would be useless")
		write(3)
		require.EqualValues(t, 3, checkpoint())
		require.EqualValues(t, 3, e.Durable())
		require.EqualValues(t, 6, checkpoint())
		write(3)
		require.EqualValues(t, 7, checkpoint())
	})
}

func TestAFailedWriteOfASpillFileLosesNothing(t *testing.T) {
	t.Parallel()
	for _, kind := range []errorfs.OpKind{errorfs.OpCreate, errorfs.OpFileWriteAt, errorfs.OpRemove} {
		var failures atomic.Int64
		fs := vfs.NewMem()
		e := openHeld(t, errorfs.Wrap(fs, errorfs.InjectorFunc(func(op errorfs.Op) error {
			if op.Kind == kind && strings.Contains(op.Path, spillPrefix) && failures.Add(1)%3 == 1 {
				return syscall.ENOSPC
			}
			return nil
		})))
		for range 30 {
			overwrite(t, e, 100, 10, 1000)
		}
		v := mustView(t, e, statemachine.Latest)
		events := 0
		require.NoError(t, v.Events(1, func(ev statemachine.Event) bool {
			events++
			return strings.HasPrefix(string(ev.Item.Value), fmt.Sprint(events, " "))
		}))
		require.Equal(t, 3000, events)
		require.NotZero(t, failures.Load())
		require.NoError(t, e.store.Close())
		require.NoError(t, openHeld(t, fs).store.Close())
		names, err := fs.List("store")
		require.NoError(t, err)
		require.NotContains(t, strings.Join(names, " "), spillPrefix)
	}
}

// scarceDisk reports little free space.
type scarceDisk struct{ vfs.FS }

func (scarceDisk) GetDiskUsage(string) (vfs.DiskUsage, error) {
	return vfs.DiskUsage{AvailBytes: plentyBytes - 1, TotalBytes: 2 * plentyBytes, UsedBytes: plentyBytes}, nil
}

func TestAScarceDiskGetsNoSpillFiles(t *testing.T) {
	t.Parallel()
	e := openHeld(t, scarceDisk{vfs.NewMem()})
	for range 30 {
		overwrite(t, e, 100, 10, 1000)
		require.Less(t, e.store.health.load.pageBytes.Load(), e.store.health.load.limits.pageBytes+200_000)
	}
	require.NoError(t, e.store.Close())
	require.Zero(t, e.store.spill.created)
}

func TestADamagedSpillFileStopsTheStore(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		e := openHeld(t, vfs.NewMem())
		overwrite(t, e, 1000, 10, 1000)
		page := e.held.log.pages[len(e.held.log.pages)/2]
		_, err := page.file.WriteAt([]byte("x"), page.offset+500)
		require.NoError(t, err)
		require.ErrorIs(t, e.Flush(), statemachine.ErrDamaged)
		require.Zero(t, e.store.generation.Load(), "the damage has not reached Pebble")
	})
}

func TestTheWritesOfAFailedBatchAreNeverCommitted(t *testing.T) {
	t.Parallel()
	e := openHeld(t, vfs.NewMem())
	overwrite(t, e, 1, 1, 1)
	b := e.Begin()
	b.Advance()
	_, err := b.Put([]byte("lost"), nil, 0)
	require.NoError(t, err)
	require.Error(t, b.Commit(0))
	require.Error(t, e.Begin().Commit(2))
	require.NoError(t, e.Close())

	e, err = e.store.Engine(1, 1)
	require.NoError(t, err)
	require.EqualValues(t, 1, e.Applied())
	require.Equal(t, 1, rows(t, e, tableVersions))
}

func TestWhatADroppedEngineHoldsIsNeverWritten(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		e := openHeld(t, vfs.NewMem())
		overwrite(t, e, 1000, 10, 1000)
		require.NoError(t, e.Close())
		epochs, err := e.store.Epochs(1)
		require.NoError(t, err)
		require.Equal(t, []uint64{1}, epochs)
		require.NoError(t, e.store.Drop(1, 1))
		time.Sleep(time.Hour)
		require.Zero(t, e.store.generation.Load())
		require.Zero(t, e.store.health.load.fileBytes.Load())
	})
}
