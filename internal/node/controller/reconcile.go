package controller

import (
	"cmp"
	"errors"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/cluster/catalog"
	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/internal/node/replica"
	"github.com/ledgerkv/ledgerkv/raft"
)

// reconciliation is a leader's attempt to bring its group and the catalog into line. It reads the catalog,
// confirms that it still leads, and then reports its members or changes them. Catalog loop.
type reconciliation struct {
	term raft.Term
	call catalogCall
	// state is the catalog as of a linearizable read, and confirmed is set once the group was read after that.
	state     *catalog.State
	confirmed bool
	// outcome receives the result of the change under way.
	outcome chan error

	// failures counts the attempts since the last change, and problem is why the last one failed.
	failures int
	problem  string
	// target is the index that a learner must have to count as caught up.
	target raft.Index
	// transferred: this leader has tried to transfer leadership instead of demoting itself.
	transferred bool
}

var (
	errNoStep    = errors.New("no change is possible yet")
	errOvertaken = errors.New("the change is no longer due")
)

// reconcile takes the next step for a group that this node leads.
func (c *Loop) reconcile(r *replica.Replica, s *catalog.State) {
	x := &c.of(r).reconciliation
	role := r.Role()
	if x.term != role.Term || !role.Ready {
		*x = reconciliation{term: role.Term}
	}
	if !role.Ready {
		c.reportOutsiders(r, s)
		return
	}
	c.reportAuth(r, s)
	if x.outcome != nil && !c.finishChange(r) {
		return
	}
	if report(r, s) == nil && len(plan(r, s, c.hopefulPeers())) == 0 {
		*x = reconciliation{term: role.Term}
		return
	}
	if x.state == nil {
		x.target = cmp.Or(x.target, r.Committed())
		if !c.advance(&x.call, c.Replica().SubmitRead) {
			return
		}
		x.state = c.State()
	}
	// A deposed leader must not end a goal with outdated members.
	if !x.confirmed {
		x.confirmed = c.advance(&x.call, r.SubmitRead)
	}
	if !x.confirmed {
		return
	}
	if report := report(r, x.state); report == nil {
		c.beginChange(r)
	} else if c.write.pending == nil {
		c.addReport(report, s)
		x.call.until = c.now + 1
	} else {
		return
	}
	x.state = nil
	x.confirmed = false
}

// reportOutsiders reports in the place of a leader that may be no member of the catalog.
func (c *Loop) reportOutsiders(r *replica.Replica, s *catalog.State) {
	if r.Failed() || !s.AddsOutsider(s.Group(r.Definition()), r.Members().Configuration) {
		return
	}
	if report := report(r, s); report != nil {
		report.Version = 0
		c.addReport(report, s)
	}
}

func (c *Loop) addReport(report *catalog.Report, s *catalog.State) {
	for i := range s.Groups {
		if g := &s.Groups[i]; !g.CreatedAtRunTime() && g.Active && !g.Dropped && c.node.Replica(g.ID) == nil {
			report.Omitted = append(report.Omitted, g.ID)
		}
	}
	c.commands = append(c.commands, catalog.Command{Report: report})
}

// hopefulPeers tells whether an attempt is worth its reads. As no event says that a node is lost, the loop
// looks again later.
func (c *Loop) hopefulPeers() catalog.Peers {
	n := c.node
	return catalog.Peers{
		CaughtUp: func(id raft.NodeID) bool { return n.Links.HasLink(id) },
		Lost: func(id raft.NodeID) bool {
			c.wakeBy(c.after(n.Opts.ElectionTimeout / 2))
			return !n.Links.IsAlive(id)
		},
	}
}

// report returns what the leader has to tell the catalog, or nil. Any goroutine.
func report(r *replica.Replica, s *catalog.State) *catalog.Report {
	g, commit := s.Group(r.Definition()), r.Committed()
	if g == nil || !g.Active || g.Dropped || commit < max(1, g.At) {
		return nil
	}
	if g.IsCurrent(r.Members()) {
		return nil // Each turn asks every group, and a copy of the log's configurations is slow.
	}
	log := r.Ledger.Configurations()
	last := log[len(log)-1]
	if last.ID.Index > commit || last.Configuration.Joint || len(last.Configuration.Members) == 0 {
		return nil
	}
	report := s.NewReport(g, log, commit)
	if report != nil && s.Extended {
		term, err := r.Ledger.TermAt(commit)
		if err != nil { // A snapshot has just replaced the log.
			return nil
		}
		report.Term = term
	}
	return report
}

