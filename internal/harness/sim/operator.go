package sim

import (
	"errors"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/node/replica"
	"github.com/ledgerkv/ledgerkv/raft"
)

// memberRequest is a membership change that the simulated operator retries until it succeeds or its deadline
// passes.
type memberRequest struct {
	fault   int
	at      int
	changes []raft.MemberChange
	until   time.Duration
	// seen makes the change conditional on the configuration that was active when it was sent.
	seen bool
	// force overrides the leader's check for a reachable majority. Half of the changes start with
	// it, and the others set it once they are refused, so that risky changes are tested too.
	force bool
	// absent are the hosts that can't have passed the leader's check of the pending request.
	absent absences
	outstanding[*replica.PendingChange, raft.ConfigurationEntry]
}

const (
	// pollEvery is how often the operator polls a request.
	pollEvery = 20 * time.Millisecond
	// mostMembers is the maximum size of a group.
	mostMembers = 7
)

// requestMemberChange starts the membership change that a fault of the plan stands for, in one group or in
// both. It reports whether there was anything to change.
func (w *World) requestMemberChange(i int, f *Fault, r *rand.Rand) bool {
	if w.Plan.Streams.Turnover {
		return w.replaceNext(i)
	}
	first, both := r.IntN(groupCount), r.IntN(2) == 0
	newcomer := w.newcomer(r)
	began := false
	for n := range groupCount {
		at := (first + n) % groupCount
		changes := w.drawMemberChanges(f.Kind, at, newcomer, r)
		if len(changes) == 0 || (n > 0 && !both) {
			continue
		}
		w.memberRequests = append(w.memberRequests, &memberRequest{
			fault: i, at: at, changes: changes, until: w.Now() + f.For, seen: r.IntN(2) == 0,
			force: (w.Plan.Seed+uint64(len(w.memberRequests)))%2 == 0,
		})
		w.schedule.add(w.Now(), changeEvent, 0, len(w.memberRequests)-1)
		began = true
	}
	return began
}

// newcomer chooses a node that could be added: one that has never run, or one that was removed. nil
// when there is none.
func (w *World) newcomer(r *rand.Rand) *host {
	var fresh, known []*host
	for _, l := range w.hosts {
		switch {
		case l.boots == 0:
			fresh = append(fresh, l)
		case l.isHealthy():
			known = append(known, l)
		}
	}
	if len(fresh) > 0 && (len(known) == 0 || r.IntN(3) > 0) {
		return fresh[0]
	}
	if len(known) == 0 {
		return nil
	}
	return known[r.IntN(len(known))]
}

// drawMemberChanges draws the membership changes for a kind of fault.
func (w *World) drawMemberChanges(k FaultKind, at int, newcomer *host, r *rand.Rand) []raft.MemberChange {
	c := &w.laws.members[at].last().Configuration
	member := c.Members[r.IntN(len(c.Members))].ID
	if leader := w.highestTermLeader(at); leader != nil && r.IntN(3) == 0 {
		member = leader.id
	}
	var add []raft.MemberChange
	if newcomer != nil {
		if _, is := c.Member(newcomer.id); !is && len(c.Members) < mostMembers {
			add = append(add, raft.MemberChange{Kind: raft.AddLearner, ID: newcomer.id, Promote: r.IntN(4) > 0})
		}
	}
	switch k {
	case AddNode:
		if len(add) > 0 && r.IntN(5) == 0 {
			add[0].Kind, add[0].Promote = raft.AddVoter, false
		}
		return add
	case RemoveNode:
		return []raft.MemberChange{{Kind: raft.RemoveMember, ID: member}}
	case DemoteNode:
		return []raft.MemberChange{{Kind: raft.DemoteMember, ID: member}}
	case PromoteNode:
		if learners := c.Learners(); len(learners) > 0 {
			return []raft.MemberChange{{
				Kind: [...]raft.ChangeKind{raft.PromoteMember, raft.AddVoter}[r.IntN(2)],
				ID:   learners[r.IntN(len(learners))],
			}}
		}
	case ReplaceNode:
		if len(add) > 0 {
			add[0].Promote, add[0].Replaces = true, w.lostMemberOr(c, member)
		}
		return add
	case ChangeMany:
		return w.drawCombinedChange(c, add, member, r)
	case Prefer:
		return drawPriorities(c, r)
	}
	return nil
}

