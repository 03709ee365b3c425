package openbatch

import (
	"context"
	"errors"
	"math"
	"time"
)

const (
	// stepWait is how long a read waits for the step to end before it asks for a commit. Most steps end sooner, so
	// readers don't make their batches shorter.
	stepWait = 5 * time.Millisecond
	// commitWait limits how long a read is held. It may need no quorum, whereas the commit does.
	commitWait = time.Second
	// stuckWait is how long a step may run after the commit has failed, before it is taken to be waiting for a read.
	// The earlier steps can be repeated only after it has ended, so that read would wait forever.
	stuckWait = 30 * time.Second
)

var errOwnAppend = errors.New("stream: the read waits for appends that a consumer in this process has failed to " +
	"commit; a handler that returns this error is called again, and other callers can read again")

// Key is the context key under which a step's context has its *Batch.
type Key struct{}

type beganKey struct{}

// Following returns a context for a series of reads that begins now, and so belongs to no later step.
func Following(ctx context.Context) context.Context {
	return context.WithValue(ctx, beganKey{}, tickets.Load())
}

// Unrelated returns a context for reads that need no append of an open batch.
func Unrelated(ctx context.Context) context.Context {
	return context.WithValue(ctx, beganKey{}, uint64(0))
}

// BeforeRead must be called before a stream is read from a store. waits says whether the read waits for messages.
// It fails only if ctx ends, or if a step itself would wait for appends that have failed to commit.
func BeforeRead(ctx context.Context, store Store, stream string, waits bool) (Read, error) {
	if origin, ok := ctx.Value(originKey{}).(*Origin); ok {
		origin.store.Store(new(store))
	}
	held := heldReads(ctx, store, stream)
	for _, r := range held {
		if err := r.await(ctx, waits); err != nil {
			return nil, err
		}
	}
	return held, nil
}

// Read has the steps that may be waiting for a read.
type Read []heldRead

// BeforeWait is BeforeRead for a number of streams.
func BeforeWait(ctx context.Context, store Store, streams int, name func(int) string, waits bool) (read Read, _ error) {
	appenders.RLock()
	if len(appenders.byStream) == 0 {
		streams = min(streams, 1) // No read is held, but the origin must learn the store.
	}
	appenders.RUnlock()
	for i := range streams {
		held, err := BeforeRead(ctx, store, name(i), waits)
		if err != nil {
			return nil, err
		}
		read = append(read, held...)
	}
	return read, nil
}

// Err returns an error if a read that has found no message must not wait any longer.
func (read Read) Err() error {
	if read.Limit(stuckWait) <= 0 {
		return errOwnAppend
	}
	return nil
}

// Limit shortens a wait so that the caller can call Err in time.
func (read Read) Limit(wait time.Duration) time.Duration {
	for _, r := range read {
		switch {
		case isClosed(r.stepEnded):
		case !r.store.mayBe(r.batch.Store): // A new client learns its cluster only during its first read.
		case !isClosed(r.settled):
			wait = min(wait, stuckWait)
		case !r.failedAt.IsZero():
			wait = min(wait, stuckWait-time.Since(r.failedAt))
		}
	}
	return wait
}

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

// heldRead is a read that has begun during a step of a batch.
type heldRead struct {
	*hold
	batch *Batch
	store Store
	began time.Time
}

func heldReads(ctx context.Context, store Store, stream string) (held []heldRead) {
	appenders.RLock()
	defer appenders.RUnlock()
	for b := range appenders.byStream[stream] {
		if !store.mayBe(b.Store) {
			continue
		}
		began, ok := ctx.Value(beganKey{}).(uint64)
		if !ok {
			began = math.MaxUint64
		}
		if h := b.holdFor(began); h != nil {
			held = append(held, heldRead{h, b, store, time.Now()})
		}
	}
	return held
}

// holdFor returns the hold of the running step, or nil if there is no step or it began after the read.
func (b *Batch) holdFor(readBegan uint64) *hold {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.step == 0 || b.step > readBegan {
		return nil
	}
	if b.hold == nil {
		b.hold = &hold{stepEnded: make(chan struct{}), settled: make(chan struct{})}
	}
	return b.hold
}

// await blocks until the read may go on.
func (r heldRead) await(ctx context.Context, waits bool) error {
	own := ctx.Value(Key{}) == r.batch || r.batch.InStep()
	var commitDue, giveUp <-chan time.Time
	if own { // The step can't end before its read, nor commit before the earlier steps.
		r.startCommit()
	} else {
		patience := r.patience(ctx)
		commitDue = time.After(min(stepWait-time.Since(r.began), patience/4)) // The commit needs most of the time.
		giveUp = time.After(patience)
	}
	for {
		select {
		case <-r.stepEnded: // So it has not used the result of this read.
			return nil
		case <-commitDue:
			r.startCommit()
		case <-r.settled:
			if r.committed {
				return nil
			}
			r.missed.Store(true)
			if own && waits { // The earlier steps can be repeated only after this one has ended.
				return errOwnAppend
			}
			return nil
		case <-giveUp:
			r.startCommit()
			r.missed.Store(true)
			return nil
		case <-ctx.Done():
			r.missed.Store(true) // The step may take the error to mean that there is no message.
			return ctx.Err()
		}
	}
}

// patience returns how much longer the read may be held. It leaves the read half of its time.
func (r heldRead) patience(ctx context.Context) time.Duration {
	limit := commitWait
	if deadline, ok := ctx.Deadline(); ok {
		limit = min(limit, deadline.Sub(r.began)/2)
	}
	if r.missed.Load() { // The step is discarded anyway.
		return 0
	}
	return limit - time.Since(r.began)
}

func (r heldRead) startCommit() {
	r.start.Do(func() {
		r.started.Store(true)
		go func() {
			defer close(r.settled)
			r.committed = r.batch.CommitFinished()
			if !r.committed {
				r.failedAt = time.Now()
			}
		}()
	})
}
