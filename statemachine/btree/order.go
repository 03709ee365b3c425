package btree

import (
	"bytes"
	"slices"
	"sort"
	"sync"

	"github.com/ledgerkv/ledgerkv/internal/store/keyset"
	"github.com/ledgerkv/ledgerkv/statemachine"
)

const (
	// firstSlice and maxSlice bound how many keys are read per acquisition of the lock. The number
	// starts small, because many ranges need few keys, and doubles each time.
	firstSlice = 16
	maxSlice   = 256
	// recentDeletes and recentBytes limit order.recent.
	recentDeletes = 2048
	recentBytes   = 128 << 10
)

// order keeps the table's keys sorted. Deleted keys are kept apart, so that a range does not pass over those that
// were deleted before its revision.
type order struct {
	// mu guards the other fields, which only the writing goroutine changes.
	mu sync.RWMutex
	// A key is in live or in deleted, according to its newest version.
	live, deleted *keyset.Set[struct{}]
	// recent has all deletes after the revision forgotten, in order, and recentSize is the size of their keys. A reader
	// of an earlier revision has to consider all deleted keys.
	recent     []deletion
	recentSize int
	forgotten  statemachine.Revision
}

type deletion struct {
	key      []byte
	revision statemachine.Revision
}

func newOrder() *order { return &order{live: keyset.New[struct{}](), deleted: keyset.New[struct{}]()} }

// change records that v replaces was, which may be nil, as the newest version of its key.
func (o *order) change(was, v *version) {
	if was.live() && v.live() {
		return
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	o.live.Touch(v.key(), v.mod)
	if v.live() {
		o.live.Add(v.key(), struct{}{})
		if was != nil {
			o.deleted.Remove(v.key())
		}
		return
	}
	o.live.Remove(v.key())
	o.deleted.Add(v.key(), struct{}{})
	o.recent = append(o.recent, deletion{bytes.Clone(v.key()), v.mod})
	o.recentSize += len(v.key())
	for len(o.recent) > recentDeletes || o.recentSize > recentBytes {
		o.forgotten = o.recent[0].revision
		o.recentSize -= len(o.recent[0].key)
		o.recent[0] = deletion{}
		o.recent = o.recent[1:]
	}
}

// restored adds a key of a snapshot, whose newest version is v. REQUIRES: the key is above all others.
func (o *order) restored(v *version) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.live.Touch(v.key(), v.mod) // The snapshot may have earlier revisions, at which the key came or went.
	if v.live() {
		o.live.AddHighest(v.key(), struct{}{})
		return
	}
	o.deleted.AddHighest(v.key(), struct{}{})
	o.forgotten = max(o.forgotten, v.mod)
}

// remove removes a deleted key.
func (o *order) remove(key []byte) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.deleted.Remove(key)
}

// walk visits the keys in [from, to) that may be live at a revision or a later one. It does so in slices, so that the
// lock is held only briefly. Keys that are added or removed meanwhile may or may not be visited. They are not live at
// any revision that the caller reads.
type walk struct {
	order    *order
	revision statemachine.Revision
	from, to []byte // the remaining range; a nil to means no upper bound
	reverse  bool
	past     bool // from itself was visited
	ended    bool
	buf      [][]byte
}

// next returns the next slice, which is empty at the end. It is valid until the following call.
func (w *walk) next() [][]byte {
	if w.ended {
		return nil
	}
	size := min(max(2*len(w.buf), firstSlice), maxSlice)
	w.buf = w.buf[:0]
	w.order.mu.RLock()
	w.collect(w.order.live, size)
	live := len(w.buf)
	w.collectDeleted(size)
	w.order.mu.RUnlock()
	if len(w.buf) > live {
		slices.SortFunc(w.buf, bytes.Compare)
		if w.reverse {
			slices.Reverse(w.buf)
		}
		w.buf = slices.CompactFunc(w.buf, bytes.Equal)
	}
	if len(w.buf) < size {
		w.ended = true
		return w.buf
	}
	w.buf = w.buf[:size] // Beyond this, either set may have keys that were not collected.
	if w.reverse {
		w.to = w.buf[size-1]
	} else {
		w.from = w.buf[size-1]
		w.past = true
	}
	return w.buf
}

// collect appends the first keys of a set that are in the remaining range.
func (w *walk) collect(set *keyset.Set[struct{}], count int) {
	visit := func(key []byte, _ struct{}) bool {
		if w.past && bytes.Equal(key, w.from) {
			return true
		}
		if !w.remains(key) {
			return false
		}
		if len(w.buf) == cap(w.buf) {
			w.buf = slices.Grow(w.buf, count)
		}
		w.buf = append(w.buf, key)
		count--
		return count > 0
	}
	if w.reverse {
		set.Descend(w.to, visit)
	} else {
		set.Ascend(w.from, visit)
	}
}

// collectDeleted appends at least the first keys in the remaining range that were deleted after the revision.
func (w *walk) collectDeleted(count int) {
	o := w.order
	if w.revision < o.forgotten {
		w.collect(o.deleted, count)
		return
	}
	first := sort.Search(len(o.recent), func(i int) bool { return o.recent[i].revision > w.revision })
	for _, d := range o.recent[first:] {
		if w.remains(d.key) {
			w.buf = append(w.buf, d.key)
		}
	}
}

func (w *walk) remains(key []byte) bool {
	if w.to != nil && bytes.Compare(key, w.to) >= 0 {
		return false
	}
	order := bytes.Compare(key, w.from)
	return order > 0 || (order == 0 && !w.past)
}