// drawPriorities draws new leader priorities for some of the members.
func drawPriorities(c *raft.Configuration, r *rand.Rand) (changes []raft.MemberChange) {
	for _, m := range c.Members {
		if r.IntN(2) == 0 {
			changes = append(changes, raft.MemberChange{Kind: raft.SetPriority, ID: m.ID, Priority: uint16(r.IntN(4))})
		}
	}
	return changes
}

// lostMemberOr returns a member that has lost data, or else the given one.
func (w *World) lostMemberOr(c *raft.Configuration, member raft.NodeID) raft.NodeID {
	for _, m := range c.Members {
		if l := w.hosts[w.number(m.ID)]; !l.isHealthy() {
			return m.ID
		}
	}
	return member
}

// drawCombinedChange draws several changes for one step: an addition, a removal or demotion, and a change of
// another member's vote.
func (w *World) drawCombinedChange(
	c *raft.Configuration, add []raft.MemberChange, member raft.NodeID, r *rand.Rand,
) []raft.MemberChange {
	changes := add
	if len(add) > 0 && r.IntN(2) == 0 {
		add[0].Kind, add[0].Promote = raft.AddVoter, false
	}
	changes = append(changes, raft.MemberChange{
		Kind: [...]raft.ChangeKind{raft.RemoveMember, raft.DemoteMember}[r.IntN(2)], ID: w.lostMemberOr(c, member),
	})
	for _, m := range c.Members {
		if m.ID == changes[len(changes)-1].ID || r.IntN(2) == 0 {
			continue
		}
		kind := raft.AddVoter
		if m.Voter {
			kind = raft.DemoteMember
		}
		return append(changes, raft.MemberChange{Kind: kind, ID: m.ID})
	}
	return changes
}

// highestTermLeader returns the node that believes it leads a group in the highest term, or nil.
func (w *World) highestTermLeader(at int) *host {
	var leader *host
	term := raft.Term(0)
	for _, l := range w.hosts {
		if l.up() {
			if r := l.groups[at].Role(); r.Role == raft.Leader && r.Term > term {
				leader, term = l, r.Term
			}
		}
	}
	return leader
}

// pollMemberRequest polls a membership change, and retries it if needed.
func (w *World) pollMemberRequest(i int) {
	x := w.memberRequests[i]
	if w.calm || (w.Now() > x.until && x.pending == nil) {
		return
	}
	x.absent.updateFull(x.at)
	if !w.changeSucceeded(x) {
		w.schedule.add(w.Now()+pollEvery, changeEvent, 0, i)
		w.submitMemberRequest(x)
	}
}

// pollable is a call in progress, whose result is an R.
type pollable[R any] interface {
	comparable
	Poll() (R, bool, error)
}

// outstanding is an operator's pending request, if any. It was sent to host of, during the given life.
type outstanding[P pollable[R], R any] struct {
	pending P
	of      *host
	life    int
}

// poll returns the request's outcome. It forgets the request once that is known, or the node has gone down.
func (x *outstanding[P, R]) poll() (known bool, err error) {
	var none P
	if x.pending == none || x.of.life != x.life {
		x.pending = none
		return false, nil
	}
	_, known, err = x.pending.Poll()
	if known {
		x.pending = none
	}
	return known, err
}

// waits reports whether the node that was asked for the change still runs and has not answered.
func (x *memberRequest) waits() bool { return x.pending != nil && x.of.life == x.life }

