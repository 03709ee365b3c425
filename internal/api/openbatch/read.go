package openbatch

import (
	"context"
	"errors"
	"math"
	"time"
)

// A step that waits for an append of its own batch would wait forever, so its read has to fail. A read with the
// step's context fails at once. Any other may be another caller's, so it fails only if the step goes on for
// readPatience, which is longer than a handler that is merely slow should take.
const readPatience = 5 * time.Second

var errOwnAppend = errors.New("stream: the read waits for appends that a consumer in this process commits only " +
	"after its handler has returned; the handler is called again once they are committed, and others can read again")

// Key is the context key under which a step's context has its *Batch.
type Key struct{}

type beganKey struct{}

// Following returns a context for a series of reads that begins now, and so belongs to no later step.
func Following(ctx context.Context) context.Context {
	return context.WithValue(ctx, beganKey{}, tickets.Load())
}

// Unrelated returns a context for reads that no handler makes.
func Unrelated(ctx context.Context) context.Context {
	return context.WithValue(ctx, beganKey{}, uint64(0))
}

// Read lists the steps to which a read of a stream may belong, and which miss appends to that stream.
type Read []candidate

type candidate struct {
	batch *Batch
	step  uint64
	// store is the one that is read.
	store Store
	// deadline is when a read that waits for a message fails, if the step is still running.
	deadline time.Time
}

// NoteRead must be called before a stream is read from a store.
func NoteRead(ctx context.Context, store Store, stream string) (r Read) {
	if origin, ok := ctx.Value(originKey{}).(*Origin); ok {
		origin.store.Store(new(store))
	}
	appenders.RLock()
	defer appenders.RUnlock()
	for b := range appenders.byStream[stream] {
		if !store.mayBe(b.Store) {
			continue
		}
		began, patience := uint64(math.MaxUint64), readPatience
		if ticket, ok := ctx.Value(beganKey{}).(uint64); ok {
			began = ticket
		}
		if ctx.Value(Key{}) == b {
			patience = 0
		}
		if step, missedAt := b.miss(began); step != 0 {
			r = append(r, candidate{b, step, store, missedAt.Add(patience)})
		}
	}
	return r
}

// miss marks the running step and returns its ticket, unless there is none or it began after the read.
func (b *Batch) miss(readBegan uint64) (step uint64, missedAt time.Time) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.step == 0 || b.step > readBegan {
		return 0, time.Time{}
	}
	if b.missedAt.IsZero() {
		b.missedAt = time.Now()
	}
	return b.step, b.missedAt
}

// holdsBack reports whether the step still keeps appends from the read.
func (c candidate) holdsBack() bool {
	// A new client learns its cluster only during its first read, so the stores are compared again.
	if !c.store.mayBe(c.batch.Store) {
		return false
	}
	c.batch.mu.Lock()
	defer c.batch.mu.Unlock()
	return c.batch.step == c.step
}

// Err returns an error if a read that has found no message must not wait any longer.
func (r Read) Err() error {
	for _, c := range r {
		if c.holdsBack() && !time.Now().Before(c.deadline) {
			return errOwnAppend
		}
	}
	return nil
}

// Limit shortens a wait so that the caller can call Err in time.
func (r Read) Limit(wait time.Duration) time.Duration {
	for _, c := range r {
		if c.holdsBack() {
			wait = min(wait, max(time.Until(c.deadline), 0))
		}
	}
	return wait
}
