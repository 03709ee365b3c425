package kvmachine

import (
	"context"

	"github.com/ledgerkv/ledgerkv/kv/model"
)

// waitingCursors has the cursors of all calls of AwaitCursors, as a doubly linked list for each stream. So a
// commit visits only the cursors of the streams that it has changed. committedStreams.mu guards it.
type waitingCursors map[string]*waitingCursor

type waitingCursor struct {
	*model.StreamCursor
	ready bool
	// wake ends the call that the cursor belongs to.
	wake           context.CancelFunc
	previous, next *waitingCursor
}

func (all waitingCursors) add(w *waitingCursor) {
	w.next = all[w.Stream]
	if w.next != nil {
		w.next.previous = w
	}
	all[w.Stream] = w
}

func (all waitingCursors) remove(w *waitingCursor) {
	if w.next != nil {
		w.next.previous = w.previous
	}
	switch {
	case w.previous != nil:
		w.previous.next = w.next
	case w.next != nil:
		all[w.Stream] = w.next
	default:
		delete(all, w.Stream)
	}
}

// update tells the cursors of a stream its new state.
func (all waitingCursors) update(name string, info *model.StreamInfo) {
	for w := all[name]; w != nil; w = w.next {
		w.ready = isReady(w.StreamCursor, info)
		if w.ready {
			w.wake()
		}
	}
}

func (all waitingCursors) wakeAll() {
	for _, first := range all {
		for w := first; w != nil; w = w.next {
			w.wake()
		}
	}
}

// isReady implements the rule of model.StreamCursor. The info of a missing stream is zero.
func isReady(cursor *model.StreamCursor, info *model.StreamInfo) bool {
	deleted := cursor.Generation != 0 && cursor.Generation != info.Generation
	return deleted || cursor.Offset < info.Next
}

// checkCursors finds the ready cursors. REQUIRES: mu.
func (c *committedStreams) checkCursors(cursors []model.StreamCursor) model.StreamWaitResult {
	result := model.StreamWaitResult{Applied: c.applied}
	var missing model.StreamInfo
	for i := range cursors {
		info := &missing
		if v := c.named[cursors[i].Stream]; v != nil {
			info = &v.committed.info
		}
		if isReady(&cursors[i], info) {
			result.Ready = append(result.Ready, i)
		}
	}
	return result
}

// AwaitCursors blocks until a cursor becomes ready or ctx ends, which is not an error. It returns the cursors
// that are ready by then. There may be none, because a deletion can follow an append. It fails as Stream does.
func AwaitCursors(ctx context.Context, m *Machine, cursors []model.StreamCursor) (model.StreamWaitResult, error) {
	var result model.StreamWaitResult
	err := m.readStreams(func(c *committedStreams) { result = c.checkCursors(cursors) })
	if err != nil || len(result.Ready) > 0 || ctx.Err() != nil {
		return result, err
	}
	ctx, wake := context.WithCancel(ctx)
	defer wake()
	waiting := make([]waitingCursor, len(cursors))

	c := &m.streams.committed
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.applied != result.Applied { // A commit between the two locks has woken nobody.
		result = c.checkCursors(cursors)
	}
	if c.stopped != nil || len(result.Ready) > 0 {
		return result, c.stopped
	}
	if c.cursors == nil {
		c.cursors = waitingCursors{}
	}
	for i := range waiting {
		waiting[i] = waitingCursor{StreamCursor: &cursors[i], wake: wake}
		c.cursors.add(&waiting[i])
	}

	c.mu.Unlock()
	<-ctx.Done()
	c.mu.Lock()

	for i := range waiting {
		c.cursors.remove(&waiting[i])
		if waiting[i].ready {
			result.Ready = append(result.Ready, i)
		}
	}
	result.Applied = c.applied
	return result, c.stopped
}
