package node

import (
	"cmp"
	"errors"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/cluster/catalog"
	"github.com/ledgerkv/ledgerkv/raft"
)

// reconciliation is a leader's attempt to bring its group and the catalog into line. It reads the catalog,
// confirms that it still leads, and then reports its members or changes them. Catalog loop.
type reconciliation struct {
	term Term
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
	target Index
	// transferred: this leader has tried to transfer leadership instead of demoting itself.
	transferred bool
}

var (
	errNoStep    = errors.New("no change is possible yet")
	errOvertaken = errors.New("the change is no longer due")
)

// reconcile takes the next step for a group that this node leads.
func (c *catalogLoop) reconcile(r *replica, s *catalog.State) {
	x := &r.life.reconciliation
	role := r.roles.load()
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
	if r.report(s) == nil && len(r.plan(s, c.hopefulPeers())) == 0 {
		*x = reconciliation{term: role.Term}
		return
	}
	if x.state == nil {
		x.target = cmp.Or(x.target, Index(r.progress.commit.load()))
		if !c.advance(&x.call, (&Group{c.replica()}).submitRead) {
			return
		}
		x.state = c.state()
	}
	// A deposed leader must not end a goal with outdated members.
	if !x.confirmed {
		x.confirmed = c.advance(&x.call, (&Group{r}).submitRead)
	}
	if !x.confirmed {
		return
	}
	if report := r.report(x.state); report == nil {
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
func (c *catalogLoop) reportOutsiders(r *replica, s *catalog.State) {
	if r.failed() || !s.AddsOutsider(s.Group(r.definition()), r.configuration.Load().Configuration) {
		return
	}
	if report := r.report(s); report != nil {
		report.Version = 0
		c.addReport(report, s)
	}
}

func (c *catalogLoop) addReport(report *catalog.Report, s *catalog.State) {
	for i := range s.Groups {
		if g := &s.Groups[i]; !g.CreatedAtRunTime() && g.Active && !g.Dropped && c.node.replica(g.ID) == nil {
			report.Omitted = append(report.Omitted, g.ID)
		}
	}
	c.commands = append(c.commands, catalog.Command{Report: report})
}

// hopefulPeers tells whether an attempt is worth its reads. As no event says that a node is lost, the loop
// looks again later.
func (c *catalogLoop) hopefulPeers() catalog.Peers {
	n := c.node
	return catalog.Peers{
		CaughtUp: func(id NodeID) bool { return n.hasLink(id) },
		Lost: func(id NodeID) bool {
			c.wakeBy(c.after(n.opts.ElectionTimeout / 2))
			return !n.join.isAlive(id)
		},
	}
}

// settledMembers returns the active configuration, and whether it is committed and not joint.
func (r *replica) settledMembers() (*raft.ConfigurationEntry, bool) {
	active := r.configuration.Load()
	return active, !active.Configuration.Joint && uint64(active.ID.Index) <= r.progress.commit.load()
}

// report returns what the leader has to tell the catalog, or nil. Any goroutine.
func (r *replica) report(s *catalog.State) *catalog.Report {
	g, commit := s.Group(r.definition()), Index(r.progress.commit.load())
	if g == nil || !g.Active || g.Dropped || commit < max(1, g.At) {
		return nil
	}
	if g.IsCurrent(r.configuration.Load()) {
		return nil // Each turn asks every group, and a copy of the log's configurations is slow.
	}
	log := r.ledger.Configurations()
	if last := log[len(log)-1]; last.ID.Index > commit || last.Configuration.Joint || len(last.Configuration.Members) == 0 {
		return nil
	}
	report := s.NewReport(g, log, commit)
	if report != nil && s.Extended {
		term, err := r.ledger.TermAt(commit)
		if err != nil { // A snapshot has just replaced the log.
			return nil
		}
		report.Term = term
	}
	return report
}

// plan returns the steps that the group can take next. Any goroutine.
func (r *replica) plan(s *catalog.State, peers catalog.Peers) []catalog.Step {
	active, settled := r.settledMembers()
	switch g := s.Group(r.definition()); {
	case !settled:
	case r.opts.ID == catalog.GroupID:
		return s.PlanOwn(active.Configuration, peers)
	case g == nil, !g.Active, g.Dropped: // Only a running group changes its members.
	case g.Members.Equal(active.Configuration):
		// The report comes first, or the plan could undo an operator's change that the catalog has yet to adopt.
		if steps := s.Plan(g, peers); len(steps) > 0 && r.report(s) == nil {
			return steps
		}
	}
	return nil
}

// beginChange has the owner plan and start the next change.
func (c *catalogLoop) beginChange(r *replica) {
	r.life.outcome = make(chan error, 1)
	x := r.life.reconciliation
	finish := func(out changeOutcome) {
		x.outcome <- out.err
		c.loop.notify()
	}
	r.runOnOwner(func(d *driver) {
		steps := d.steps(&x)
		if len(steps) == 0 {
			finish(changeOutcome{err: errNoStep})
			return
		}
		step := steps[x.failures%len(steps)]
		changes := step
		if x.state.Automatic() && !x.transferred {
			changes = d.spareLeader(x.state, step)
		}
		if changes == nil {
			finish(changeOutcome{err: errHandingOver})
			return
		}
		request := &changeRequest{
			changes: changes, seen: new(d.core.Configuration().ID), exact: true, invite: true, finish: finish,
			recheck: func() error { // A lost member may have come back during the check.
				if !slices.ContainsFunc(d.steps(&x), func(now catalog.Step) bool { return slices.Equal(now, step) }) {
					return errOvertaken
				}
				if r.opts.ID != catalog.GroupID {
					last := step[len(step)-1]
					r.log.Info("changing the members", "change", last.Kind, "member", last.ID, "catalog", x.state.Version)
				}
				return nil
			},
		}
		if err := d.members.begin(request); err != nil {
			finish(changeOutcome{err: err})
		}
	})
}

// steps returns the steps of an attempt, with what the core knows about the members. Owner.
func (d *driver) steps(x *reconciliation) []catalog.Step {
	status := d.core.Status()
	if status.State.Term != x.term || !status.Configuration.Configuration.Equal(d.r.configuration.Load().Configuration) {
		return nil
	}
	s := x.state
	// The catalog's own group has no goals, for which a leaving node could wait. So its leader must not promote
	// a node after it has applied that node's announcement.
	if d.r.opts.ID == catalog.GroupID && s.Automatic() {
		s = d.r.node.catalog.state()
	}
	return d.r.plan(s, catalog.Peers{
		CaughtUp: func(id NodeID) bool {
			return slices.ContainsFunc(status.Peers, func(p raft.PeerStatus) bool {
				return p.ID == id && p.State == raft.Replicate && !p.Full &&
					p.Match >= max(x.target, status.Configuration.ID.Index)
			})
		},
		Lost: func(id NodeID) bool { return !d.r.node.join.isAlive(id) },
	})
}

// finishChange reports whether the change under way has ended. After a failure it delays the next attempt.
func (c *catalogLoop) finishChange(r *replica) bool {
	x := &r.life.reconciliation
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
	x.target = Index(r.progress.commit.load())
	x.call.until = min(c.now+uint64(x.failures), c.after(c.node.opts.ElectionTimeout))
	if err == errHandingOver {
		x.transferred = true
		return true
	}
	passing := err == errNoStep || err == errOvertaken || (mayRepeatChange(err) && x.failures < quickRounds)
	if !passing && err.Error() != x.problem {
		x.problem = err.Error()
		r.log.Warn("the members can't be changed yet; trying again", "err", err)
	}
	return true
}
