package replica

import (
	"errors"
	"sync/atomic"
	"time"

	"github.com/ledgerkv/ledgerkv/raft"
)

// A leader answers a write only after it has applied it, so one whose applier hangs blocks the whole
// group. lagWatch measures how long a replica has applied nothing, whichever call is blocking.
// The core is then told the same as for a stalled disk: it hands leadership over, declines
// transfers and starts elections late.
//
// An entry may be slow on every replica, and then a new leader would not help. Followers therefore
// count as stuck in half the time, and decline the leader's offer. They keep declining for a while
// after they have moved on, as the leader is probably about to do so, too.

// followerStall is when a follower begins to decline, and how long it goes on after the stall.
const followerStall = lagTimeout / 2

// errMachineStuck is the cause of ErrUncertain for a write that this replica is too stuck to apply.
var errMachineStuck = errors.New("the state machine on this node makes no progress, and another node leads")

// applyStall is the state of a replica whose applier may hang.
type applyStall struct {
	// stuck is written by the ticker and read by the Raft loop.
	stuck atomic.Bool
	// following is how long the replica has been stuck while another one led. declineFor is how much
	// longer it declines leadership. Ticker.
	following, declineFor time.Duration
}

// watchApply handles a replica that has applied nothing for the duration waited. Ticker.
func (w *lagWatch) watchApply(waited, elapsed time.Duration) {
	if w.r.Failed() {
		waited = 0 // the replica has left leadership to others already
	}
	s, role := &w.stall, w.r.roles.load()
	leads, slow := role.Role == raft.Leader, waited >= followerStall
	s.declineFor = max(0, s.declineFor-elapsed)
	if slow {
		s.declineFor = followerStall
	}
	stuck := waited >= lagTimeout || (!leads && s.declineFor > 0)
	if s.stuck.Swap(stuck) != stuck {
		if stuck && leads {
			w.r.Log.Warn("committed entries are not being applied; leadership goes to a replica that does apply them",
				"for", waited)
		}
		w.r.tell(fitnessChanged{})
	}
	s.following += elapsed
	if !slow || leads || role.Leader == raft.None {
		s.following = 0
	}
	if s.following >= lagTimeout {
		w.releaseApplyWaiters(role.Leader)
	}
}

// releaseApplyWaiters ends the wait of the proposals that this replica accepted as leader or has
// forwarded, and sends reads to the new leader. Ticker.
func (w *lagWatch) releaseApplyWaiters(leader raft.NodeID) {
	w.r.readWaiting.AbandonBatches(&raft.NotLeaderError{Leader: leader})
	w.r.readWaiting.AbandonWrites(errApplyStalls)
	if w.r.waiting.First() == 0 {
		return
	}
	w.r.tell(releaseUnapplied{})
}
