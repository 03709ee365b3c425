package logging

import (
	"context"
	"fmt"
	"log/slog"
	"reflect"
	"sync/atomic"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/base/fault"
)

// Queued returns a logger that never waits for l's handler, and a flush function. flush waits until
// all queued lines are written, but at most two seconds for a stuck handler and ten for a slow one.
// The caller must flush before it returns to its user, or before the process exits.
//
// If l is already wrapped, Queued returns l itself and a flush that does nothing. Flushing is then up
// to the code that wrapped it.
func Queued(l *slog.Logger) (queued *slog.Logger, flush func()) {
	inner := l.Handler()
	if _, wrapped := inner.(*handler); wrapped || inner == slog.DiscardHandler {
		return l, func() {}
	}
	q := &queue{}
	q.root = &handler{queue: q, inner: inner}
	return slog.New(q.root), q.flush
}

// handler queues lines for inner.
type handler struct {
	queue *queue
	inner slog.Handler
	// refused is inner's latest refusal, or nil.
	refused atomic.Pointer[refusal]
}

// refusal records that a handler discards lines up to a level. It expires at the time again,
// because levels can change.
type refusal struct {
	level slog.Level
	again time.Time
}

// askInterval is how often a handler is asked about a level that it has refused.
const askInterval = 100 * time.Millisecond

// Enabled doesn't call inner, because some handlers take the same lock in Enabled that they hold
// while they write. It assumes that a line is wanted, and the queue's goroutine asks inner. That
// answer is cached for later lines.
func (h *handler) Enabled(_ context.Context, level slog.Level) bool {
	r := h.refused.Load()
	if r == nil || level > r.level {
		return true
	}
	now := time.Now()
	return now.After(r.again) && h.refused.CompareAndSwap(r, &refusal{r.level, now.Add(askInterval)})
}

// refuses reports whether inner is known to discard lines of this level.
func (h *handler) refuses(level slog.Level) bool {
	r := h.refused.Load()
	return r != nil && level <= r.level
}

// Handle queues a copy of the record.
func (h *handler) Handle(ctx context.Context, r slog.Record) error {
	l := line{
		to:     h,
		ctx:    ctx,
		record: slog.NewRecord(r.Time, r.Level, r.Message, r.PC),
		bytes:  lineCost + len(r.Message),
	}
	r.Attrs(func(a slog.Attr) bool {
		a.Value = immutableValue(a.Value)
		l.record.AddAttrs(a)
		l.bytes += size(a)
		return true
	})
	h.queue.push(l)
	return nil
}

// WithAttrs returns a handler for the same queue. It passes the attributes to inner immediately.
func (h *handler) WithAttrs(attrs []slog.Attr) slog.Handler {
	return &handler{queue: h.queue, inner: h.inner.WithAttrs(attrs)}
}

// WithGroup returns a handler for the same queue.
func (h *handler) WithGroup(name string) slog.Handler {
	return &handler{queue: h.queue, inner: h.inner.WithGroup(name)}
}

// write passes a line to its handler, if that is enabled for the line's level.
func (l *line) write() {
	h, level := l.to, l.record.Level
	if !h.inner.Enabled(l.ctx, level) {
		h.refused.Store(&refusal{level, time.Now().Add(askInterval)})
		return
	}
	if h.refuses(level) {
		h.refused.Store(nil)
	}
	if h.inner.Handle(l.ctx, l.record) != nil { // a full disk or a closed pipe
		dropped.Add(1)
	}
}

// immutableValue returns an immutable copy of a value.
func immutableValue(v slog.Value) slog.Value {
	v = v.Resolve()
	switch v.Kind() {
	case slog.KindGroup:
		settled := make([]slog.Attr, 0, len(v.Group()))
		for _, a := range v.Group() {
			settled = append(settled, slog.Attr{Key: a.Key, Value: immutableValue(a.Value)})
		}
		return slog.GroupValue(settled...)
	case slog.KindAny:
		return immutableAny(v)
	}
	return v
}

// immutableAny converts a value that refers to mutable data to the text that slog's TextHandler would
// print. Errors are kept; see the package comment.
func immutableAny(v slog.Value) slog.Value {
	if err, is := v.Any().(error); is {
		return fault.LogValue(err)
	}
	switch x := reflect.ValueOf(v.Any()); x.Kind() {
	case reflect.Pointer, reflect.Map, reflect.Slice:
		if !x.IsNil() {
			return slog.StringValue(fmt.Sprintf("%+v", v.Any()))
		}
	}
	return v
}

// size estimates the memory of an attribute's text.
func size(a slog.Attr) int {
	bytes := len(a.Key)
	switch a.Value.Kind() {
	case slog.KindString:
		bytes += len(a.Value.String())
	case slog.KindGroup:
		for _, inner := range a.Value.Group() {
			bytes += size(inner)
		}
	case slog.KindAny:
		if err, ok := a.Value.Any().(error); ok {
			bytes += len(fault.Text(err))
		}
	}
	return bytes
}
