package txn

import (
	"bytes"
	"slices"
)

// maxRecent limits entrySet.recent.
const maxRecent = 64

// entrySet holds a transaction's entries in key order.
type entrySet struct {
	// An entry is in one of two sorted lists. New ones go into recent, so that an insertion moves few others. Small
	// transactions keep that in few.
	older, recent []*entry
	few           [8]*entry
	// last is the result of the last search. One read or write searches for the same key several times.
	last struct {
		key   []byte
		valid bool
		found *entry
		// at is the key's position in recent, if it was not found.
		at int
	}
	lastKey [64]byte
	// spare has unused entries, which large transactions allocate together.
	spare []entry
	// chunk is the memory for the next keys and values.
	chunk []byte
}

// Keys and values of up to maxShared bytes share chunks, which grow from minChunk to maxChunk.
const minChunk, maxShared, maxChunk = 256, 256, 8 << 10

// clone is bytes.Clone for what the transaction keeps.
func (s *entrySet) clone(b []byte) []byte {
	if len(b) == 0 || len(b) > maxShared {
		return bytes.Clone(b)
	}
	if len(s.chunk)+len(b) > cap(s.chunk) {
		s.chunk = make([]byte, 0, min(max(2*cap(s.chunk), minChunk), maxChunk))
	}
	s.chunk = append(s.chunk, b...)
	return slices.Clip(s.chunk[len(s.chunk)-len(b):])
}

func search(entries []*entry, key []byte) (int, bool) {
	low, high := 0, len(entries)
	for low < high {
		middle := (low + high) / 2
		switch order := bytes.Compare(entries[middle].key, key); {
		case order == 0:
			return middle, true
		case order < 0:
			low = middle + 1
		default:
			high = middle
		}
	}
	return low, false
}

func (s *entrySet) size() int { return len(s.older) + len(s.recent) }

// find returns the entry of key, or nil.
func (s *entrySet) find(key []byte) *entry {
	last := &s.last
	if last.valid && bytes.Equal(last.key, key) {
		return last.found
	}
	if last.key == nil {
		last.key = s.lastKey[:0]
	}
	last.key = append(last.key[:0], key...)
	last.valid = true
	last.found = nil
	at, found := search(s.recent, key)
	last.at = at
	if found {
		last.found = s.recent[at]
	} else if at, found := search(s.older, key); found {
		last.found = s.older[at]
	}
	return last.found
}

// entry returns the entry of key, which it adds if necessary.
func (s *entrySet) entry(key []byte) *entry {
	if e := s.find(key); e != nil {
		return e
	}
	if len(s.spare) == 0 {
		s.spare = make([]entry, min(max(s.size(), 1), maxRecent))
	}
	e := &s.spare[0]
	s.spare = s.spare[1:]
	e.key = s.clone(key)
	if s.recent == nil {
		s.recent = s.few[:0]
	}
	s.recent = slices.Insert(s.recent, s.last.at, e)
	s.last.found = e
	if len(s.recent) == maxRecent {
		s.merge()
	}
	return e
}

// merge moves the recent entries into older, from the highest on.
func (s *entrySet) merge() {
	end := len(s.older)
	s.older = append(s.older, s.recent...)
	for i, e := range slices.Backward(s.recent) {
		at := end // Keys often come in runs, which need no search.
		if end > 0 && bytes.Compare(e.key, s.older[end-1].key) < 0 {
			at, _ = search(s.older[:end], e.key)
		}
		copy(s.older[at+i+1:], s.older[at:end])
		s.older[at+i] = e
		end = at
	}
	s.recent = s.recent[:0]
	s.last.valid = false
}

// all returns the entries. The result is valid until one is added.
func (s *entrySet) all() []*entry {
	if len(s.older) == 0 {
		return s.recent
	}
	s.merge()
	return s.older
}

// within is all for the keys in r, which is not empty.
func (s *entrySet) within(r interval) []*entry {
	older := entriesIn(s.older, r)
	switch recent := entriesIn(s.recent, r); {
	case len(recent) == 0:
		return older
	case len(older) == 0:
		return recent
	}
	return entriesIn(s.all(), r)
}

func entriesIn(entries []*entry, r interval) []*entry {
	first, _ := search(entries, r.from)
	entries = entries[first:]
	if len(entries) == 0 || !below(entries[0].key, r.to) {
		return nil
	}
	if r.to == nil {
		return entries
	}
	end, _ := search(entries, r.to)
	return entries[:end]
}
