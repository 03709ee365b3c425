package txn

import (
	"context"
	"fmt"
	"slices"
	"sync"

	"github.com/ledgerkv/ledgerkv/internal/api/txscope"
)

// Goroutines may share a Tx, so each call locks the attempt. The lock is never held while the program's code runs,
// since that may use the Tx too. Such code is the body of a loop, and any request, which may pass through a wrapper of
// the DB. Package table calls codecs and index functions between its calls of the Tx.

// mode says how calls on one handle of an attempt behave. It is 0 in the handle that the program gets.
type mode uint8

const (
	// untracked marks reads that the commit does not check.
	untracked mode = 1 << iota
	// locked marks the handle on which a call continues once it has the lock.
	locked
	// owner marks the handle of the code that runs the attempt. That needs no lock, as it runs between calls.
	owner
)

// sharing is the part of an attempt that lets goroutines share it.
type sharing struct {
	// handles are indexed by their mode.
	handles [owner + 1]Tx

	mu sync.Mutex
	// requests counts the calls that are in unlocked, and writing has the writes in progress, newest first.
	requests int
	writing  []tableWrite
	// ended is signaled when a request or a table's write ends.
	ended sync.Cond
}

// tableWrite is a write to a table. Only a table's newest write runs; its others are in a callback.
type tableWrite struct {
	table  string
	number uint64 // see txscope.Callers
	awaits string // the table that its callback is waiting for, if any
}

// newTx returns the owner's handle of a new attempt.
func newTx(s *state) *Tx {
	for i := range s.handles {
		s.handles[i] = Tx{s, mode(i)}
	}
	s.ended.L = &s.mu
	return &s.handles[owner]
}

// guard holds the lock of an attempt. It is zero for a call that needs none.
type guard struct{ mu *sync.Mutex }

// lock begins a call, and returns the handle that the caller may use until it unlocks the guard.
func (tx *Tx) lock() (*Tx, guard) {
	if tx.state == nil { // A program's tests may pass a zero Tx to a function that only writes.
		tx.state = newTx(new(state)).state
	}
	if tx.mode&(locked|owner) != 0 {
		return tx, guard{}
	}
	tx.mu.Lock()
	return &tx.handles[tx.mode|locked], guard{&tx.mu}
}

// Unlock ends the call.
func (g guard) Unlock() {
	if g.mu != nil {
		g.mu.Unlock()
	}
}

// Yield releases the lock while it calls the body of a program's loop.
func (g guard) Yield(body func() bool) bool {
	if g.mu != nil {
		g.mu.Unlock()
		defer g.mu.Lock()
	}
	return body()
}

// unlocked releases the lock during a request. Other calls may change the attempt meanwhile, so request may use only
// its ctx and db, and the caller has to check again what it has seen before.
func (tx *Tx) unlocked(request func()) {
	if tx.mode&locked != 0 {
		tx.requests++
		tx.mu.Unlock()
		defer tx.endRequest()
	}
	request()
}

func (tx *Tx) endRequest() {
	tx.mu.Lock()
	tx.requests--
	tx.ended.Broadcast()
}

// endCall ends the program's use of the attempt. If its function has left a goroutine behind, each call of that is
// either complete before the commit, or fails with ErrDone.
func (tx *Tx) endCall() {
	defer tx.hold.Stop() // A goroutine's read may still start it.
	tx, guard := tx.handles[0].lock()
	defer guard.Unlock()
	if tx.pinned {
		tx.unlocked(tx.hold.Stop) // A renewal passes through wrappers of the DB, so it ends while they may use the Tx.
	}
	for tx.requests > 0 || len(tx.writing) > 0 {
		tx.ended.Wait()
	}
	tx.done.Store(true)
}

// BeginWrite implements txscope.Buffer.
func (r *reader) BeginWrite(table string) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.newestWrite(table) >= 0 {
		if err := r.awaitTable(table); err != nil {
			return fmt.Errorf("table %s: waiting for another write to it in the same transaction: %w", table, err)
		}
	}
	r.writing = slices.Insert(r.writing, 0, tableWrite{table: table})
	return nil
}

// awaitTable waits until no write to a table can run beside the caller's. REQUIRES: mu.
func (r *reader) awaitTable(table string) error {
	stop := context.AfterFunc(r.ctx, func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.ended.Broadcast()
	})
	defer stop()
	callers := txscope.Callers()
	// Only a new wait can close a cycle, so this check need not be repeated, and the chain always ends.
	for i := r.newestWrite(table); i >= 0 && r.ctx.Err() == nil; i = r.newestWrite(r.writing[i].awaits) {
		if slices.Contains(callers, r.writing[i].number) {
			r.scope.Reentered.Store(true)
			return nil // The table's write can't continue before the caller returns.
		}
	}
	setAwaits := func(awaited string) {
		for i, write := range r.writing {
			if slices.Contains(callers, write.number) {
				r.writing[i].awaits = awaited
			}
		}
	}
	setAwaits(table)
	defer setAwaits("")
	for r.newestWrite(table) >= 0 && r.ctx.Err() == nil {
		r.ended.Wait()
	}
	return r.ctx.Err()
}

// newestWrite returns an index into writing, or -1. REQUIRES: mu.
func (s *sharing) newestWrite(table string) int {
	return slices.IndexFunc(s.writing, func(write tableWrite) bool { return write.table == table })
}

// NumberWrite implements txscope.Buffer.
func (r *reader) NumberWrite(table string, number uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.writing[r.newestWrite(table)].number = number
}

// EndWrite implements txscope.Buffer.
func (r *reader) EndWrite(table string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	i := r.newestWrite(table)
	r.writing = slices.Delete(r.writing, i, i+1)
	r.ended.Broadcast()
}

// Lock implements txscope.Buffer.
func (r *reader) Lock() any {
	r.mu.Lock()
	return &r.handles[locked]
}

// Unlock implements txscope.Buffer.
func (r *reader) Unlock() { r.mu.Unlock() }

// Wrote implements txscope.Buffer.
func (r *reader) Wrote(key []byte) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.buffer.Wrote(key)
}

// Cached implements txscope.Buffer.
func (r *reader) Cached(key []byte) (value []byte, ok bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.buffer.Cached(key)
}
