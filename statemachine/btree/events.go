package btree

import (
	"sort"
	"sync"

	"github.com/ledgerkv/ledgerkv/statemachine"
)

// blockEvents is the number of events in a block of the queue. With the allocator's header, 64 would exceed 2 KiB,
// and take an eighth more.
const blockEvents = 63

// noEvent is the event number of a version that was restored from at or below a snapshot's
// compacted revision.
const noEvent = 0

// events is a queue of all changes above the revision up to which memory was freed, in order of
// revision and sub-revision. Events are numbered from 1. The writing goroutine appends at the tail
// and takes from the head. Readers look only at events above the compacted revision that they have
// pinned, which are not taken meanwhile.
type events struct {
	mu     sync.RWMutex
	blocks []*block // guarded by mu; elements are never overwritten
	first  uint64   // guarded by mu: how many events came before blocks[0]

	// The rest belongs to the writing goroutine. head counts the events taken, tail those appended.
	head, tail uint64
	// dropped counts the blocks that were cut off the front of blocks since its array was made: the
	// array still holds them.
	dropped int
}

// event links a version to the one that it replaced.
type event struct {
	version *version
	// replaced is nil if the key had no version.
	replaced *version
	// mod and deleted are copied from version, and class and weight are those of replaced (0 for nil),
	// so that compaction need not fetch either from memory.
	mod     statemachine.Revision
	deleted bool
	class   sizeClass
	weight  uint32
}

type block [blockEvents]event

// push appends the event of a version that no reader can reach yet. Writing goroutine only.
func (q *events) push(v, replaced *version) {
	if q.tail%blockEvents == 0 {
		q.mu.Lock()
		q.blocks = append(q.blocks, new(block))
		q.mu.Unlock()
	}
	ev := q.at(q.tail)
	*ev = event{version: v, replaced: replaced, mod: v.mod, deleted: v.deleted()}
	if replaced != nil {
		ev.class, _ = classOf(replaced.size())
		ev.weight = replaced.weight()
	}
	q.tail++
	v.event = q.tail
}

// at returns the event at zero-based position n. REQUIRES: mu, or the writing goroutine.
func (q *events) at(n uint64) *event { return &q.blocks[(n-q.first)/blockEvents][n%blockEvents] }

// older returns the version that v replaced, or nil. REQUIRES: the caller pins a compacted revision
// below v's.
func (q *events) older(v *version) *version {
	if v.event == noEvent {
		return nil
	}
	q.mu.RLock()
	defer q.mu.RUnlock()
	return q.at(v.event - 1).replaced
}

// front returns the oldest event, or nil. Writing goroutine only.
func (q *events) front() *event {
	if q.head == q.tail {
		return nil
	}
	return q.at(q.head)
}

// pop removes the oldest event. Writing goroutine only. REQUIRES: there is one, and no open view
// holds it.
func (q *events) pop() {
	ev := q.at(q.head)
	ev.version, ev.replaced = nil, nil // visit still reads mod
	q.head++
	if q.head%blockEvents != 0 {
		return
	}
	q.mu.Lock()
	q.blocks = q.blocks[1:]
	q.first += blockEvents
	q.dropped++
	if q.dropped*16 > len(q.blocks) {
		q.blocks, q.dropped = append([]*block(nil), q.blocks...), 0
	}
	q.mu.Unlock()
}

// visit calls fn for the versions from revision from on, among the first tail events, until it
// returns false. REQUIRES: the caller pins a compacted revision below from, and tail is of its
// state.
func (q *events) visit(from statemachine.Revision, tail uint64, fn func(*version) bool) {
	q.mu.RLock()
	blocks, first := q.blocks, q.first
	q.mu.RUnlock()
	if tail <= first {
		return
	}
	at := func(i int) *event { return &blocks[i/blockEvents][i%blockEvents] }
	n := int(tail - first)
	// An event that was popped is below from: the pin would have kept it otherwise.
	for i := sort.Search(n, func(i int) bool { return at(i).mod >= from }); i < n; i++ {
		if !fn(at(i).version) {
			return
		}
	}
}
