package links

import (
	"sync"
	"sync/atomic"

	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/node/transport"
)

// ReceivedFrame is the memory of a frame with appends: its body, and the records decoded from it.
// Raft loops copy the records into their logs. When the last one has, the memory is reused.
type ReceivedFrame struct {
	body    []byte
	Records []ledger.Record
	// Users counts the receiver, and the frame's messages that wait in an inbox. A frame with a
	// message that is never processed is left to the garbage collector.
	Users atomic.Int32
}

var receivedFrames = sync.Pool{New: func() any { return new(ReceivedFrame) }}

// NewReceivedFrame returns a frame whose only user is the caller.
func NewReceivedFrame(body []byte) *ReceivedFrame {
	f := receivedFrames.Get().(*ReceivedFrame)
	f.body = body
	f.Users.Store(1)
	return f
}

// ReleaseFrame ends one use of a frame, which may be nil. Any goroutine.
func (p *Links) ReleaseFrame(f *ReceivedFrame) {
	if f == nil || f.Users.Add(-1) > 0 {
		return
	}
	if t, ok := p.Transport.(transport.Recycler); ok {
		t.Recycle(f.body)
	}
	clear(f.Records)
	f.body, f.Records = nil, f.Records[:0]
	receivedFrames.Put(f)
}
