package hosts_test

import (
	"fmt"
	"log/slog"
	"math/rand/v2"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/base/disk"
	"github.com/ledgerkv/ledgerkv/internal/harness/hosttest"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/node/model"
	"github.com/ledgerkv/ledgerkv/node/transport"
	"github.com/ledgerkv/ledgerkv/statemachine/pebble"
)

func TestAHostOpensAGroupOnceItIsRepaired(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		network, disks := transport.NewNetwork(), []*disk.Disk{disk.New(1), disk.New(2)}
		peers := []node.Peer{{ID: "n1", Address: "memory:n1"}, {ID: "n2", Address: "memory:n2"}}
		open := func(i int, required bool) (*kv.Host, error) {
			opts := hosttest.InMemory(disks[i])
			opts.Node.ID, opts.Node.Peers, opts.Node.Transport = peers[i].ID, peers, network.Transport(peers[i].ID)
			opts.Node.Clock, opts.Groups[0].Required = hosttest.NewBubbleClock(), required
			return kv.OpenHost(t.Context(), opts)
		}
		first, err := open(0, false)
		require.NoError(t, err)
		second, err := open(1, false)
		require.NoError(t, err)
		_, err = first.Store("kv").Put(t.Context(), []byte("k"), []byte("v"))
		require.NoError(t, err)
		time.Sleep(time.Second)
		require.NoError(t, first.Stop())
		require.NoError(t, second.Stop())
		const segment = "data/groups/0000000000000001/ledger-00000001/0000000000000000.seg"
		require.NoError(t, disks[0].Flip(segment, 4096+9, 1))

		_, err = open(0, true)
		require.ErrorContains(t, err, "n2 does not answer", "a required group is not awaited forever")
		first, err = open(0, false)
		require.NoError(t, err)
		defer first.Stop()
		require.NotNil(t, first.Group("events"))
		require.Nil(t, first.Store("kv"))
		require.ErrorContains(t, first.Ready(), "entry 1, which ends by position 64, is damaged or missing in "+segment)

		second, err = open(1, false)
		require.NoError(t, err)
		defer second.Stop()
		time.Sleep(10 * time.Second)
		require.NoError(t, first.Ready())
		item, err := first.Store("kv").Get(t.Context(), []byte("k"))
		require.NoError(t, err)
		require.Equal(t, "v", string(item.Value))
	})
}

func TestAFrontendGetsTheRepairedStoreBeforeOpenReturns(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		network, disks := transport.NewNetwork(), []*disk.Disk{disk.New(1), disk.New(2)}
		peers := []node.Peer{{ID: "n1", Address: "memory:n1"}, {ID: "n2", Address: "memory:n2"}}
		open := func(i int) (*kv.Store, *atomic.Pointer[kv.Store]) {
			served := new(atomic.Pointer[kv.Store])
			start := func(h *kv.Host) (kv.FrontendServer, error) {
				return &updatedServer{update: func() error {
					served.Store(h.Store("kv"))
					return nil
				}}, nil
			}
			store, err := kv.Open(kv.Options{
				Dir: "data", Node: peers[i].ID, Peers: peers, Logger: hosttest.Quiet,
				GroupOptions: node.GroupOptions{SegmentSize: 1 << 16},
				NodeOptions: node.Options{
					FS: disks[i], Transport: network.Transport(peers[i].ID), Clock: hosttest.NewBubbleClock(),
				},
				Frontends: []kv.Frontend{{Start: start}},
			})
			require.NoError(t, err)
			return store, served
		}
		first, _ := open(0)
		second, _ := open(1)
		defer second.Close()
		_, err := first.Put(t.Context(), []byte("k"), []byte("v"))
		require.NoError(t, err)
		time.Sleep(time.Second)
		require.NoError(t, first.Close())
		const segment = "data/groups/0000000000000001/ledger-00000001/0000000000000000.seg"
		require.NoError(t, disks[0].Flip(segment, 4096+9, 1))

		first, served := open(0)
		defer first.Close()
		require.Same(t, first, served.Load())
	})
}

