package request

import (
	"cmp"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/harness/tier"
	"github.com/ledgerkv/ledgerkv/raft"
)

// TestWaitersInTheOrderOfTheirIndexes: however later terms reuse indexes, the queue returns the
// same waiters as a sorted list.
func TestWaitersInTheOrderOfTheirIndexes(t *testing.T) {
	t.Parallel()
	seed := tier.Seed()
	t.Logf("seed %d", seed)
	random := rand.New(rand.NewPCG(seed, 0))
	var queue Waiters
	var all []raft.EntryID // that wait, by index, and of one index by term
	take := func(gone func(raft.EntryID) bool) (taken []raft.EntryID) {
		all = slices.DeleteFunc(all, func(id raft.EntryID) bool {
			if gone(id) {
				taken = append(taken, id)
			}
			return gone(id)
		})
		return taken
	}
	ids := func(found []Waiter) (ids []raft.EntryID) {
		for _, w := range found {
			ids = append(ids, w.At)
		}
		return ids
	}
	last, applied := raft.EntryID{Term: 1}, raft.Index(0)
	for range 20_000 {
		at := applied + raft.Index(random.Uint64N(uint64(last.Index-applied)+1))
		switch random.IntN(8) {
		case 0: // it is deposed, its later entries are replaced, and it leads again
			last = raft.EntryID{Index: at, Term: last.Term + 1}
		case 1, 2:
			applied = at
			require.Equal(t, take(func(id raft.EntryID) bool { return id.Index <= at }), ids(queue.TakeUpTo(at, nil)))
		case 3:
			if random.IntN(8) == 0 {
				require.Equal(t, take(func(id raft.EntryID) bool { return id.Index > at }), ids(queue.TakeAbove(at)))
			}
		case 4:
			if random.IntN(8) == 0 {
				require.Equal(t, take(func(id raft.EntryID) bool { return id.Term < last.Term }),
					ids(queue.TakeReplaced(last.Term, nil)))
			}
		default:
			var batch []Waiter
			for range 1 + random.IntN(5) {
				last.Index++
				batch = append(batch, Waiter{At: last})
				all = append(all, last)
			}
			slices.SortStableFunc(all, func(a, b raft.EntryID) int { return cmp.Compare(a.Index, b.Index) })
			queue.Add(batch)
			require.Len(t, queue.queue[queue.head:], len(all))
		}
		first := raft.Index(0)
		if len(all) > 0 {
			first = all[0].Index
		}
		require.Equal(t, first, queue.First())
	}
}
