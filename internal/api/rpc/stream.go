package rpc

import (
	"context"
	"io"
	"math/rand/v2"
	"sync"
	"time"
)

// streamParts is how many parts a stream lets the node send ahead.
const streamParts = 16

// grantParts is how many of them are granted again at a time.
const grantParts = streamParts * 3 / 4

// Stream is a request with many answers. The node sends only as many as the client has granted. It
// is not safe for concurrent use, except for Close.
type Stream struct {
	conn   *Conn
	id     uint64
	call   *pendingCall
	cancel chan struct{}
	once   sync.Once
	ended  error
	// granted counts the parts consumed since the last grant. The next grant is sent early parts
	// sooner than usual.
	granted, early uint32
}

// Conn returns the stream's connection.
func (s *Stream) Conn() *Conn { return s.conn }

// Stream sends a request whose answer comes in parts. ctx applies only to sending the request. The
// stream has no deadline.
func (c *Conn) Stream(ctx context.Context, group string, verb Verb, args Message) (*Stream, error) {
	return c.StreamAt(ctx, 0, Target{Name: group}, verb, args)
}

// StreamAt is like Stream, for streams that may be idle for a long time. The stream ends if
// the node sends nothing on the connection for silence, despite being asked for keep-alives. A
// silence of 0 means no limit.
func (c *Conn) StreamAt(
	ctx context.Context, silence time.Duration, group Target, verb Verb, args Message,
) (*Stream, error) {
	head := requestHead{Verb: verb, Credit: streamParts}
	call, err := c.begin(ctx, Timeouts{Silence: silence}, group, &head, args)
	if err != nil {
		return nil, err
	}
	s := &Stream{conn: c, id: head.ID, call: call, cancel: make(chan struct{})}
	if verb == VerbWatch {
		// Without jitter, all watchers of a key would send their grants on the same change, which
		// would then take twice as long.
		s.early = rand.Uint32N(grantParts)
	}
	return s, nil
}

// Next waits for the next part, which fills part (a pointer). After the last it returns io.EOF. It
// fails with *Error or *CallError, as Call does; then the stream has ended. A ctx that is done ends
// the wait and not the stream.
func (s *Stream) Next(ctx context.Context, part Message) error {
	if s.ended != nil {
		return s.ended
	}
	var a answer
	select {
	case a = <-s.call.answers:
	default:
		select {
		case a = <-s.call.answers:
		case <-ctx.Done():
			return &CallError{Sent: true, Err: ctx.Err()}
		case <-s.cancel:
			return s.end(&CallError{Sent: true, Err: ErrClosed})
		}
	}
	if a.err != nil {
		return s.end(&CallError{Sent: true, Err: a.err})
	}
	if !a.head.More {
		if a.head.Code == CodeOK {
			return s.end(io.EOF)
		}
		return s.end(a.decode(nil))
	}
	if err := a.decode(part); err != nil {
		s.Close()
		return s.end(err)
	}
	s.grant()
	return nil
}

func (s *Stream) end(err error) error {
	s.ended = err
	return err
}

// grant returns the credit for a consumed part. It batches most of the window into one grant,
// because a grant costs both sides as much as a part.
func (s *Stream) grant() {
	if s.granted++; s.granted+s.early >= grantParts {
		s.conn.control(kindCredit, &creditHead{ID: s.id, Parts: s.granted})
		s.granted, s.early = 0, 0
	}
}

// Close ends the stream and tells the node. Calling it again does nothing.
func (s *Stream) Close() {
	s.once.Do(func() {
		close(s.cancel)
		s.conn.mu.Lock()
		_, waiting := s.conn.calls[s.id]
		delete(s.conn.calls, s.id)
		s.conn.mu.Unlock()
		s.conn.closeIfDrained()
		if waiting {
			s.conn.control(kindCancel, &cancelHead{ID: s.id})
		}
	})
}
