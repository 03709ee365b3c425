package replica

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/ledgerkv/ledgerkv/raft"
)

// A checkpoint shares damage with its engine. So a replica writes a full snapshot before it becomes the only
// voter: if that finds damage, another voter can still repair it.

// handoverPause is the least time between two attempts to make the last voter the leader.
const handoverPause = 5 * time.Second

// prepareLastVoter returns nil if changes may be appended, and otherwise starts what they wait for.
func (mc *memberChanges) prepareLastVoter(changes []raft.MemberChange) error {
	r := mc.r
	active := mc.core.Configuration().Configuration
	voters := VotersAfter(active, changes)
	if len(voters) != 1 || !r.snapshots.hadCheckpoint.Load() {
		return nil
	}
	self, _ := active.Member(mc.node.ID())
	last, _ := active.Member(voters[0])
	switch now := mc.node.Opts.Clock.Monotonic(); {
	case last.ID == self.ID:
		if r.hasOwnCopy() {
			return nil
		}
		mc.node.snapshots.wantForPeer(r, self.ID)
	case !last.Voter || last.Priority < self.Priority: // It can't lead before the change.
		return nil
	case mc.nextHandover == 0 || now >= mc.nextHandover: // Only it knows its snapshots, so it has to decide.
		mc.nextHandover = now.Add(handoverPause)
		if err := mc.core.Transfer(last.ID); err != nil && !errors.Is(err, raft.ErrTargetFull) {
			return err
		}
	}
	return waitingError(fmt.Sprintf("node: %s has to lead and write a full snapshot before it becomes the only voter; "+
		"make sure that it has disk space and is not drained, and wait, "+
		"or override the check with --force (MemberChange.Force)", last.ID))
}

// hasOwnCopy reports whether the replica could rebuild its engine without a peer or a checkpoint.
func (r *Replica) hasOwnCopy() bool {
	newest, _ := r.snapshots.store.Newest()
	return !newest.Checkpoint && newest.Base.ID.Index >= r.Ledger.BaseID().Index && r.snapshots.lostState.Load() == nil
}

// VotersAfter returns the voters that valid changes leave.
func VotersAfter(c raft.Configuration, changes []raft.MemberChange) []raft.NodeID {
	voters := c.Voters()
	for _, x := range changes {
		switch x.Kind {
		case raft.AddVoter, raft.PromoteMember:
			if !slices.Contains(voters, x.ID) {
				voters = append(voters, x.ID)
			}
		case raft.RemoveMember, raft.DemoteMember:
			voters = slices.DeleteFunc(voters, func(id raft.NodeID) bool { return id == x.ID })
		}
	}
	return voters
}
