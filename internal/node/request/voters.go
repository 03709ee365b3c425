package request

import (
	"sync"
	"sync/atomic"

	"github.com/ledgerkv/ledgerkv/node/model"
	"github.com/ledgerkv/ledgerkv/raft"
)

// VoterAck is a proposal that is committed, and whose caller waits for all voters.
type VoterAck struct {
	Pending *Pending
	Out     model.Proposed
	// Until is the deadline, after which the proposal completes with AckQuorum.
	Until raft.Monotonic
}

// VoterAcks holds the VoterAck values in ascending order of index and time.
type VoterAcks struct {
	Any atomic.Bool

	mu      sync.Mutex
	closed  bool
	waiting []VoterAck
}

// maxVoterAcks bounds the proposals that wait for a voter that lags.
const maxVoterAcks = 1 << 16

// MaxIndex is above every index.
const MaxIndex = ^raft.Index(0)

// Add queues x. It returns false instead if the replica has stopped or the queue is full.
func (a *VoterAcks) Add(x VoterAck) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.closed || len(a.waiting) >= maxVoterAcks {
		return false
	}
	a.waiting = append(a.waiting, x)
	a.Any.Store(true)
	return true
}

// Take removes and returns the proposals up to index last.
func (a *VoterAcks) Take(last raft.Index) []VoterAck {
	a.mu.Lock()
	defer a.mu.Unlock()
	n := 0
	for n < len(a.waiting) && a.waiting[n].Out.Index <= last {
		n++
	}
	taken := a.waiting[:n:n]
	if a.waiting = a.waiting[n:]; len(a.waiting) == 0 {
		a.waiting = nil
		a.Any.Store(false)
	}
	return taken
}

// Due returns the deadline of the first proposal.
func (a *VoterAcks) Due() raft.Monotonic {
	if !a.Any.Load() {
		return raft.Forever
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if len(a.waiting) == 0 {
		return raft.Forever
	}
	return a.waiting[0].Until
}

// Fail completes all current and future waits with AckQuorum.
func (a *VoterAcks) Fail() {
	a.mu.Lock()
	a.closed = true
	a.mu.Unlock()
	for _, x := range a.Take(MaxIndex) {
		x.Pending.Complete(x.Out, nil)
	}
}
