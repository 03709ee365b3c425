package replica

import (
	"slices"

	"github.com/ledgerkv/ledgerkv/raft"
)

// automaticTransfer is the Commit of a MsgTransfer that no operator has asked for.
const automaticTransfer = 1

// transferOnRequest starts a transfer that an operator or a program has asked for. Raft loop.
func (d *driver) transferOnRequest(to raft.NodeID) error {
	if err := d.core.Transfer(to); err != nil {
		return err
	}
	// A node that is about to stop asks for transfers too, but takes any successor that it can get.
	if !d.r.Node.Self.Leaving.Load() {
		d.chosen = to
	}
	return nil
}

// markTransfers tells the target of a transfer if no operator has chosen it. The target can't find that out, because
// a leader also hands over after a stall that the catalog never records. Raft loop.
func (d *driver) markTransfers(messages []raft.Message) {
	if d.chosen != raft.None && d.core.Status().Transfer != d.chosen {
		d.chosen = raft.None // The operator's transfer has ended, so a later one to that node is not the operator's.
	}
	for i := range messages {
		if m := &messages[i]; m.Type == raft.MsgTransfer && !m.Reject && m.To != d.chosen {
			m.Commit = automaticTransfer
		}
	}
}

// noteTransfer records an operator's transfer to this replica, after the core has handled its message. Raft loop.
func (d *driver) noteTransfer(m *raft.Message) {
	if m.Reject || m.Commit == automaticTransfer {
		return
	}
	// A transfer that was declined or has arrived late starts no election, and so must not decide about any term.
	if status := d.core.Status(); status.Role == raft.Candidate && status.State.Term == m.Term+1 {
		d.r.noteAppointment(status.State.Term)
	}
}

// noteAppointment records that an operator has chosen this replica to lead in a term. Any goroutine.
func (r *Replica) noteAppointment(term raft.Term) {
	r.life.appointed.Store(uint64(term))
	if r.Node.Self.Automatic.Load() {
		r.Node.events.Changed()
	}
}

// TakeAppointment returns the term that noteAppointment has recorded since the last call, or 0.
func (r *Replica) TakeAppointment() raft.Term { return raft.Term(r.life.appointed.Swap(0)) }

// TransferIfCaughtUp asks the leader of a term to hand over to a peer that has the entry target. Any goroutine.
func (r *Replica) TransferIfCaughtUp(to raft.NodeID, term raft.Term, target raft.Index) {
	r.tell(transferIfCaughtUp{to, term, target})
}

// transferIfCaughtUp starts a transfer only if it will be quick, because writes wait until it ends. Raft loop.
func (d *driver) transferIfCaughtUp(to raft.NodeID, term raft.Term, target raft.Index) {
	if d.r.Failed() || !d.r.Node.Links.Reaches(to) {
		return
	}
	if d.r.IsVolunteer() { // It has volunteered since the catalog loop asked.
		return
	}
	status := d.core.Status()
	if _, settled := d.r.SettledMembers(); !settled || status.State.Term != term || status.Transfer != raft.None {
		return
	}
	caughtUp := slices.ContainsFunc(status.Peers, func(p raft.PeerStatus) bool {
		return p.ID == to && !p.Full && p.Match >= target
	})
	if caughtUp && d.core.Transfer(to) == nil {
		d.r.Log.Info("transferring leadership to spread the leaders", "to", to)
	}
}
