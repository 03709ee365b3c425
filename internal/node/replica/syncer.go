package replica

import (
	"slices"
	"time"

	"github.com/ledgerkv/ledgerkv/raft"
)

// logEvents takes in what the syncer reports about a replica's log.
type logEvents struct{ r *Replica }

// Failed reports whether the replica has stopped.
func (e logEvents) Failed() bool { return e.r.Failed() }

// Fail stops the replica.
func (e logEvents) Fail(err error) { e.r.fail(err) }

// Flushed wakes the Raft loop, which tells the core what is durable.
func (e logEvents) Flushed() { e.r.raftLoop.work.Add(e.r) }

// Send sends the messages that have waited for a flush.
func (e logEvents) Send(messages []raft.Message) { e.r.Node.send(e.r, messages) }

// Blocked records whether a write waits for space, and wakes the provisioner if it has work.
func (e logEvents) Blocked(blocked bool) {
	r := e.r
	wasBlocked := r.space.writeBlocked.Swap(blocked)
	if blocked {
		r.space.full.Store(true) // the ticker has the provisioner try again
		return
	}
	// The provisioner also tells the others when a lack of space is over.
	if wasBlocked || r.space.full.Load() || r.space.lacking.Load() || r.Ledger.NeedsProvision() {
		r.Node.provisioner.work.Add(r)
	}
}

// TurnEnded wakes the Raft loop for the proposals that it has held back.
func (e logEvents) TurnEnded() {
	if !e.r.proposals.Empty() { // see proposer.holdBack
		e.r.raftLoop.work.Add(e.r)
	}
}

// leadsAnyGroup reports whether a replica of this node is a leader.
func (n *Runtime) leadsAnyGroup() bool {
	return slices.ContainsFunc(n.Replicas(), func(r *Replica) bool { return r.roles.load().Role == raft.Leader })
}

// DiskSlow reports whether most of the node's recent flushes took [raft.DefaultStallTimeout] or longer.
func (n *Runtime) DiskSlow() bool { return n.syncer.Disk.IsSlow() }

// DiskAllowance returns the time to add to a timeout that has to outlast a write.
func (n *Runtime) DiskAllowance() time.Duration { return n.syncer.Disk.Allowance() }

// NoteFlush tells the watchdog and the disk watch that the journal has flushed something.
func (n *Runtime) NoteFlush() { n.syncer.Progressed() }
