package topics

import (
	"errors"
	"math"
	"sort"
	"time"
)

// KeyQuery selects the messages that ByKey returns.
type KeyQuery struct {
	Topic, Key string
	// From and To select the messages whose Place.Time is in [From, To). A zero time means no
	// bound.
	From, To time.Time
	// Limit is the maximum number of messages to return. Default 64.
	Limit int
}

const defaultKeyLimit = 64

// keySearch is the state of a KeyQuery in progress.
type keySearch struct {
	x          *Index
	topic      string
	hash       uint64
	since, end int64
	limit      int
	found      []Place
}

// ByKey returns the locations of up to k.Limit messages in k.Topic that have the key k.Key, newest
// first. ByKey compares only 64-bit hashes of the keys, so a hash collision can return a message
// with another key. It may have to search every index file that covers part of the time range from
// k.From to k.To. It can fail with ErrRebuilding or ErrClosed.
func (x *Index) ByKey(k KeyQuery) ([]Place, error) {
	s := keySearch{
		x: x, topic: k.Topic, hash: hashKey(k.Topic, k.Key),
		since: nanoseconds(k.From), end: nanoseconds(k.To), limit: k.Limit,
	}
	if k.To.IsZero() {
		s.end = math.MaxInt64
	}
	if s.limit <= 0 {
		s.limit = defaultKeyLimit
	}
	for {
		x.mu.RLock()
		err, keys, parts := x.checkReady(), x.keys, x.parts
		x.mu.RUnlock()
		if err != nil {
			return nil, err
		}
		s.found = nil
		if err = s.memory(keys); err == nil {
			err = s.files(parts)
		}
		if err != errGone {
			return s.found, x.repair(err)
		}
	}
}

// memory searches the keys that are in memory.
func (s *keySearch) memory(keys []keyRow) error {
	for i := len(keys) - 1; i >= 0 && len(s.found) < s.limit; i-- {
		if keys[i].hash == s.hash {
			if err := s.take(keys[i]); err != nil {
				return err
			}
		}
	}
	return nil
}

// files searches files, newest first.
func (s *keySearch) files(parts []*part) error {
	v := views.Get().(*view)
	defer v.release()
	for n := len(parts) - 1; n >= 0 && len(s.found) < s.limit && parts[n].last.Time >= s.since; n-- {
		if n > 0 && parts[n-1].last.Time >= s.end {
			continue
		}
		if err := s.file(&v.pages, parts[n]); err != nil {
			return err
		}
	}
	return nil
}

// file passes a file's keys with the matching hash to take, newest first.
func (s *keySearch) file(c *pages, p *part) (err error) {
	read := func(n int) (k keyRow) {
		if err == nil {
			k, err = c.key(p, uint64(n))
		}
		return k
	}
	end := sort.Search(int(p.keys), func(n int) bool { return read(n).hash > s.hash })
	for n := end - 1; n >= 0 && len(s.found) < s.limit; n-- {
		k := read(n)
		if err != nil || k.hash != s.hash {
			return err
		}
		if err := s.take(k); err != nil {
			return err
		}
	}
	return err
}

// take adds the message of a key to the result if it matches the query.
func (s *keySearch) take(k keyRow) error {
	p, err := s.x.At(Queue{s.topic, k.queue}, k.offset)
	if errors.Is(err, ErrNotFound) { // trimmed, or another topic and key with the same hash
		return nil
	}
	if err != nil {
		return err
	}
	t, n := p.Time.UnixNano(), len(s.found)
	if p.Position != k.position || t < s.since || t >= s.end {
		return nil
	}
	if n > 0 && s.found[n-1].Position == p.Position { // it has the key twice
		return nil
	}
	s.found = append(s.found, p)
	return nil
}