func TestADamagedEngineIsRebuilt(t *testing.T) {
	t.Parallel()
	for name, damage := range map[string]struct {
		files   string
		running bool
		scrub   int64
	}{
		"table at the start":    {files: "*.sst"},
		"found by the scrubber": {files: "*.sst", running: true},
		"found by a read":       {files: "*.sst", running: true, scrub: -1},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) { rebuildEngine(t, damage.files, damage.running, damage.scrub) })
		})
	}
}

// rebuildEngine damages the engine that two stores of a single node share.
func rebuildEngine(t *testing.T, files string, running bool, scrub int64) {
	var repairs atomic.Int32
	opts := kv.HostOptions{Engine: kv.Pebble, Groups: []kv.GroupOptions{kv.StoreGroup(1, "a"), kv.StoreGroup(2, "b")},
		Node: node.Options{Dir: t.TempDir(), Logger: slog.New(slog.DiscardHandler), ScrubInterval: time.Second,
			ScrubBytesPerSecond: scrub,
			Hooks:               node.Hooks{Repaired: func(node.GroupID, string, model.RepairKind) { repairs.Add(1) }}}}
	opts.Node.Clock, opts.Groups[0].ImageEveryEntries = hosttest.NewBubbleClock(), 5
	value := make([]byte, 30_000)
	_, _ = rand.NewChaCha8([32]byte{}).Read(value)
	h, err := kv.OpenHost(t.Context(), opts)
	require.NoError(t, err)
	for i := range 16 {
		_, err := h.Store("ab"[i%2:][:1]).Put(t.Context(), fmt.Append(nil, i), value)
		require.NoError(t, err)
	}
	require.NoError(t, h.Close())
	damage := func() {
		names, _ := filepath.Glob(filepath.Join(opts.Node.Dir, "engines", files))
		require.NotEmpty(t, names)
		for _, name := range names {
			content, err := os.ReadFile(name)
			require.NoError(t, err)
			if running {
				for at := 0; at < len(content)*9/10; at += 10_000 {
					content[at]++
				}
			} else {
				content = content[:len(content)/2]
			}
			require.NoError(t, os.WriteFile(name, content, 0o600))
		}
	}
	if !running {
		damage()
	}
	h, err = kv.OpenHost(t.Context(), opts)
	require.NoError(t, err)
	defer h.Close()
	if running {
		time.Sleep(2500 * time.Millisecond) // until the start's own reads are over, and between two scrubs
		synctest.Wait()
		damage()
	}
	readAll := func() (failed error) {
		for i := range 16 {
			if item, err := h.Store("ab"[i%2:][:1]).Get(t.Context(), fmt.Append(nil, i)); err != nil {
				failed = err
			} else {
				require.Equal(t, value, item.Value)
			}
		}
		return failed
	}
	if scrub < 0 {
		require.ErrorIs(t, readAll(), kv.ErrStateLost)
	}
	time.Sleep(5 * time.Second)
	require.NoError(t, readAll())
	require.NoError(t, h.Ready())
	require.EqualValues(t, 2, repairs.Load())
	_, err = h.Store("b").Put(t.Context(), []byte("later"), nil)
	require.NoError(t, err)
	left, _ := filepath.Glob(filepath.Join(opts.Node.Dir, "engines.*"))
	require.Empty(t, left)
}

func TestADamagedEngineIsRemovedAfterAnInterruptedRepair(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var engine pebble.Options
		c := kvtest.NewWith(t, 2, kvtest.Options{Engine: kv.Pebble, Configure: func(i int, opts *kv.HostOptions) {
			if i == 0 {
				opts.Node.FS.(interface{ ConfigurePebble(*pebble.Options) }).ConfigurePebble(&engine)
			}
		}})
		_, err := c.Store(0).Put(t.Context(), b("k"), b("v"))
		require.NoError(t, err)
		c.Crash(1)
		c.Stop(0)
		require.NoError(t, pebble.SetAside("data/engines", engine))
		c.Restart(0)
		time.Sleep(5 * time.Second)
		require.True(t, pebble.HasAside("data/engines", engine), "the store is not rebuilt yet")

		c.Restart(1)
		_, err = c.Store(0).Get(t.Context(), b("k"))
		require.NoError(t, err)
		time.Sleep(5 * time.Second)
		require.False(t, pebble.HasAside("data/engines", engine))
	})
}
