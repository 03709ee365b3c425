package replica

import (
	"context"

	"github.com/ledgerkv/ledgerkv/raft"
)

// Leadership is what a ChangePlan may do with a leader's core. It is valid only during a call of the plan.
type Leadership struct{ core *raft.Core }

// Status returns the core's state.
func (l Leadership) Status() raft.Status { return l.core.Status() }

// Transfer starts to transfer the leadership.
func (l Leadership) Transfer(to raft.NodeID) error { return l.core.Transfer(to) }

// ChangePlan is a membership change that depends on what the leader knows about the members. Its methods are called
// on the Raft loop, and must not block.
type ChangePlan interface {
	// Choose returns the changes, which have IDs and no names.
	Choose(l Leadership) ([]raft.MemberChange, error)
	// Recheck may still refuse the changes just before they are appended.
	Recheck(l Leadership) error
	// Finish receives the outcome, once.
	Finish(err error)
}

// StartPlan starts a planned change of the members. Any goroutine.
func (r *Replica) StartPlan(plan ChangePlan) {
	r.tell(startPlan{plan})
}

func (d *driver) startPlan(plan ChangePlan) {
	l := Leadership{d.core}
	changes, err := plan.Choose(l)
	if err == nil {
		err = d.members.begin(&changeRequest{
			changes: changes, seen: new(d.core.Configuration().ID), exact: true, invite: true,
			recheck: func() error { return plan.Recheck(l) },
			finish:  func(out changeOutcome) { plan.Finish(out.err) },
		})
	}
	if err != nil {
		plan.Finish(err)
	}
}

// StartJoinStep starts a change of the configuration seen, for a node that joins. recheck and finish are like the
// methods of a ChangePlan. Any goroutine.
func (r *Replica) StartJoinStep(
	changes []raft.MemberChange, seen raft.EntryID, recheck func() error, finish func(error),
) {
	r.startChange(&changeRequest{changes: changes, seen: &seen, invite: true, recheck: recheck,
		finish: func(out changeOutcome) { finish(out.err) }})
}

// CheckStop asks the leader whether the group keeps a reachable majority if this node stops.
func (r *Replica) CheckStop(ctx context.Context) error {
	stop := changeRequest{changes: []raft.MemberChange{{Kind: raft.StopMember, ID: r.Node.ID()}}, checkOnly: true}
	_, err := r.Group().requestChange(ctx, stop)
	return err
}
