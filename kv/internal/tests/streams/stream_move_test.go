package streams_test

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/base/disk"
	"github.com/ledgerkv/ledgerkv/internal/harness/hosttest"
	"github.com/ledgerkv/ledgerkv/internal/node/bridge"
	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
	"github.com/ledgerkv/ledgerkv/kv"
)

func TestTheLogStaysWithinThreeTimesTheMessages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newStreamCluster(t, kv.BTree)
		require.Zero(t, hosttest.TimesMoved(t, c.Store(0), "s"), "a dense stream is written once")
		want := hosttest.ReadAll(t, c.Store(0), "s")
		const withoutStreams = 4 << 16
		for range 400 {
			hosttest.FillLog(t, c.Store(0))
			log := c.Store(1).Group().Ledger()
			require.Less(t, int(log.End()-log.Base().Position), 3*streamMessages*want[0].Size()+withoutStreams)
		}
		time.Sleep(5 * time.Second)
		moves := hosttest.TimesMoved(t, c.Store(0), "s")
		require.LessOrEqual(t, int(moves)*streamMessages, 400*4/3, "moves add at most 4/3 of the other writes")
		c.Crash(1)
		c.Restart(1)
		for _, i := range []int{0, 1, c.Add()} {
			require.Equal(t, want, hosttest.ReadAll(t, c.Store(i), "s"))
		}
		require.Equal(t, moves, hosttest.TimesMoved(t, c.Store(0), "s"), "an idle store moves nothing")
	})
}

func TestAnUpgradeFreesTheLogOfAnIdleStore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := disk.New(1)
		old := hosttest.WithShortLog(d)
		old.Node.Format = kvmachine.FormatMoves - 1
		h := hosttest.OpenHost(t, old)
		var appends []kv.Op
		for i := range 500 {
			appends = append(appends, kv.Append(fmt.Sprint(i), b("m")))
		}
		_, err := h.Store("kv").Txn(t.Context(), kv.If().Then(appends...))
		require.NoError(t, err)
		for range 150 {
			hosttest.FillLog(t, h.Store("kv"))
		}
		want := hosttest.ReadAll(t, h.Store("kv"), "499")
		require.EqualValues(t, 1, h.Group("kv").First())
		require.NoError(t, h.Close())

		h = hosttest.OpenHost(t, hosttest.WithShortLog(d))
		time.Sleep(time.Minute)
		require.Greater(t, h.Group("kv").First(), kv.Index(100))
		require.Equal(t, want, hosttest.ReadAll(t, h.Store("kv"), "499"))
	})
}

func TestAMoveCatchesUpWithIndexEntries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := hosttest.OpenHost(t, hosttest.WithShortLog(disk.New(1))).Store("kv")
		synctest.Wait()
		kvmachine.TuneStreams(kvmachine.Of(bridge.Group(store.Group())), kvmachine.StreamTuning{IndexRows: 1})
		for range 600 {
			_, err := store.Txn(t.Context(), kv.If().Then(kv.Append("s", nil)).Else(kv.Put(b("key"), hosttest.MessageBody(-1))))
			require.NoError(t, err)
			time.Sleep(3 * time.Millisecond)
		}
		require.Greater(t, hosttest.TimesMoved(t, store, "s"), uint64(10), "a few moves can end by chance")
	})
}

func TestTrimRemovesExactlyTheMessagesBeforeAnOffset(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newStreamCluster(t, kv.Pebble)
		want := hosttest.ReadAll(t, c.Store(0), "s")
		remote := c.Client().Stream("s")
		require.NoError(t, c.Store(1).Stream("s").Trim(c.ctx, 33))
		require.NoError(t, remote.Trim(c.ctx, 7))
		require.ErrorContains(t, remote.Trim(c.ctx, streamMessages+1), "expected at most 80")
		require.ErrorContains(t, c.Store(1).Stream("typo").Trim(c.ctx, 1), `expected "typo" to exist`)
		require.Equal(t, want[33:], hosttest.ReadAll(t, c.Store(2), "s"))

		first := c.Host(2).Group("kv").First()
		require.NoError(t, remote.Trim(c.ctx, streamMessages-1))
		info, err := remote.Info(c.ctx)
		require.NoError(t, err)
		require.EqualValues(t, want[0].Size(), info.Bytes)
		time.Sleep(3 * time.Second)
		require.Greater(t, c.Host(2).Group("kv").First(), first)
	})
}
