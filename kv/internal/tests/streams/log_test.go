package streams_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// smallSegments makes segments of 64 KiB in the log.
func smallSegments(_ int, opts *kv.HostOptions) { opts.Groups[1].SegmentSize = 1 << 16 }

// fillSegments appends about five segments, and returns the last index.
func fillSegments(t *testing.T, log *kv.Log) (last kv.Index) {
	for range 30 {
		at, err := log.Append(t.Context(), make([]byte, 10<<10))
		require.NoError(t, err)
		last = at.Index
	}
	return last
}

func requireFirst(t *testing.T, log *kv.Log, first kv.Index) {
	t.Helper()
	_, err := log.Get(t.Context(), first)
	require.NoError(t, err)
	_, err = log.Get(t.Context(), first-1)
	var compacted *kv.CompactedError
	require.ErrorAs(t, err, &compacted)
	require.Equal(t, first, compacted.FirstIndex)
}

func TestATrimFreesSegmentsAndHoldsOnEveryReplica(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := kvtest.NewWith(t, 3, kvtest.Options{Configure: smallSegments})
		c.Crash(2)
		first := fillSegments(t, c.Log(0)) - 1
		require.NoError(t, c.Log(1).Trim(t.Context(), first))
		requireFirst(t, c.Log(1), first)

		c.Restart(2) // it needs entries that are gone
		c.Add()
		c.Crash(0)
		c.Restart(0)
		c.Restart(1)
		time.Sleep(3 * time.Second)
		for i := range c.Size() {
			requireFirst(t, c.Log(i), first)
			group := c.Host(i).Group("log")
			require.GreaterOrEqual(t, uint64(group.Ledger().Base().Position), uint64(3<<16), "node %d", i)
			status, err := group.Status(t.Context())
			require.NoError(t, err)
			require.Equal(t, first, status.First)
		}
	})
}

func TestRetentionHidesNoEntryThatItKeeps(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := kvtest.NewWith(t, 1, kvtest.Options{Configure: func(i int, opts *kv.HostOptions) {
			smallSegments(i, opts)
			opts.Groups[1].KeepBytes = 1
		}})
		fillSegments(t, c.Log(0))
		time.Sleep(5 * time.Second)
		base := c.Host(0).Group("log").Ledger().Base().ID.Index
		require.NotZero(t, base)
		requireFirst(t, c.Log(0), base+1)
	})
}

func TestATrimMakesRoomOnFullDisks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		type boundedDisk interface{ SetCapacity(bytes uint64) }
		var disks [3]boundedDisk
		c := kvtest.NewWith(t, 3, kvtest.Options{Configure: func(i int, opts *kv.HostOptions) {
			smallSegments(i, opts)
			disks[i] = opts.Node.FS.(boundedDisk)
		}})
		for _, disk := range disks {
			disk.SetCapacity(2 << 20)
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		var last kv.Index
		for {
			at, err := c.Log(0).Append(ctx, make([]byte, 10<<10))
			if err != nil {
				require.ErrorIs(t, err, kv.ErrDiskFull)
				break
			}
			last = at.Index
		}
		time.Sleep(5 * time.Second)
		require.ErrorIs(t, c.Log(1).Trim(ctx, 3), kv.ErrDiskFull, "it would free nothing")
		require.NoError(t, c.Log(1).Trim(ctx, last))
		time.Sleep(5 * time.Second)
		fillSegments(t, c.Log(1))
	})
}

func TestALogWaitsForAMajority(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := kvtest.New(t, 3)
		at, err := c.Log(1).Append(t.Context(), []byte("entry"))
		require.NoError(t, err)
		c.Isolate(1)
		time.Sleep(5 * time.Second)
		_, err = c.Log(1).Get(t.Context(), at.Index)
		require.NoError(t, err, "an entry that the replica has needs no leader")

		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		_, err = c.Log(1).Get(ctx, at.Index+1)
		require.ErrorIs(t, err, context.DeadlineExceeded, "it can't know that there is no such entry")

		time.AfterFunc(time.Second, c.Heal)
		require.NoError(t, c.Log(1).Trim(t.Context(), at.Index+1))
	})
}

func TestAFollowerFromTheOldestEntrySkipsNoLaterTrim(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := kvtest.New(t, 1)
		for _, log := range []model.Log{c.Log(0), c.Client().Log("log")} {
			var last kv.Appended
			var err error
			for range 40 { // more than a follower reads ahead
				last, err = log.Append(t.Context(), make([]byte, 130<<10))
				require.NoError(t, err)
			}
			var record kv.Record
			for record, err = range log.Records(t.Context(), kv.FollowOptions{}) {
				require.Less(t, record.Index, last.Index)
				require.NoError(t, c.Log(0).Trim(t.Context(), last.Index))
			}
			require.ErrorIs(t, err, kv.ErrCompacted)
		}
	})
}

func TestARestartedReplicaNeedsALeaderOnlyForWhatItHadTrimmed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := kvtest.New(t, 3)
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		first := fillSegments(t, c.Log(2))
		time.Sleep(100 * time.Millisecond)
		c.Cut(2, 0) // The leader never learns that it has the trim.
		c.Cut(2, 1)
		require.NoError(t, c.Log(0).Trim(ctx, first))
		fillSegments(t, c.Log(0))
		time.Sleep(100 * time.Millisecond)
		requireFirst(t, c.Log(2), first)
		c.Crash(2)
		c.Restart(2)
		time.Sleep(time.Second)
		c.Isolate(2)
		require.Equal(t, first, c.Host(2).Group("log").Committed())

		requireStart := func(from kv.Index) {
			for record, err := range c.Log(2).Records(ctx, kv.FollowOptions{From: from}) {
				require.NoError(t, err)
				require.Equal(t, first, record.Index)
				break
			}
		}
		_, err := c.Log(2).Get(ctx, first)
		require.NoError(t, err)
		requireStart(first)

		time.AfterFunc(time.Second, c.Heal)
		got := make(chan error, 1)
		go func() {
			_, err := c.Log(2).Get(ctx, first-1)
			got <- err
		}()
		requireStart(0)
		require.ErrorIs(t, <-got, kv.ErrCompacted)
	})
}
