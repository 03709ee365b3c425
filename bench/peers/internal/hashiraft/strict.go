package hashiraft

import (
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// transport is the set of interfaces that the library's transports implement.
type transport interface {
	raft.Transport
	raft.WithPreVote
	raft.WithClose
}

// strictTransport notes which requests the followers have answered. VerifyLeader also counts the
// answer to a request that left before the read arrived, and the follower may have elected another
// leader since. With this transport a read waits for the answer to a later request, as the Raft
// thesis (§6.4) asks. It is for three nodes, of which the leader and one follower are a quorum.
type strictTransport struct {
	transport
	// answer gets a token when answered has risen.
	answer chan struct{}

	mu sync.Mutex
	// round is the number of the newest round. answered is the highest round during which a request
	// was sent that a follower has accepted.
	round, answered uint64
}

func newStrictTransport(t transport) *strictTransport {
	return &strictTransport{transport: t, answer: make(chan struct{}, 1)}
}

// AppendEntries is how the library sends heartbeats.
func (t *strictTransport) AppendEntries(
	id raft.ServerID, to raft.ServerAddress, request *raft.AppendEntriesRequest,
	response *raft.AppendEntriesResponse,
) error {
	t.mu.Lock()
	round := t.round
	t.mu.Unlock()
	err := t.transport.AppendEntries(id, to, request, response)
	t.mu.Lock()
	defer t.mu.Unlock()
	if err == nil && response.Success && round > t.answered {
		t.answered = round
		select {
		case t.answer <- struct{}{}:
		default:
		}
	}
	return err
}

// askAgain is how long to wait for an answer before asking the library again. That call fails if
// the node no longer leads.
const askAgain = 10 * time.Millisecond

// verifyLeader is r.VerifyLeader, and waits until a follower has accepted a request that was sent
// after this call began. Calls must not overlap.
func (t *strictTransport) verifyLeader(r *raft.Raft) error {
	t.mu.Lock()
	t.round++
	t.mu.Unlock()
	for {
		if err := r.VerifyLeader().Error(); err != nil || t.await() {
			return err
		}
	}
}

// await waits up to askAgain for an answer in the newest round, and reports whether there is one.
func (t *strictTransport) await() bool {
	var late <-chan time.Time
	for !t.confirmed() {
		if late == nil {
			late = time.After(askAgain)
		}
		select {
		case <-t.answer:
		case <-late:
			return false
		}
	}
	return true
}

func (t *strictTransport) confirmed() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.answered == t.round
}
