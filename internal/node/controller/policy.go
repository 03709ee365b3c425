package controller

import (
	"maps"
	"sync/atomic"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/cluster/catalog"
	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/internal/node/replica"
	"github.com/ledgerkv/ledgerkv/internal/node/request"
	"github.com/ledgerkv/ledgerkv/raft"
)

// This file runs the policy of automatic membership on the catalog's leader (docs/internals/adr/0018).

// goneAfterTimeouts is how many ElectionTimeouts a member must be silent to count as gone: longer than a reboot.
const goneAfterTimeouts = 600

// policyState is the catalog loop's part of automatic membership.
type policyState struct {
	// ready is set once DelaysReadiness has first returned nil.
	ready atomic.Bool
	// needed is set once a placed group turns out to depend on this leaving node. It overrules RestartsInPlace.
	needed atomic.Bool
	// copies are those that a leaving node waits for.
	copies copyWatch
	// quorumAt is the last raft.Monotonic at which a leaving node has reached a quorum of the catalog.
	quorumAt atomic.Int64
	// leaderlessAt is when readiness first waited for the leader of a group.
	leaderlessAt atomic.Pointer[raft.Monotonic]
	// sample is the last result of Loop.sample that the ticker or the loop has seen.
	sample atomic.Uint64

	// Loop only from here on. caughtUp: this process has caught up in every group that is on all nodes.
	caughtUp bool
	// silentSince has the tick from which this node has missed another one, as the leader of term.
	silentSince map[raft.NodeID]uint64
	term        raft.Term
	// overflows are those that this node has seen as the leader of term.
	overflows catalog.Overflows
	// warned: the log has the warning of outgrownSeeds.
	warned bool
	write  catalogCall
	plan   leaderPlan
}

// watchPeers wakes the loop if a peer has appeared or fallen silent, or a node's space or this node's fitness has
// changed. An idle cluster thus needs no turns of the loop. Ticker.
func (c *Loop) watchPeers(tick uint64) {
	o := &c.node.Opts
	if !c.node.Self.Automatic.Load() || tick%max(1, uint64(o.ElectionTimeout/o.TickInterval/2)) != 0 {
		return
	}
	sample := c.sample()
	if c.policy.sample.Swap(sample) != sample {
		c.Notify()
	}
}

// noteSample records the inputs of this turn. The ticker may miss a brief change on which the turn acts, and would
// then not wake the loop when the change ends.
func (c *Loop) noteSample(s *catalog.State) {
	if s.Automatic() {
		c.policy.sample.Store(c.sample())
	}
}

// sample returns a hash of the inputs of the policy and of this node's announcement that no event reports.
func (c *Loop) sample() (hash uint64) {
	hash = 2 * uint64(c.node.Links.SpaceOf(c.node.ID()))
	if c.isFit() {
		hash++
	}
	for _, id := range c.node.Links.PeerIDs() {
		hash = 7*hash + 2*uint64(c.node.Links.SpaceOf(id))
		if c.node.Links.Reaches(id) {
			hash++
		}
	}
	return hash
}

// decide writes the policy's next decision, if this node leads the catalog.
func (c *Loop) decide(own *replica.Replica, s *catalog.State) {
	p := &c.policy
	if p.write.pending != nil {
		c.advance(&p.write, nil)
		c.wakeBy(c.now + 1)
		return
	}
	role := own.Role()
	if p.term != role.Term { // Nodes may have restarted while another one led.
		p.overflows = catalog.Overflows{}
	}
	// A leader that is new, was paused or is cut off misses healthy nodes too, so it starts to count anew.
	trustsEvidence := role.Ready && HasQuorum(own.Members().Configuration, c.node.Links.Reaches)
	if !trustsEvidence || p.term != role.Term {
		p.silentSince = nil
		p.term = role.Term
	}
	if !trustsEvidence {
		return
	}
	c.answerForLostNodes(s)
	c.abandonHidden(s, c.node.GroupLoader.hasLostCaller)
	if !s.Automatic() {
		return
	}
	c.noteSilence(s)
	decision := s.Decide(c.contact, c.node.Links.SpaceOf, &p.overflows)
	if decision == nil {
		return
	}
	c.advance(&p.write, func() (*request.Pending, error) {
		c.logDecision(s, decision)
		g := own.Group()
		body, _ := catalog.Entry([]catalog.Command{{Assign: decision}}, g.MaxBody())
		// It is not forwarded, because a deposed leader's evidence is worthless.
		return own.Submit(body, false)
	})
	c.wakeBy(c.now + 1)
}

func (c *Loop) noteSilence(s *catalog.State) {
	p := &c.policy
	if p.silentSince == nil {
		p.silentSince = map[raft.NodeID]uint64{}
	}
	maps.DeleteFunc(p.silentSince, func(id raft.NodeID, _ uint64) bool {
		return !s.Node(id).Stays() || c.node.Links.Reaches(id)
	})
	for i := range s.Nodes {
		x := &s.Nodes[i]
		if _, noted := p.silentSince[x.ID]; !noted && x.Stays() && !c.node.Links.Reaches(x.ID) {
			p.silentSince[x.ID] = c.now
		}
	}
}

// contact classifies a node's silence, and asks for a turn when that will change.
func (c *Loop) contact(id raft.NodeID) catalog.Contact {
	o := &c.node.Opts
	since, silent := c.policy.silentSince[id]
	lasted := func(timeouts time.Duration) bool {
		return c.reached(since + uint64(timeouts*o.ElectionTimeout/o.TickInterval))
	}
	switch {
	case !silent:
		return catalog.Answers
	case !lasted(config.LostAfterTimeouts):
		return catalog.Silent
	case !lasted(goneAfterTimeouts):
		return catalog.Lost
	}
	return catalog.Gone
}

func (c *Loop) logDecision(s *catalog.State, decision *catalog.Assign) {
	log := c.node.Opts.Logger
	for _, x := range decision.Nodes {
		switch was := s.Node(x.ID); {
		case x.Role == was.Role && x.Absent && !was.Leaving:
			log.Warn("a node does not answer", "member", x.ID)
		case x.Role == was.Role:
		case x.Role == catalog.Voter:
			log.Info("making a spare a voter", "member", x.ID)
		case x.Role == catalog.Learner:
			log.Info("making a voter a spare", "member", x.ID, "leaving", was.Leaving, "absent", x.Absent)
		default:
			log.Info("forgetting a node that has departed; it may join again", "member", x.ID)
		}
	}
	for _, m := range decision.Moves {
		log.Info("moving a replica", "group", s.Placed(m.Group).Name, "from", m.From, "to", m.To)
	}
}
