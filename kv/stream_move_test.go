package kv_test

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/base/disk"
	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/archive"
)

// fillLog adds 4 KB to a store's log, and nothing to its state.
func fillLog(t *testing.T, s *kv.Store) {
	_, err := s.Txn(t.Context(), kv.If().Else(kv.Put(b("key"), messageBody(-1))))
	require.NoError(t, err)
	time.Sleep(20 * time.Millisecond)
}

func readAll(t *testing.T, s *kv.Store, name string) []kv.Message {
	page, err := s.Stream(name).Read(t.Context(), kv.StreamReadOptions{SkipRemoved: true})
	require.NoError(t, err)
	return page.Messages
}

func timesMoved(t *testing.T, s *kv.Store, name string) uint64 {
	view, err := kvmachine.Stream(kvmachine.Of(s.Group()), name)
	require.NoError(t, err)
	return view.Moves
}

func TestTheLogStaysWithinThreeTimesTheMessages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newStreamCluster(t, kv.BTree)
		require.Zero(t, timesMoved(t, c.Store(0), "s"), "a dense stream is written once")
		want := readAll(t, c.Store(0), "s")
		const withoutStreams = 4 << 16
		for range 400 {
			fillLog(t, c.Store(0))
			log := c.Store(1).Group().Ledger()
			require.Less(t, int(log.End()-log.Base().Position), 3*streamMessages*want[0].Size()+withoutStreams)
		}
		time.Sleep(5 * time.Second)
		moves := timesMoved(t, c.Store(0), "s")
		require.LessOrEqual(t, int(moves)*streamMessages, 400*4/3, "moves add at most 4/3 of the other writes")
		c.Crash(1)
		c.Restart(1)
		for _, i := range []int{0, 1, c.Add()} {
			require.Equal(t, want, readAll(t, c.Store(i), "s"))
		}
		require.Equal(t, moves, timesMoved(t, c.Store(0), "s"), "an idle store moves nothing")
	})
}

// withShortLog returns the options of a node that trims its log soon.
func withShortLog(d *disk.Disk) kv.HostOptions {
	opts := inMemory(d)
	g := &opts.Groups[0]
	g.SegmentSize = 1 << 16
	g.ImageEveryEntries = 20
	g.KeepBytes = 1
	return opts
}

func TestAnUpgradeFreesTheLogOfAnIdleStore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := disk.New(1)
		old := withShortLog(d)
		old.Node.Format = kvmachine.FormatMoves - 1
		h := openArchivedHost(t, old)
		var appends []kv.Op
		for i := range 500 {
			appends = append(appends, kv.Append(fmt.Sprint(i), b("m")))
		}
		_, err := h.Store("kv").Txn(t.Context(), kv.If().Then(appends...))
		require.NoError(t, err)
		for range 150 {
			fillLog(t, h.Store("kv"))
		}
		want := readAll(t, h.Store("kv"), "499")
		require.EqualValues(t, 1, h.Group("kv").First())
		require.NoError(t, h.Close())

		h = openArchivedHost(t, withShortLog(d))
		time.Sleep(time.Minute)
		require.Greater(t, h.Group("kv").First(), kv.Index(100))
		require.Equal(t, want, readAll(t, h.Store("kv"), "499"))
	})
}

func TestAMoveCatchesUpWithIndexEntries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := openArchivedHost(t, withShortLog(disk.New(1))).Store("kv")
		synctest.Wait()
		kvmachine.TuneStreams(kvmachine.Of(store.Group()), kvmachine.StreamTuning{IndexRows: 1})
		for range 600 {
			_, err := store.Txn(t.Context(), kv.If().Then(kv.Append("s", nil)).Else(kv.Put(b("key"), messageBody(-1))))
			require.NoError(t, err)
			time.Sleep(3 * time.Millisecond)
		}
		require.Greater(t, timesMoved(t, store, "s"), uint64(10), "a few moves can end by chance")
	})
}

func TestBackupsRestoreAcrossMoves(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := &archived{t: t, host: openArchivedHost(t, withShortLog(disk.New(1)))}
		a.archive = archive.New(archive.Dir(t.TempDir()), archive.Options{})
		store := a.host.Store("kv")
		for range 8 {
			a.write()
			a.backup()
			for range 12 {
				fillLog(t, store)
			}
		}
		require.NotZero(t, timesMoved(t, store, "rounds"))
		want := readAll(t, store, "rounds")
		check := func(opts kv.RestoreArchiveOptions, messages int) {
			d := disk.New(1)
			opts.Dir = "data"
			opts.FS = d
			_, err := kv.RestoreArchive(t.Context(), a.archive, opts)
			require.NoError(t, err)
			require.Equal(t, want[:messages], readAll(t, openArchivedHost(t, withShortLog(d)).Store("kv"), "rounds"))
		}
		check(kv.RestoreArchiveOptions{}, len(want))
		check(kv.RestoreArchiveOptions{Time: a.moments[1].time}, 2)
		_, err := a.host.Backup(t.Context(), a.archive, archive.BackupOptions{Full: true})
		require.NoError(t, err)
		check(kv.RestoreArchiveOptions{}, len(want))
	})
}

func TestTrimRemovesExactlyTheMessagesBeforeAnOffset(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newStreamCluster(t, kv.Pebble)
		want := readAll(t, c.Store(0), "s")
		remote := c.Client().Stream("s")
		require.NoError(t, c.Store(1).Stream("s").Trim(c.ctx, 33))
		require.NoError(t, remote.Trim(c.ctx, 7))
		require.ErrorContains(t, remote.Trim(c.ctx, streamMessages+1), "expected at most 80")
		require.ErrorContains(t, c.Store(1).Stream("typo").Trim(c.ctx, 1), `expected "typo" to exist`)
		require.Equal(t, want[33:], readAll(t, c.Store(2), "s"))

		first := c.Host(2).Group("kv").First()
		require.NoError(t, remote.Trim(c.ctx, streamMessages-1))
		info, err := remote.Info(c.ctx)
		require.NoError(t, err)
		require.EqualValues(t, want[0].Size(), info.Bytes)
		time.Sleep(3 * time.Second)
		require.Greater(t, c.Host(2).Group("kv").First(), first)
	})
}
