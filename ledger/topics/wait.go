package topics

import (
	"context"
	"errors"
	"fmt"

	"github.com/ledgerkv/ledgerkv/raft"
)

// waiting is the state shared by the WaitMessage calls for one queue.
type waiting struct {
	// grown is closed when the queue has another message.
	grown chan struct{}
	// calls is the number of waiting calls.
	calls int
}

// WaitMessage blocks until queue q has a message with the given offset or a higher one, or ctx is
// done. The queue need not exist yet. Use WaitMessage for long polling. It can fail with ErrClosed
// or ctx's error.
func (x *Index) WaitMessage(ctx context.Context, q Queue, offset int64) error {
	for {
		x.mu.Lock()
		if known := x.queues[q]; known != nil && known.next > offset {
			offset = known.next
			x.mu.Unlock()
			if _, next, err := x.Range(q); err != nil || next > 0 {
				return nil
			}
			continue // all of them were trimmed: wait for the next one
		}
		w := x.waiting[q]
		if w == nil {
			w = &waiting{grown: make(chan struct{})}
			x.waiting[q] = w
		}
		w.calls++
		x.mu.Unlock()
		if err := x.wait(ctx, w.grown); err != nil {
			x.mu.Lock()
			if w.calls--; w.calls == 0 && x.waiting[q] == w {
				delete(x.waiting, q)
			}
			x.mu.Unlock()
			return err
		}
	}
}

// WaitIndexed blocks until the log entry with Raft index i has been indexed, or ctx is done. Call
// it before you look up a message that you have just appended.
//
// A new leader needs the messages of earlier leaders in its index before it assigns offsets. The
// new leader should therefore append an entry and call WaitIndexed for that entry.
//
// WaitIndexed can fail with ErrClosed. If ctx is done first, the error matches ctx's error, and
// also any indexing error that [Status.Err] reports.
func (x *Index) WaitIndexed(ctx context.Context, i raft.Index) error {
	for {
		x.mu.Lock()
		if x.tip.ID.Index >= i {
			x.mu.Unlock()
			return nil
		}
		if x.progress == nil {
			x.progress = make(chan struct{})
		}
		progress := x.progress
		x.mu.Unlock()
		if err := x.wait(ctx, progress); err != nil {
			if s := x.Status(); s.Err != nil && err != ErrClosed && !errors.Is(s.Err, err) {
				return fmt.Errorf("topics: waiting for entry %d, the index is at %d: %w: %w", i, s.Indexed, err, s.Err)
			}
			return err
		}
	}
}

// wait waits for an event, ctx, or the end of the index.
func (x *Index) wait(ctx context.Context, event <-chan struct{}) error {
	select {
	case <-event:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	case <-x.stopped:
		select {
		case <-event: // It may have been the last one before.
			return nil
		default:
			return x.parseErr
		}
	case <-x.ctx.Done():
		return ErrClosed
	}
}
