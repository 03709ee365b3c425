package pebble

import (
	"sync"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2"

	"github.com/ledgerkv/ledgerkv/statemachine"
)

// writeBuffer collects the commits of all engines, and passes them to Pebble as one sorted batch.
// Pebble flushes a large batch directly, which costs a fraction of inserting each record into its
// memtable.
//
// The cache has the latest version of every buffered key, so gets and puts never need the buffer.
// Everything that iterates over Pebble drains it first. Draining never waits for the disk.
type writeBuffer struct {
	// limit is the size in bytes at which full is signaled.
	limit int
	full  chan struct{}

	// draining is held while a batch is on its way to Pebble, which keeps the batches in order.
	draining sync.Mutex
	sorter   recordSorter
	spare    []byte // the memory of the previous records
	// drained counts the batches that Pebble has. It is the generation of the last one.
	drained atomic.Uint64

	mu sync.Mutex
	// records are in the encoding of a Pebble batch.
	records []byte
	// revisions has the revision that the records take each engine to.
	revisions map[*Engine]statemachine.Revision
	// generation numbers the batches from 1.
	generation uint64
}

// commit copies writes into the buffer once there is space for them, and returns their generation.
// They take the engine to a revision, or leave it as it is if that is 0. writes must not be
// empty. See health.admit for failures.
func (e *Engine) commit(writes *pebble.Batch, rev statemachine.Revision, failures int64) (uint64, error) {
	s, b := e.store, &e.store.buffer
	if err := s.admit(writes.Len(), failures); err != nil {
		return 0, err
	}
	// Lock first: a drain after the engine is closed, as in Drop, must find its last writes.
	b.mu.Lock()
	defer b.mu.Unlock()
	if err := e.enter(); err != nil {
		return 0, err
	}
	defer s.leave()
	if len(b.records) == 0 {
		b.revisions = map[*Engine]statemachine.Revision{}
		b.generation++
	}
	records := writes.Reader()
	b.add(records)
	if rev != 0 {
		b.revisions[e] = rev
		e.added.Add(uint64(writes.Count()))
	}
	committed := s.health.noteCommit(int64(len(records)))
	e.unmeasured.Add(int64(len(records)))
	if len(b.records) >= b.limit {
		s.health.filled.Store(committed)
		notify(b.full)
	}
	return b.generation, nil
}

// add appends records. A buffer that fills up gets its whole capacity early: growing in steps would copy megabytes
// into new pages again and again, while every commit waits. REQUIRES: mu.
func (b *writeBuffer) add(records []byte) {
	if len(b.records) > b.limit/16 && cap(b.records) < b.limit {
		b.records = append(make([]byte, 0, b.limit+b.limit/4), b.records...)
	}
	b.records = append(b.records, records...)
}

// drain passes everything that was committed before the call to Pebble. The caller is between enter
// and leave.
func (s *Store) drain() error {
	s.health.waiters.Add(1)
	defer s.health.waiters.Add(-1)
	return s.passOn()
}

// passOn drains the buffer. Its sort is paced unless the store has waiters.
func (s *Store) passOn() error {
	b := &s.buffer
	b.draining.Lock()
	defer b.draining.Unlock()
	b.mu.Lock()
	records, revisions, committed := b.records, b.revisions, s.health.committed.Load()
	if len(records) == 0 {
		b.mu.Unlock()
		return s.health.err()
	}
	b.records, b.spare, b.revisions = b.spare, nil, nil
	b.mu.Unlock()
	s.health.drained.Store(committed)
	if err := s.health.check(s.applySorted(records)); err != nil {
		return err
	}
	if cap(records) <= 2*b.limit {
		b.spare = records[:0]
	} else {
		b.sorter = recordSorter{} // It has grown with the records.
	}
	b.drained.Add(1) // first: a reader that finds its revision drained must renew its iterator
	for e, rev := range revisions {
		e.drained.Store(uint64(rev))
	}
	return nil
}

func (s *Store) applySorted(records []byte) error {
	s.buffer.sorter.endStep = newPacer(s.health).endStep
	repr, err := s.buffer.sorter.batch(records)
	if err != nil {
		return err
	}
	s.noteBatch(len(records), s.buffer.sorter.largest)
	writes := s.db.NewBatch()
	defer func() { _ = writes.Close() }()
	if err := writes.SetRepr(repr); err != nil {
		return err
	}
	return writes.Commit(pebble.NoSync)
}

// drain is Store.drain for a caller that has not entered.
func (e *Engine) drain() error {
	if err := e.enter(); err != nil {
		return err
	}
	defer e.store.leave()
	return e.store.drain()
}

// drainUpTo makes sure that Pebble has the engine's changes up to a committed revision.
func (e *Engine) drainUpTo(rev statemachine.Revision) error {
	if uint64(rev) <= e.drained.Load() {
		return nil
	}
	return e.store.drain()
}

// drainLoop drains the buffer whenever it is full, so that writers don't have to wait for that.
func (s *Store) drainLoop() {
	for {
		select {
		case <-s.buffer.full:
		case <-s.health.closing:
			return
		}
		if s.enter() != nil {
			return
		}
		s.buffer.mu.Lock()
		full := len(s.buffer.records) >= s.buffer.limit
		s.buffer.mu.Unlock()
		if full {
			_ = s.passOn() // It fails only if the store has, which every other call reports.
		}
		s.leave()
	}
}
