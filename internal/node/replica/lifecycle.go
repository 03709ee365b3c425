package replica

import (
	"sync/atomic"

	"github.com/ledgerkv/ledgerkv/raft"
)

// lifecycle is a replica's progress in the catalog.
type lifecycle struct {
	// dormant: the replica ignores all messages, as it may replace one that has voted.
	dormant atomic.Bool
	// created: this process has created the replica as a dormant one. It is fixed once the replica is open.
	created bool
	// lossRecorded: the group file says that the replica has lost its votes. Syncer to the catalog loop.
	lossRecorded atomic.Bool
	// booting: the first members are being written.
	booting atomic.Bool
	// loading: the log is being filled from a backup, and the Raft loop leaves it alone.
	loading atomic.Bool
	// appointed is the term for which an operator has chosen this replica, until TakeAppointment, or 0.
	appointed atomic.Uint64
}

// IsDormant reports whether the replica ignores all messages.
func (r *Replica) IsDormant() bool { return r.life.dormant.Load() }

// EndDormancy lets the replica take part in its group.
func (r *Replica) EndDormancy() { r.life.dormant.Store(false) }

// HasRecordedLoss reports whether the effect of ForgetVotes or BeginAt is durable.
func (r *Replica) HasRecordedLoss() bool { return r.life.lossRecorded.Load() }

// ForgetVotes makes the replica ask all voters what it has missed. HasRecordedLoss follows.
func (r *Replica) ForgetVotes() { r.tell(forgetVotes{}) }

// BeginAt sets the vote floor of a dormant replica. HasRecordedLoss follows.
func (r *Replica) BeginAt(floor raft.EntryID) { r.tell(setVoteFloor{floor}) }

// SetFirstMembers starts to write the first members of a replica that has none.
func (r *Replica) SetFirstMembers(first raft.Configuration) {
	// The catalog may not know that the group has grown, so a sole voter that has lost its votes waits for
	// another member to name the voters.
	loss := r.status.loss.Load()
	if (loss != nil && loss.votesLost && len(first.Voters()) == 1) || r.life.booting.Load() {
		return
	}
	r.life.booting.Store(true)
	r.writes.RunJob(func() error {
		defer r.life.booting.Store(false)
		if err := r.Ledger.SetFirstMembers(first); err != nil {
			r.Log.Warn("the group's first members can't be recorded; trying again", "err", err)
			return nil
		}
		r.tell(firstMembersWritten{first})
		return nil
	})
}

// hasOtherFirstMembers reports whether a message comes from a candidate that has begun the group with other
// members than this replica. Their majorities need not overlap. Raft loop.
func (r *Replica) hasOtherFirstMembers(m *raft.Message) bool {
	if (m.Type != raft.MsgPreVote && m.Type != raft.MsgVote) || m.Last.Index > 0 || r.Ledger.Last().Index > 0 {
		return false
	}
	first := r.configuration.Load().Configuration
	return len(first.Members) > 0 && !first.IsVoter(m.From)
}

// firstTerm returns the term of a replica that has stored none. No election has this term, so it need not be durable.
//
// A log that is created at run time may have the name of a dropped one. A reader that resumes knows only an index and
// a term, so the two logs must share no term. The new log therefore skips one term for each millisecond from the
// start of the timeline to its creation. That stays below a later timeline, which counts microseconds.
func (r *Replica) firstTerm() raft.Term {
	n := r.Node
	if r.opts.Factory != nil || !r.createdAtRunTime() {
		return 0
	}
	if g := n.authority.Catalog().Group(r.Definition()); g != nil && g.Active {
		if _, member := g.Members.Member(n.ID()); !member || !g.Initial {
			return 0 // The log runs already, and a higher term would depose its leader.
		}
	}
	timeline := n.Timeline()
	created := raft.Term(r.opts.ID) // in Unix milliseconds
	if created <= timeline/1000 {
		return 0 // The log was restored.
	}
	return timeline + created - timeline/1000
}

// Starting returns an error while a new replica waits for the cluster's catalog to start its group. The error
// says what it waits for. Starting does not block.
func (g *Group) Starting() error {
	r := g.current().r
	return r.Node.authority.Starting(r)
}

// RestartEmpty gives each replica a core with the node's new ID and no members. oldCores counts those not yet replaced.
func (n *Runtime) RestartEmpty(oldCores *atomic.Int64) error {
	n.groupsMu.Lock() // a group that is opened later has the new ID and no members
	defer n.groupsMu.Unlock()
	for _, r := range n.DataReplicas() {
		if err := r.Ledger.ForgetMembers(); err != nil {
			return err
		}
		core, err := r.newCore(r.Ledger.Restart())
		if err != nil {
			return err
		}
		oldCores.Add(1)
		r.tell(replaceCore{core, oldCores})
	}
	return nil
}

// restart replaces a core that has not taken a step. The parts of the driver keep their pointers to
// it. Raft loop.
func (d *driver) restart(core *raft.Core) {
	*d.core = *core
	d.reportDisk()
	d.r.configuration.Store(new(d.core.Configuration()))
	d.r.Node.Links.Refresh()
}

// StopReplicas stops all replicas, present and future. It returns false if they were stopped before.
func (n *Runtime) StopReplicas(reason error) bool {
	if !n.Self.Superseded.CompareAndSwap(nil, &reason) {
		return false
	}
	for _, r := range n.Replicas() {
		r.fail(reason)
	}
	return true
}

// stopIfSuperseded stops a replica that was being opened when the node was superseded.
func (r *Replica) stopIfSuperseded() {
	if err := r.Node.Self.Superseded.Load(); err != nil {
		r.fail(*err)
	}
}
