package replica

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync/atomic"

	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/raft"
)

// This file connects a function that runs only on the leader (kv.Store.WhileLeading) to [raft.Core.Volunteer]; see
// docs/internals/adr/0026-work-on-the-leader.md.

// The reasons for which a Tenure ends while its replica runs.
var (
	errHandingOver = errors.New("the leadership is being handed over")
	errDeposed     = errors.New("this replica no longer leads")
)

// volunteerState is the part of a Replica that concerns its Volunteer. Any goroutine.
type volunteerState struct {
	// turn holds a value while the replica's handles have a Volunteer.
	turn chan struct{}
	// willing is set while a Volunteer wants this replica to lead.
	willing atomic.Bool
}

// IsVolunteer reports whether a Volunteer wants this replica to lead.
func (r *Replica) IsVolunteer() bool { return r.volunteer.willing.Load() }

func (r *Replica) setWilling(willing bool) {
	if r.volunteer.willing.Swap(willing) != willing {
		r.raftLoop.work.Add(r)
		r.Node.events.Changed() // The plan for the leaders leaves a volunteer alone.
	}
}

// CompareSuccessors sorts the better successor of a leader first. That is a volunteer, because another voter would hand
// the leadership on, or back. Otherwise it is the one with the longer log.
func CompareSuccessors(a, b raft.PeerStatus) int {
	switch {
	case a.Volunteer == b.Volunteer:
		return cmp.Compare(b.Match, a.Match)
	case a.Volunteer:
		return -1
	default:
		return 1
	}
}

// Volunteer is the one caller that wants a replica to lead. Only Withdraw is safe for concurrent use.
type Volunteer struct {
	group *Group
	// offered is the replica that is willing on its behalf, or nil. It changes when the node starts over.
	offered atomic.Pointer[Replica]
}

// Volunteer blocks until the replica has no other Volunteer, or ctx is done. The caller must close the result.
func (g *Group) Volunteer(ctx context.Context) (*Volunteer, error) {
	if len(g.r.volunteer.turn) > 0 {
		g.r.Log.Warn("WhileLeading waits for an earlier call on this replica to return")
	}
	select {
	case g.r.volunteer.turn <- struct{}{}:
		return &Volunteer{group: g}, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// Withdraw lets another volunteer lead, until the next call of AwaitTenure.
func (v *Volunteer) Withdraw() {
	if r := v.offered.Swap(nil); r != nil {
		r.setWilling(false)
	}
}

// Close withdraws, and admits the replica's next Volunteer.
func (v *Volunteer) Close() {
	v.Withdraw()
	<-v.group.r.volunteer.turn
}

// AwaitTenure asks for the leadership, and blocks until the replica is a ready leader that is not handing over. The
// caller must release the result. It fails only if ctx is done, or the replica has stopped or is closed.
func (v *Volunteer) AwaitTenure(ctx context.Context) (*Tenure, error) {
	for ctx.Err() == nil {
		role := v.group.Role() // first, so that a later change of the replica also ends the wait below
		g := v.group.current()
		v.offered.Store(g.r)
		g.r.setWilling(true)
		if !role.Ready {
			if _, err := v.group.AwaitRole(ctx, role.Seq); err != nil {
				return nil, err
			}
			continue
		}
		t := &Tenure{r: g.r, term: role.Term, handingOver: make(chan struct{})}
		begun, err := g.query(ctx, beginTenure{t})
		if begun {
			return t, nil
		}
		t.Release() // The Raft loop may still act on the question.
		if err == nil {
			err = g.r.Node.Pause(ctx) // No role changes if a handover fails.
		}
		if err != nil && !g.retired() {
			return nil, err
		}
	}
	return nil, ctx.Err()
}

// Tenure is a part of a leader's term during which every planned handover waits. It is safe for concurrent use.
type Tenure struct {
	r    *Replica
	term raft.Term
	// handingOver is closed when a handover waits for the tenure.
	handingOver chan struct{}
}

// Leads reports whether the replica still leads in the tenure's term, as far as it knows.
func (t *Tenure) Leads() bool {
	role := t.r.roles.load()
	return role.Ready && role.Term == t.term && !t.r.Node.Stopping()
}

// AwaitEnd blocks until the tenure should be released or ctx is done, and returns the reason.
func (t *Tenure) AwaitEnd(ctx context.Context) error {
	for {
		role, changed := t.r.roles.watch()
		switch {
		case role.Err != nil:
			return role.Err
		case !role.Ready || role.Term != t.term:
			return errDeposed
		}
		select {
		case <-changed:
		case <-t.handingOver:
			return errHandingOver
		case <-t.r.Node.Stop:
			return config.ErrClosed
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// Release lets handovers proceed. It does not block, and may be repeated.
func (t *Tenure) Release() { t.r.tell(endTenure{t}) }

// tenureHold is the Tenure for which a replica's handovers wait. Raft loop.
type tenureHold struct {
	// current is nil if there is none. told is set once its handingOver is closed.
	current *Tenure
	told    bool
}

// reportVolunteer keeps the core informed, and tells the tenure when a handover waits for it.
func (d *driver) reportVolunteer() {
	h := &d.tenure
	yielding := d.core.Volunteer(d.r.IsVolunteer(), h.current != nil)
	if h.current != nil && !h.told && (yielding || d.members.awaitsTenure()) {
		h.told = true
		close(h.current.handingOver)
	}
}

// beginTenure reports whether a tenure has begun. None does on a leader that is about to be replaced.
func (d *driver) beginTenure(t *Tenure) bool {
	yielding := d.core.Volunteer(d.r.IsVolunteer(), false)
	status := d.core.Status()
	switch {
	case status.Role != raft.Leader, status.State.Term != t.term:
		return false
	case yielding, d.members.awaitsTenure():
		return false
	case !status.Configuration.Configuration.IsVoter(status.ID): // It steps down once that is committed.
		return false
	}
	d.tenure = tenureHold{current: t}
	d.reportVolunteer() // at once, because the next message may start a transfer
	return true
}

// hasTenure implements coreDriver.
func (d *driver) hasTenure() bool { return d.tenure.current != nil }

// mustAwaitTenure reports whether changes would make this leader step down during a tenure.
func (mc *memberChanges) mustAwaitTenure(changes []raft.MemberChange) bool {
	if !mc.driver.hasTenure() {
		return false
	}
	self, active := mc.node.ID(), mc.core.Configuration().Configuration
	voters := VotersAfter(active, changes)
	replaces := func(m raft.Member) bool { return m.Replaces == self && slices.Contains(voters, m.ID) }
	return !slices.Contains(voters, self) || slices.ContainsFunc(active.Members, replaces)
}

// awaitsTenure reports whether a change waits for the end of a tenure.
func (mc *memberChanges) awaitsTenure() bool {
	return slices.ContainsFunc(mc.pending, func(w changeWait) bool { return w.held })
}