// changeSucceeded polls the pending request, and reports whether the change was made.
func (w *World) changeSucceeded(x *memberRequest) bool {
	known, err := x.poll()
	if !known {
		return false
	}
	if errors.Is(err, raft.ErrConfigurationPending) && !x.of.groups[x.at].Role().Ready {
		w.coverage.add(changeRefusedEarly)
	}
	if errors.Is(err, raft.ErrNoMajority) {
		w.refusedForMajority(x)
	}
	return err == nil
}

// submitMemberRequest submits a change to the leader, once the leader has met the nodes to be
// added. It holds back a change that could cost the group its quorum.
func (w *World) submitMemberRequest(x *memberRequest) {
	l := w.highestTermLeader(x.at)
	if x.pending != nil || l == nil || l.paused > w.Now() || !w.invited(l, x) {
		return
	}
	g := l.groups[x.at]
	inForce := g.Members()
	if !w.isSafeChange(inForce.Configuration, x.changes) {
		return
	}
	var seen *raft.EntryID
	if x.seen {
		seen = &inForce.ID
	}
	x.changes[0].Force = x.force
	if p, err := g.SubmitChange(x.changes, seen); err == nil {
		x.pending, x.of, x.life, x.absent = p, l, l.life, w.absentNow(x.at)
		l.asked = true
		for _, c := range x.changes {
			if x.force && x.at == kvAt && (c.Kind == raft.PromoteMember || c.Kind == raft.AddVoter) {
				w.hosts[w.number(c.ID)].forcedVoter = true
			}
		}
	}
}

// invited makes the leader invite the nodes to be added, and reports whether it has met all of
// them. It starts nodes that have never run.
func (w *World) invited(l *host, x *memberRequest) bool {
	all := true
	for _, c := range x.changes {
		if c.Kind != raft.AddLearner && c.Kind != raft.AddVoter {
			continue
		}
		n := w.hosts[w.number(c.ID)]
		if n.boots == 0 {
			w.join(n)
		}
		if _, met := l.node.Harness().Met(n.id); !met && n != l {
			_ = l.node.Harness().StartInvite(n.id, n.Address()) // it is tried again
			all = false
		}
	}
	return all
}

// join starts a node that has never run, to be added.
func (w *World) join(l *host) {
	w.schedule.add(w.Now(), tickEvent, l.number, 0)
	active := w.active
	w.active = nil
	if !l.start() {
		l.restartIn(200 * time.Millisecond)
	}
	w.active = active
}

// isSafeChange reports whether the changes are safe: they leave a quorum of intact nodes, and add or
// promote no node that has lost data.
func (w *World) isSafeChange(c raft.Configuration, changes []raft.MemberChange) bool {
	if slices.ContainsFunc(changes, w.concernsRejoin) {
		return false
	}
	c = c.Clone()
	for _, x := range changes {
		at := slices.IndexFunc(c.Members, func(m raft.Member) bool { return m.ID == x.ID })
		adds := x.Kind == raft.AddLearner || x.Kind == raft.AddVoter
		if l := w.hosts[w.number(x.ID)]; (adds || x.Kind == raft.PromoteMember) && !l.isHealthy() {
			return false
		}
		if at < 0 && adds {
			at = len(c.Members)
			c.Members = append(c.Members, raft.Member{ID: x.ID})
		}
		if at < 0 {
			continue
		}
		switch x.Kind {
		case raft.AddVoter, raft.PromoteMember:
			replaced := c.Members[at].Replaces
			c.Members[at].Voter = true
			c.Members = slices.DeleteFunc(c.Members, func(m raft.Member) bool { return m.ID == replaced })
		case raft.RemoveMember:
			c.Members = slices.Delete(c.Members, at, at+1)
		case raft.DemoteMember:
			c.Members[at].Voter = false
		}
	}
	return isQuorum(&c, func(id raft.NodeID) bool { return !w.isLost(id) && w.hosts[w.number(id)].isHealthy() })
}
