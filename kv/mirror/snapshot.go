package mirror

import (
	"iter"
	"sync/atomic"
	"time"

	"github.com/google/btree"

	"github.com/ledgerkv/ledgerkv/kv/model"
)

// Entry is a mirrored key and its value.
type Entry[K, V any] struct {
	Key   K
	Value V
	// ModRevision is the revision of the key's last change.
	ModRevision model.Revision
	// Err is set if the item could not be decoded. The error's message includes the item's key in the
	// store. Value is zero if Err is set.
	Err error
}

// row is a record under its key in the store, which determines the order.
type row[K, V any] struct {
	key string
	*record[K, V]
}

// record is an entry with what the mirror remembers of its item. It is never modified.
type record[K, V any] struct {
	entry    Entry[K, V]
	deadline time.Time
	digest   uint64
	size     int
}

// treeDegree keeps nodes small, because each snapshot copies those that have changed.
const treeDegree = 16

func newTree[K, V any]() *btree.BTreeG[row[K, V]] {
	return btree.NewG(treeDegree, func(a, b row[K, V]) bool { return a.key < b.key })
}

// Snapshot is the mirrored range at one revision. It never changes, is safe for concurrent use, and
// need not be closed. Don't modify its keys or values, because snapshots share them.
type Snapshot[K, V any] struct {
	revision  model.Revision
	tree      *btree.BTreeG[row[K, V]]
	encodeKey func(K) ([]byte, error)
	recent    changeLog
	deadlines deadlines
	// refuted is shared by the snapshots that stem from one load. An audit sets it.
	refuted *atomic.Bool
	// replaced is closed when the mirror has a newer snapshot.
	replaced chan struct{}
}

// Revision returns the revision of the store that the snapshot shows.
func (s *Snapshot[K, V]) Revision() model.Revision { return s.revision }

// Len returns the number of entries, including those that could not be decoded.
func (s *Snapshot[K, V]) Len() int {
	if s.tree == nil {
		return 0
	}
	return s.tree.Len() - s.deadlines.passed
}

// Get returns the value of a key. It fails with model.ErrNotFound if the key does not exist or is
// outside the mirrored range. If the key can't be encoded or its value could not be decoded, Get
// returns the encoding or decoding error.
func (s *Snapshot[K, V]) Get(key K) (V, error) {
	var zero V
	encoded, err := s.encodeKey(key)
	if err != nil {
		return zero, err
	}
	entry := s.find(string(encoded))
	if entry == nil {
		return zero, model.ErrNotFound
	}
	return entry.Value, entry.Err
}

// find returns the entry of a key in the store, or nil if it is missing or has expired.
func (s *Snapshot[K, V]) find(key string) *Entry[K, V] {
	r := s.lookup(key)
	if r == nil || s.deadlines.hasPassed(r.deadline) {
		return nil
	}
	return &r.entry
}

// lookup returns the record of a key in the store, even if it has expired, or nil.
func (s *Snapshot[K, V]) lookup(key string) *record[K, V] {
	if s.tree == nil {
		return nil
	}
	found, _ := s.tree.Get(row[K, V]{key: key})
	return found.record
}

// at returns an unpublished copy that shows the same revision at another time.
func (s *Snapshot[K, V]) at(t time.Time) *Snapshot[K, V] {
	c := *s
	c.replaced = make(chan struct{})
	c.deadlines.moveTo(t)
	return &c
}

// All iterates over the entries in the order of their keys in the store. If an entry could not be
// decoded, All yields the entry's Err as the error, and the loop may continue.
func (s *Snapshot[K, V]) All() iter.Seq2[Entry[K, V], error] { return s.ascend("") }

// From is like All, but skips the entries that sort before key. If key can't be encoded, From
// yields only the encoding error.
func (s *Snapshot[K, V]) From(key K) iter.Seq2[Entry[K, V], error] {
	encoded, err := s.encodeKey(key)
	if err != nil {
		return func(yield func(Entry[K, V], error) bool) { yield(Entry[K, V]{Key: key, Err: err}, err) }
	}
	return s.ascend(string(encoded))
}

func (s *Snapshot[K, V]) ascend(from string) iter.Seq2[Entry[K, V], error] {
	return func(yield func(Entry[K, V], error) bool) {
		if s.tree == nil {
			return
		}
		s.tree.AscendGreaterOrEqual(row[K, V]{key: from}, func(r row[K, V]) bool {
			return s.deadlines.hasPassed(r.deadline) || yield(r.entry, r.entry.Err)
		})
	}
}
