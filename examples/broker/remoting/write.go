package remoting

import (
	"context"
	"fmt"
	"runtime"
	"sync"
	"time"
)

const (
	// maxUnwritten bounds the bytes queued for writing on a connection. Above it, no request is
	// read and no large response is built, which applies backpressure to a client that reads
	// slowly.
	maxUnwritten = 1 << 20
	// maxBacklog is the number of queued bytes at which a connection is closed. Only responses to
	// requests that were already read can reach it.
	maxBacklog = 64 << 20
	// maxPooled is the capacity of the largest buffer that is reused.
	maxPooled = 2 << 20
)

// frameBuffers hold frames until they are written. An idle connection has none.
var frameBuffers = sync.Pool{New: func() any { return new([]byte) }}

// frameWriter writes frames to a connection. Frames that are queued during a write are batched into
// the next write, because a client uses one connection for all of its producers.
type frameWriter struct {
	conn *Conn

	mu sync.Mutex
	// drained is signalled when there is less to write, or failed is set.
	drained *sync.Cond
	// waiting holds the frames that are not being written yet, or nil if there are none.
	waiting *[]byte
	// writing is set while a goroutine is writing. It checks for more frames before it exits.
	writing bool
	failed  error
}

func newFrameWriter(c *Conn) *frameWriter {
	w := &frameWriter{conn: c}
	w.drained = sync.NewCond(&w.mu)
	return w
}

// awaitCapacity blocks while too many bytes are queued for writing.
func (w *frameWriter) awaitCapacity() { _ = w.awaitCapacityUntil(context.Background()) }

// awaitCapacityUntil is awaitCapacity, but fails if ctx is done while it waits.
func (w *frameWriter) awaitCapacityUntil(ctx context.Context) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.isFull() {
		return nil
	}
	defer context.AfterFunc(ctx, func() {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.drained.Broadcast()
	})()
	for w.isFull() {
		if err := ctx.Err(); err != nil {
			return fmt.Errorf("the other side does not read: %w", err)
		}
		w.drained.Wait()
	}
	return nil
}

// isFull reports whether writers have to wait. The caller holds mu.
func (w *frameWriter) isFull() bool {
	return w.waiting != nil && (len(*w.waiting) > maxUnwritten || w.conn.Congested())
}

// queue queues a command for writing, and does not block. If the write fails, the connection is closed.
func (w *frameWriter) queue(command *Command) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.failed != nil {
		return w.failed
	}
	buffer, charged := w.waiting, 0
	if buffer == nil {
		buffer = frameBuffers.Get().(*[]byte)
	} else {
		charged = cap(*buffer)
	}
	if len(*buffer) > maxBacklog {
		w.conn.Close()
		return ErrDisconnected
	}
	frames, err := command.append(*buffer)
	if err != nil {
		return err
	}
	*buffer, w.waiting = frames, buffer
	w.conn.charge(cap(frames) - charged)
	if !w.writing {
		w.writing = true
		go w.run()
	}
	return nil
}

// run writes until no frames are queued.
func (w *frameWriter) run() {
	runtime.Gosched() // other goroutines are often about to add frames, and a write costs more
	for frames := w.take(); frames != nil; frames = w.take() {
		_ = w.conn.conn.SetWriteDeadline(time.Now().Add(writeTimeout))
		if _, err := w.conn.stream.Write(*frames); err != nil {
			w.fail(err)
		}
		w.conn.charge(-cap(*frames))
		if cap(*frames) <= maxPooled && !w.conn.Congested() {
			*frames = (*frames)[:0]
			frameBuffers.Put(frames)
		}
	}
}

// take removes and returns the queued frames. If it returns nil, the goroutine must exit.
func (w *frameWriter) take() *[]byte {
	w.mu.Lock()
	defer w.mu.Unlock()
	frames := w.waiting
	w.waiting, w.writing = nil, frames != nil
	w.drained.Broadcast()
	return frames
}

// fail closes the connection, because part of a frame may have been sent.
func (w *frameWriter) fail(err error) {
	w.conn.Close()
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.waiting != nil {
		w.conn.charge(-cap(*w.waiting))
	}
	w.waiting, w.failed = nil, fmt.Errorf("%w: %w", ErrDisconnected, err)
}
