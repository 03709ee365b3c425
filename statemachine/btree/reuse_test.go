package btree_test

import (
	"bytes"
	"encoding/binary"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/harness/tier"
	"github.com/ledgerkv/ledgerkv/statemachine"
	"github.com/ledgerkv/ledgerkv/statemachine/btree"
)

// valueAt is the value that TestReadersNeverSeeReusedMemory puts under a key at a revision.
func valueAt(key byte, rev statemachine.Revision) []byte {
	return bytes.Repeat(binary.BigEndian.AppendUint64([]byte{key}, uint64(rev)), 1+int(rev%5))
}

// Two engines overwrite, delete and compact all the time, and so pass their memory to each other.
// Every kind of read must see what was written, and keep it for as long as it was promised.
func TestReadersNeverSeeReusedMemory(t *testing.T) {
	seed := tier.Seed()
	t.Logf("seed %d", seed)
	var running sync.WaitGroup
	for range 2 {
		e := reusing()
		var done atomic.Bool
		for i := range uint64(2) {
			r := rand.New(rand.NewPCG(seed, i))
			running.Go(func() {
				for !done.Load() && !t.Failed() {
					readEveryWay(t, e, []byte{byte(r.IntN(8))})
				}
			})
		}
		running.Go(func() {
			defer done.Store(true)
			for range 20_000 {
				b := e.Begin()
				rev := b.Advance()
				key := byte(rev % 8)
				_, err := b.Put([]byte{key}, valueAt(key, rev), 0)
				assert.NoError(t, err)
				if rev%3 == 0 {
					_, err = b.Delete([]byte{byte(rev+4) % 8})
					assert.NoError(t, err)
				}
				assert.NoError(t, b.Compact(max(rev-min(rev, rev%20), e.Compacted())))
				assert.NoError(t, b.Commit(statemachine.Index(rev)))
			}
		})
	}
	running.Wait()
}

func readEveryWay(t *testing.T, e *btree.Engine, key []byte) {
	intact := func(item statemachine.Item) bool {
		return assert.Len(t, item.Key, 1) && assert.Equal(t, valueAt(item.Key[0], item.Mod), item.Value)
	}
	var got btree.Lookup
	assert.NoError(t, e.GetIf(nil, key, statemachine.Latest, &got, nil))
	v, err := e.View(statemachine.Latest)
	if !assert.NoError(t, err) {
		return
	}
	defer v.Close()
	held, found, err := v.Get(key)
	assert.NoError(t, err)
	assert.NoError(t, v.Range(statemachine.RangeOptions{}, intact))
	assert.NoError(t, v.Events(e.Compacted()+1, func(ev statemachine.Event) bool { return ev.Deleted || intact(ev.Item) }))
	if found && intact(held) {
		assert.Equal(t, key, held.Key)
		assert.Less(t, v.Revision()-held.Mod, statemachine.Revision(8))
	}
	if got.Found && intact(got.Item) {
		assert.Equal(t, key, got.Item.Key)
	}
}

// A program that has not asked for reuse may keep items for as long as it likes.
func TestItemsStayWithoutReuse(t *testing.T) {
	e := btree.New()
	var kept []statemachine.Item
	for range 100 {
		b := e.Begin()
		rev := b.Advance()
		item, err := b.Put([]byte{0}, valueAt(0, rev), 0)
		require.NoError(t, err)
		kept = append(kept, item)
		require.NoError(t, b.Compact(rev))
		require.NoError(t, b.Commit(statemachine.Index(rev)))
	}
	for _, item := range kept {
		require.Equal(t, valueAt(0, item.Mod), item.Value)
	}
}

func TestGet(t *testing.T) {
	e := btree.New()
	revisions(t, e, 2, 4)
	compact(t, e, 2, 0)
	var got btree.Lookup
	require.NoError(t, e.GetIf(nil, []byte("0"), 2, &got, nil))
	want := statemachine.Item{Key: []byte("0"), Value: make([]byte, kib), Create: 1, Mod: 1, Version: 1}
	require.Equal(t, btree.Lookup{Item: want, Found: true, Revision: 2, Applied: e.Applied()}, got)
	require.NoError(t, e.GetIf(nil, []byte("missing"), statemachine.Latest, &got, nil))
	require.Equal(t, btree.Lookup{Revision: 4, Applied: e.Applied()}, got)
	require.ErrorIs(t, e.GetIf(nil, []byte("0"), 1, &got, nil), statemachine.ErrCompacted)
	require.ErrorIs(t, e.GetIf(nil, []byte("0"), 5, &got, nil), statemachine.ErrFutureRevision)
	require.NoError(t, e.Close())
	require.ErrorIs(t, e.GetIf(nil, []byte("0"), statemachine.Latest, &got, nil), statemachine.ErrClosed)
}
