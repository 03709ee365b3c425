package node

import (
	"errors"
	"fmt"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/cluster/catalog"
	"github.com/ledgerkv/ledgerkv/node/transport"
	"github.com/ledgerkv/ledgerkv/raft"
)

// This file has both sides of a join through the catalog.

// enroll writes a joining node to the catalog, if it asks for that. An error without a refusal is a delay.
func (js *joinState) enroll(h transport.Hello, mayJoin bool, q *joinQuery) (joinRefusal, error) {
	n := js.node
	n.catalog.demand()
	if err := n.catalog.checkRelease(h); err != nil {
		return refusedSettings, err
	}
	if err := n.catalog.catalogProblem(); err != nil {
		return "", err
	}
	s := n.catalog.state()
	j := &catalog.Join{
		ID: h.Node, Directory: h.Directory, Address: h.Address, Follows: s.Latest(h.Node.Name()),
		Replace: q.Replace, Permitted: mayJoin,
	}
	// A founder's address may be a name or a proxy, which its hello does not show.
	_, founder := n.identity.clusterFile().Catalog.Members.Member(h.Node)
	keeps := founder || h.Unconfirmed || n.isVoter(h.Node)
	if x := s.Node(h.Node); x.Stays() && (keeps || n.knownNodes.get(h.Node).at == x.Address) {
		j.Address = x.Address
	}
	needed, err := s.CheckJoin(j)
	switch {
	case errors.Is(err, catalog.ErrRemoved):
		return refusedRemoved, err
	case errors.Is(err, catalog.ErrNameTaken):
		return refusedNameTaken, err
	case err != nil:
		return refusedSettings, err
	case needed && q.Enroll == n.identity.clusterFile().ID.String():
		_, err = n.catalog.submit(catalog.Command{Join: j}) // The node asks until it has succeeded.
	}
	return "", err
}

func (n *Node) isVoter(id NodeID) bool {
	return slices.ContainsFunc(n.replicas(), func(r *replica) bool {
		return r.configuration.Load().Configuration.IsVoter(id)
	})
}

// awaitedRole says what keeps a node that joins through the catalog from having its role, or "" if it has it.
func (js *joinState) awaitedRole() string {
	n := js.node
	s := n.catalog.state()
	self := s.Node(n.ID())
	if !self.Stays() || (!self.Enrolled && !js.votesEverywhere()) || s.Node(s.Resolve(n.opts.Replace)).Stays() {
		return "waiting to be added"
	}
	for _, r := range n.dataReplicas() {
		if s.Group(r.definition()) == nil && s.CheckDeclare(r.definition()) == nil {
			return "registering its groups"
		}
	}
	started := false
	for i := range s.Groups {
		g := &s.Groups[i]
		r := n.replica(g.ID)
		if !g.Active || g.Dropped {
			continue
		}
		// A group from the nodes' settings can't start here unless this node's settings have it, too.
		if !g.CreatedAtRunTime() && (r == nil || r.definition() != g.Definition) {
			continue
		}
		started = true
		// The policy moves replicas to a node long after it has joined. No wait helps a group without a majority.
		if !g.Everywhere() && (s.Automatic() || n.catalog.lacksMajority(g, self.ID)) {
			continue
		}
		m, member := g.Members.Member(self.ID)
		awaitsChange := s.Places(g, self.ID) && s.Changing(g, self.ID)
		// The catalog has the leader's report, which may be ahead of this node's replica.
		replicaLags := member && (r == nil || !r.hasRole(m))
		if awaitsChange || replicaLags {
			return fmt.Sprintf("group %q: catching up as a learner", g.Name)
		}
	}
	if !started || !n.catalog.replica().hasRole(raft.Member{Voter: self.Role == catalog.Voter}) {
		return "waiting for the groups and the catalog to start"
	}
	return ""
}

// lacksMajority reports whether most voters of a group are lost, apart from this node.
func (c *catalogLoop) lacksMajority(g *catalog.Group, self NodeID) bool {
	return !g.HasMajority(func(id NodeID) bool { return id == self || c.node.join.isAlive(id) })
}

// hasRole reports whether a committed configuration gives this node a member's vote.
func (r *replica) hasRole(want raft.Member) bool {
	active, settled := r.settledMembers()
	m, member := active.Configuration.Member(r.node.ID())
	return settled && member && m.Voter == want.Voter
}
