package rpc

import (
	"bytes"
	"errors"
	"fmt"
	"net"
	"os"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/limits/budget"
	"github.com/ledgerkv/ledgerkv/internal/base/wire"
)

// flushBytes is roughly how much is written under one deadline. Frames are staged up to this size.
const flushBytes = 1 << 20

// outgoing is a frame that waits to be written.
type outgoing struct {
	kind uint8
	// content is the head, of headBytes, and the body. Once it is queued it belongs to the outbox.
	content   *buffer
	headBytes int
	// claim, when not nil, is the state of a request. A withdrawn one is not written.
	claim *atomic.Uint32
	// took is how many bytes of the outbox's capacity a client's frame holds.
	took int
	// hold is the memory of a node's frame, which is released once the frame is written.
	hold *budget.Hold
}

// maxPooledBytes is the largest buffer that is reused for another frame.
const maxPooledBytes = 4 << 10

// pages has the memory of larger frames. It is sorted by size, because a small frame in a large buffer would hold more
// than the budget counts.
var pages wire.Pool

// newFrame encodes a frame. Either part may be nil.
func newFrame(kind uint8, head, body Message) outgoing {
	b := buffers.Get().(*buffer)
	if s, ok := body.(sized); ok {
		if size := s.size(); size > maxPooledBytes {
			b.Buffer = *bytes.NewBuffer(pages.Get(size))
		}
	}
	b.Reset()
	if head != nil {
		b.codec.write(head)
	}
	f := outgoing{kind: kind, content: b, headBytes: b.Len()}
	if body != nil {
		b.codec.write(body)
	}
	return f
}

func (f *outgoing) head() []byte { return f.content.Bytes()[:f.headBytes] }
func (f *outgoing) body() []byte { return f.content.Bytes()[f.headBytes:] }

// size returns the frame's size on the wire, in bytes.
func (f *outgoing) size() int { return wire.HeaderSize + f.content.Len() }

// recycle releases the frame's memory. REQUIRES: it was flushed, or will not be written.
func (f *outgoing) recycle() {
	if f.content.Cap() <= maxPooledBytes {
		buffers.Put(f.content)
	} else {
		pages.Put(f.content.Bytes())
	}
}

// The states of a request that waits to be written.
const (
	claimWaiting uint32 = iota
	claimWritten
	claimWithdrawn
)

// outbox queues frames; one goroutine writes all that are queued in one system call. If other calls
// are about to add frames, it yields first, since a write costs more than that. A peer that
// doesn't read ends the connection. A client's outbox is limited in bytes, and put waits while it is
// full. A node's is bounded by its memory budget instead.
type outbox struct {
	conn     net.Conn
	writer   *wire.Writer
	limits   wire.Limits
	timeout  time.Duration
	capacity *semaphore
	// stop ends put and run at once.
	stop <-chan struct{}
	wake chan struct{}

	// otherCalls reports whether there are calls whose frames may come soon.
	otherCalls func() bool

	mu     sync.Mutex
	queue  []outgoing
	closed bool
}

func newOutbox(
	conn net.Conn, limits wire.Limits, room int, timeout time.Duration, stop <-chan struct{},
	otherCalls func() bool,
) *outbox {
	return &outbox{
		conn:       conn,
		writer:     wire.NewWriter(conn, limits),
		limits:     limits,
		timeout:    timeout,
		capacity:   newSemaphore(room),
		stop:       stop,
		otherCalls: otherCalls,
		wake:       make(chan struct{}, 1),
	}
}

// close drops the queue.
func (o *outbox) close() {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.closed, o.queue = true, nil
}

// put queues a request for a group, waiting for space. It returns false if the connection ends or cancel is
// closed first.
func (o *outbox) put(f outgoing, group string, cancel <-chan struct{}) (ok bool) {
	if f.took, ok = o.capacity.take(f.size(), group, o.stop, cancel); ok {
		o.push(f)
	}
	return ok
}

// offer queues a frame if there is space for it now.
func (o *outbox) offer(f outgoing) bool {
	took, ok := o.capacity.try(f.size())
	if ok {
		f.took = took
		o.push(f)
	}
	return ok
}

// push queues a frame even if the outbox is full.
func (o *outbox) push(f outgoing) {
	o.mu.Lock()
	if !o.closed {
		o.queue = append(o.queue, f)
	}
	o.mu.Unlock()
	select {
	case o.wake <- struct{}{}:
	default:
	}
}

// swap returns the queue and replaces it with an empty slice.
func (o *outbox) swap(empty []outgoing) []outgoing {
	o.mu.Lock()
	defer o.mu.Unlock()
	batch := o.queue
	o.queue = empty
	return batch
}

// run writes until the connection's end, or an error.
func (o *outbox) run() error {
	defer o.close()
	var spare []outgoing
	for {
		batch := o.swap(spare[:0])
		if len(batch) == 0 {
			select {
			case <-o.wake:
				if o.otherCalls() {
					runtime.Gosched()
				}
			case <-o.stop:
				return nil
			}
		} else if err := o.write(batch); err != nil {
			return err
		}
		spare = batch
	}
}

// write writes a batch with as few system calls as its size allows.
func (o *outbox) write(batch []outgoing) error {
	flushed := 0
	for i := range batch {
		f := &batch[i]
		if f.claim == nil || f.claim.CompareAndSwap(claimWaiting, claimWritten) {
			if err := o.writer.Append(f.kind, true, f.head(), f.body()); err != nil {
				return err
			}
		}
		if o.writer.Staged() >= flushBytes || i == len(batch)-1 {
			if err := o.flush(batch[flushed : i+1]); err != nil {
				return err
			}
			flushed = i + 1
		}
	}
	return nil
}

// flush writes the staged frames and releases their memory.
func (o *outbox) flush(staged []outgoing) error {
	timeout := timeoutFor(o.writer.Staged(), o.timeout)
	if err := o.conn.SetWriteDeadline(time.Now().Add(timeout)); err != nil {
		return err
	}
	if err := o.writer.Flush(); err != nil { // the connection ends, so the space need not be released
		if errors.Is(err, os.ErrDeadlineExceeded) {
			return fmt.Errorf("%w: for %v: %w", ErrSlowReader, timeout, err)
		}
		return err
	}
	took := 0
	for i := range staged {
		f := &staged[i]
		took += f.took
		f.recycle()
		if f.hold != nil {
			f.hold.Release()
		}
	}
	clear(staged)
	if took > 0 {
		o.capacity.give(took)
	}
	return nil
}
