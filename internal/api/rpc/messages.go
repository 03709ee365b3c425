package rpc

import (
	"errors"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/limits/kvlimit"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// MaxStreamWait is the longest that a node lets one VerbReadStream or VerbWaitStreams wait. A client
// that wants to wait longer asks again.
const MaxStreamWait = time.Hour

// ReadStreamArgs reads a page of a store's stream. AnyReplica is as in GetArgs.
type ReadStreamArgs struct {
	Stream string
	model.StreamReadOptions
	AnyReplica bool
}

// WaitStreamsArgs waits for any of many streams. AnyReplica is as in GetArgs.
type WaitStreamsArgs struct {
	model.StreamWaitOptions
	AnyReplica bool
}

// StreamsArgs lists a store's streams. AnyReplica is as in GetArgs.
type StreamsArgs struct {
	model.StreamListOptions
	AnyReplica bool
}

// The types of package kv/model for streams, as messages.
type (
	// StreamPage answers ReadStreamArgs. The name of the stream is sent once, in Info.
	StreamPage model.StreamPage
	// StreamList answers StreamsArgs.
	StreamList model.StreamList
	// WaitStreamsResult answers WaitStreamsArgs.
	WaitStreamsResult model.StreamWaitResult

	streamCursor  model.StreamCursor
	cursorIndex   int
	streamFetch   model.StreamFetch
	streamInfo    model.StreamInfo
	streamMessage model.Message
	header        model.Header
	// streamOp is the part of an operation that only those on streams have. As an array of its own it
	// puts the headers at a depth where shape.count counts them for the memory budget.
	streamOp model.Op
)

func (a *ReadStreamArgs) fields(c *codec) {
	c.string(&a.Stream)
	number(c, &a.Offset)
	c.bool(&a.SkipRemoved)
	c.time(&a.Time)
	number(c, &a.Generation)
	c.int(&a.Limit)
	c.int(&a.MaxBytes)
	c.duration(&a.Wait)
	readLevel(c, &a.Level)
	c.bool(&a.AnyReplica)
	number(c, &a.Seen)
}

func (p *StreamPage) fields(c *codec) {
	listAs(c, &p.Messages, asStreamMessage)
	number(c, &p.Next)
	c.message((*streamInfo)(&p.Info))
	number(c, &p.Applied)
	number(c, &p.Revision)
	for i := 0; c.out == nil && i < len(p.Messages); i++ {
		p.Messages[i].Stream = p.Info.Name
	}
}

func asStreamMessage(m *model.Message) Message { return (*streamMessage)(m) }

func (m *streamMessage) fields(c *codec) {
	number(c, &m.Offset)
	number(c, &m.Revision)
	c.time(&m.Time)
	c.sharedBytes(&m.Key)
	listAs(c, &m.Headers, headerMessage)
	c.sharedBytes(&m.Body)
}

// sized is a message that can estimate its encoded length. The estimate errs low, because the budget counts only the
// part of a buffer that is used.
type sized interface{ size() int }

func (p *StreamPage) size() int { return sizeOf(p.Messages) }

func (a *WaitStreamsArgs) size() (bytes int) {
	const leastOverhead = 4
	for i := range a.Cursors {
		bytes += leastOverhead + len(a.Cursors[i].Stream)
	}
	return bytes
}

func (r *WaitStreamsResult) size() (bytes int) {
	for i := range r.Fetched {
		bytes += sizeOf(r.Fetched[i].Messages)
	}
	return bytes
}

func sizeOf(messages []model.Message) (bytes int) {
	const leastOverhead = 16 // an empty message, most of which is its time
	for i := range messages {
		bytes += leastOverhead + messages[i].Size() - kvlimit.ItemOverheadBytes
	}
	return bytes
}

func (h *header) fields(c *codec) {
	c.string(&h.Name)
	c.string(&h.Value)
}

func (a *WaitStreamsArgs) fields(c *codec) {
	listAs(c, &a.Cursors, func(s *model.StreamCursor) Message { return (*streamCursor)(s) })
	c.duration(&a.Wait)
	readLevel(c, &a.Level)
	c.bool(&a.AnyReplica)
	number(c, &a.Seen)
	c.int(&a.MaxBytes)
}

func (s *streamCursor) fields(c *codec) {
	c.string(&s.Stream)
	number(c, &s.Offset)
	number(c, &s.Generation)
}

func (r *WaitStreamsResult) fields(c *codec) {
	listAs(c, &r.Ready, func(i *int) Message { return (*cursorIndex)(i) })
	number(c, &r.Applied)
	listAs(c, &r.Fetched, func(f *model.StreamFetch) Message { return (*streamFetch)(f) })
}

// fields sends neither the name of the stream nor the details of an error that the cursor has.
func (f *streamFetch) fields(c *codec) {
	c.int(&f.Cursor)
	listAs(c, &f.Messages, asStreamMessage)
	deleted := errors.Is(f.Err, model.ErrStreamDeleted)
	c.bool(&deleted)
	var first uint64
	if removed, ok := errors.AsType[*model.OffsetError](f.Err); ok {
		first = removed.First
	}
	number(c, &first)
	switch {
	case c.out != nil:
	case deleted:
		f.Err = model.ErrStreamDeleted
	case first > 0:
		f.Err = &model.OffsetError{First: first}
	}
}

func (i *cursorIndex) fields(c *codec) { c.int((*int)(i)) }

func (a *StreamsArgs) fields(c *codec) {
	c.string(&a.Prefix)
	c.string(&a.After)
	c.int(&a.Limit)
	readLevel(c, &a.Level)
	c.bool(&a.AnyReplica)
}

func (l *StreamList) fields(c *codec) {
	listAs(c, &l.Streams, func(i *model.StreamInfo) Message { return (*streamInfo)(i) })
	c.bool(&l.More)
	retention(c, &l.DefaultRetention)
}

func (i *streamInfo) fields(c *codec) {
	c.string(&i.Name)
	number(c, &i.Generation)
	number(c, &i.First)
	number(c, &i.Next)
	number(c, &i.Bytes)
	retention(c, &i.Retention)
}

func (o *streamOp) fields(c *codec) {
	c.string(&o.Stream)
	listAs(c, &o.Headers, headerMessage)
	r := markRemoveConsumed(o.Retention)
	retention(c, &r)
	if c.out == nil {
		o.Retention = markRemoveConsumed(r)
	}
	number(c, &o.Offset)
}

// markRemoveConsumed makes the age limit negative, or positive again. A server that would ignore
// RemoveConsumed then refuses the operation.
func markRemoveConsumed(r model.Retention) model.Retention {
	if r.RemoveConsumed {
		r.KeepFor = ^r.KeepFor
	}
	return r
}

// retention sends KeepFor in nanoseconds: rounded to 0, it would mean no limit.
func retention(c *codec, r *model.Retention) {
	c.int64((*int64)(&r.KeepFor))
	number(c, &r.KeepBytes)
	c.bool(&r.RemoveConsumed)
}

func headerMessage(h *model.Header) Message { return (*header)(h) }
