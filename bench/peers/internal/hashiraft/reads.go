package hashiraft

import (
	"context"
	"sync"

	"github.com/hashicorp/raft"
)

// reads confirms that this node still leads, for many reads at once. A read joins a round that has
// not begun yet, so that it sees every write that completed before it began.
type reads struct {
	raft *raft.Raft
	// strict is the node's transport if reads wait for answers to new requests, otherwise nil.
	strict *strictTransport

	mu      sync.Mutex
	next    *round // the round to join, or nil if no read is waiting
	running bool
	term    uint64 // the last term with a completed barrier; owned by the goroutine that runs rounds
}

// round ends when done is closed; err is set before.
type round struct {
	done chan struct{}
	err  error
}

// confirm blocks until a round that began after the call has ended, or ctx is done.
func (r *reads) confirm(ctx context.Context) error {
	r.mu.Lock()
	if r.next == nil {
		r.next = &round{done: make(chan struct{})}
	}
	mine := r.next
	if !r.running {
		r.running = true
		go r.run() // exits when no read is waiting; the library's Shutdown fails its rounds
	}
	r.mu.Unlock()
	select {
	case <-mine.done:
		return mine.err
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (r *reads) run() {
	for {
		r.mu.Lock()
		this := r.next
		r.next = nil
		r.running = this != nil
		r.mu.Unlock()
		if this == nil {
			return
		}
		this.err = r.verify()
		close(this.done)
	}
}

// verify confirms leadership with a quorum. The first call in a term first commits an entry,
// because only then are all entries of earlier terms known to be committed.
func (r *reads) verify() error {
	term := r.raft.CurrentTerm()
	if term != r.term {
		if err := r.raft.Barrier(enqueueing).Error(); err != nil {
			return err
		}
		r.term = term
	}
	if err := r.verifyLeader(); err != nil {
		return err
	}
	if r.raft.CurrentTerm() != term {
		return raft.ErrLeadershipLost
	}
	return nil
}

func (r *reads) verifyLeader() error {
	if r.strict != nil {
		return r.strict.verifyLeader(r.raft)
	}
	return r.raft.VerifyLeader().Error()
}
