package replica

import (
	"sync"

	"github.com/ledgerkv/ledgerkv/internal/node/links"
	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/raft"
)

// inbound is a peer's message that the receiver has checked.
type inbound struct {
	message raft.Message
	// records are those of an append, each verified, chained to each other.
	records []ledger.Record
	bytes   int
	// frame holds the records; nil for other messages than appends.
	frame *links.ReceivedFrame
	// disconnected marks the end of a connection with message.From. There is no message then.
	disconnected bool
	// ages, if set, are those that a leader has shared. There is no message then.
	ages *[]byte
}

// inbox carries peers' messages to the Raft loop, and is bounded in bytes. Beyond the limit they are
// dropped, as a network would drop them.
type inbox struct {
	limit int // bytes

	mu    sync.Mutex
	items []inbound
	spare []inbound
	bytes int
}

const inboundCost = 256

func (q *inbox) push(m inbound) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.bytes+inboundCost+m.bytes > q.limit && len(q.items) > 0 {
		return false
	}
	q.items = append(q.items, m)
	q.bytes += inboundCost + m.bytes
	return true
}

// take empties the inbox. The result is valid until the next take.
func (q *inbox) take() []inbound {
	q.mu.Lock()
	defer q.mu.Unlock()
	clear(q.spare)
	taken := q.items
	q.items = q.spare[:0]
	q.spare = taken
	q.bytes = 0
	return taken
}
