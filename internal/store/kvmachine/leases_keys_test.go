package kvmachine

import (
	"math"
	"math/rand/v2"
	"strconv"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/harness/tier"
	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/statemachine"
	"github.com/ledgerkv/ledgerkv/statemachine/btree"
	"github.com/ledgerkv/ledgerkv/statemachine/pebble"
)

// smallPebble returns a function that opens engines in one database.
func smallPebble(t *testing.T) func(epoch uint64) *pebble.Engine {
	store, err := pebble.Open("store", pebble.Options{FS: vfs.NewMem(), CacheBytes: 1 << 20, MemTableBytes: 256 << 10})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, store.Close()) })
	return func(epoch uint64) *pebble.Engine {
		engine, err := store.Engine(1, epoch)
		require.NoError(t, err)
		return engine
	}
}

// together applies entries in one batch.
func (f fed) together(bodies [][]byte) []statemachine.Result {
	entries := make([]statemachine.Entry, len(bodies))
	index := f.Applied()
	for i, body := range bodies {
		index++
		entries[i] = statemachine.Entry{Index: index, Format: config.HighestFormat, Body: body}
	}
	results := make([]statemachine.Result, len(entries))
	require.NoError(f.t, f.Apply(entries, index, results))
	return results
}

func (f fed) restoreFrom(source fed) {
	snapshot, err := source.Image()
	require.NoError(f.t, err)
	defer snapshot.Close()
	require.NoError(f.t, f.Restore(snapshot))
}

func TestLeasesHaveTheSameKeysOnDiskAsInMemory(t *testing.T) {
	t.Parallel()
	seed := tier.Seed()
	t.Log("seed", seed)
	rng, open := rand.New(rand.NewPCG(seed, 0)), smallPebble(t)
	ids := []model.LeaseID{1, 2, 0xab, math.MaxUint64}
	keys := []string{"\x00", "a", "a\x00", "a\x00\x00", "ab", "b\xab", "c", "d", "\xff"}
	var clock, epoch uint64
	entry := func() []byte {
		id, key := ids[rng.IntN(len(ids))], keys[rng.IntN(len(keys))]
		switch rng.IntN(14) {
		case 0, 1, 2:
			return AppendGrant(nil, id, time.Second)
		case 3:
			return AppendRevoke(nil, id)
		case 4:
			clock += 400
			return AppendClock(nil, clock)
		case 5:
			return AppendDeleteRange(nil, []byte(key), []byte(key+"z"))
		case 6:
			id = 0
		}
		return AppendSingle(nil, leased(key, id))
	}
	memory, disk := newFed(t), fed{NewMachine(open(epoch)), t}
	for round := range tier.Pick(300, 20_000) {
		batch := make([][]byte, 1+rng.IntN(20))
		for i := range batch {
			batch[i] = entry()
		}
		require.Equal(t, memory.together(batch), disk.together(batch))
		switch round % 30 {
		case 9: // An older release has changed the keys, and has left the index as it was.
			view, err := disk.engine.View(statemachine.Latest)
			require.NoError(t, err)
			require.NoError(t, view.(indexedView).SyncLeaseIndex(func(fn func(uint64, []byte) bool) error {
				for _, key := range keys[:disk.leases.keys] {
					fn(1, []byte(key))
				}
				return nil
			}))
			fallthrough
		case 19:
			require.NoError(t, disk.Close())
			disk = fed{NewMachine(open(epoch)), t}
		case 29:
			require.NoError(t, disk.Close())
			epoch++
			disk = fed{NewMachine(open(epoch)), t}
			disk.restoreFrom(memory)
		}
		require.Zero(t, disk.leases.bindings.memory)
		want := map[model.LeaseID][][]byte{}
		for _, key := range keys {
			require.Equal(t, memory.has(key), disk.has(key))
			found, _ := memory.Get([]byte(key), model.Latest)
			want[found.Item.Lease] = append(want[found.Item.Lease], []byte(key))
		}
		for _, id := range ids {
			for _, m := range []fed{memory, disk} {
				var got [][]byte
				for from := []byte{}; from != nil; {
					page, next, err := LeaseKeyPage(m.Machine, id, from, 2, math.MaxInt)
					require.NoError(t, err)
					got, from = append(got, page...), next
				}
				require.Equal(t, want[id], got)
			}
		}
	}
}

func TestAKeyLeavesItsLeaseAfterTheCacheHasEvictedIt(t *testing.T) {
	t.Parallel()
	m := fed{NewMachine(smallPebble(t)(1)), t}
	m.ok(AppendGrant(nil, 1, time.Hour))
	m.put("stays", 1)
	m.put("ends", 1)
	for i := range 400 {
		m.ok(AppendPut(nil, []byte(strconv.Itoa(i)), make([]byte, 4<<10)))
	}
	m.put("stays", 0)
	m.ok(AppendRevoke(nil, 1))
	require.True(t, m.has("stays"))
	require.False(t, m.has("ends"))
}

// fullEngine has no space for its lease index.
type fullEngine struct{ *btree.Engine }

type fullView struct {
	statemachine.View
	leaseIndex
}

func (e fullEngine) View(revision statemachine.Revision) (statemachine.View, error) {
	view, err := e.Engine.View(revision)
	return fullView{View: view}, err
}

func (fullView) SyncLeaseIndex(func(func(uint64, []byte) bool) error) error {
	return statemachine.ErrNoSpace
}

func TestLeasesEndWithoutSpaceForTheirIndex(t *testing.T) {
	t.Parallel()
	m := newFed(t)
	m.ok(AppendGrant(nil, 1, time.Hour))
	m.put("k", 1)
	m = fed{NewMachine(fullEngine{m.engine.(*btree.Engine)}), t}
	m.ok(AppendRevoke(nil, 1))
	require.False(t, m.has("k"))
}