// plan returns the steps that the group can take next. Any goroutine.
func plan(r *replica.Replica, s *catalog.State, peers catalog.Peers) []catalog.Step {
	active, settled := r.SettledMembers()
	switch g := s.Group(r.Definition()); {
	case !settled:
	case r.ID() == catalog.GroupID:
		return s.PlanOwn(active.Configuration, peers)
	case g == nil, !g.Active, g.Dropped: // Only a running group changes its members.
	case g.Members.Equal(active.Configuration):
		// The report comes first, or the plan could undo an operator's change that the catalog has yet to adopt.
		if steps := s.Plan(g, peers); len(steps) > 0 && report(r, s) == nil {
			return steps
		}
	}
	return nil
}

// beginChange has the Raft loop plan and start the next change.
func (c *Loop) beginChange(r *replica.Replica) {
	c.of(r).outcome = make(chan error, 1)
	r.StartPlan(&attempt{c: c, r: r, x: c.of(r).reconciliation})
}

// attempt is the ChangePlan for one step of a reconciliation. It belongs to the Raft loop, and so has its own copy
// of the reconciliation.
type attempt struct {
	c    *Loop
	r    *replica.Replica
	x    reconciliation
	step catalog.Step
}

// Choose picks the step. After a failure it takes the next possible one, so that no step blocks the others.
func (a *attempt) Choose(l replica.Leadership) ([]raft.MemberChange, error) {
	steps := a.c.steps(a.r, l, &a.x)
	if len(steps) == 0 {
		return nil, errNoStep
	}
	a.step = steps[a.x.failures%len(steps)]
	changes := a.step
	if a.x.state.Automatic() && !a.x.transferred {
		changes = a.c.spareLeader(l, a.x.state, a.step)
	}
	if changes == nil {
		return nil, errHandingOver
	}
	return changes, nil
}

// Recheck plans again, because a lost member may have come back during the check.
func (a *attempt) Recheck(l replica.Leadership) error {
	isChosen := func(now catalog.Step) bool { return slices.Equal(now, a.step) }
	if !slices.ContainsFunc(a.c.steps(a.r, l, &a.x), isChosen) {
		return errOvertaken
	}
	if a.r.ID() != catalog.GroupID {
		last := a.step[len(a.step)-1]
		a.r.Log.Info("changing the members", "change", last.Kind, "member", last.ID, "catalog", a.x.state.Version)
	}
	return nil
}

// Finish passes the result to the catalog's loop.
func (a *attempt) Finish(err error) {
	a.x.outcome <- err
	a.c.Notify()
}

// steps returns the steps of an attempt, with what the core knows about the members. Raft loop.
func (c *Loop) steps(r *replica.Replica, l replica.Leadership, x *reconciliation) []catalog.Step {
	status := l.Status()
	if status.State.Term != x.term || !status.Configuration.Configuration.Equal(r.Members().Configuration) {
		return nil
	}
	s := x.state
	// The catalog's own group has no goals, for which a leaving node could wait. So its leader must not promote
	// a node after it has applied that node's announcement.
	if r.ID() == catalog.GroupID && s.Automatic() {
		s = c.State()
	}
	return plan(r, s, catalog.Peers{
		CaughtUp: func(id raft.NodeID) bool {
			return slices.ContainsFunc(status.Peers, func(p raft.PeerStatus) bool {
				return p.ID == id && p.State == raft.Replicate && !p.Full &&
					p.Match >= max(x.target, status.Configuration.ID.Index)
			})
		},
		Lost: func(id raft.NodeID) bool { return !c.node.Links.IsAlive(id) },
	})
}

// finishChange reports whether the change under way has ended. After a failure it delays the next attempt.
func (c *Loop) finishChange(r *replica.Replica) bool {
	x := &c.of(r).reconciliation
	var err error
	select {
	case err = <-x.outcome:
	default:
		return false
	}
	if err == nil {
		*x = reconciliation{term: x.term}
		return true
	}
	x.outcome = nil
	x.failures++
	x.target = r.Committed()
	x.call.until = min(c.now+uint64(x.failures), c.after(c.node.Opts.ElectionTimeout))
	if err == errHandingOver {
		x.transferred = true
		return true
	}
	passing := err == errNoStep || err == errOvertaken ||
		(replica.MayRepeatChange(err) && x.failures < config.QuickRounds)
	if !passing && err.Error() != x.problem {
		x.problem = err.Error()
		r.Log.Warn("the members can't be changed yet; trying again", "err", err)
	}
	return true
}
