package joining

import (
	"errors"
	"fmt"

	"github.com/ledgerkv/ledgerkv/internal/cluster/catalog"
	"github.com/ledgerkv/ledgerkv/internal/node/controller"
	"github.com/ledgerkv/ledgerkv/node/transport"
	"github.com/ledgerkv/ledgerkv/raft"
)

// This file has both sides of a join through the catalog.

// enroll writes a joining node to the catalog, if it asks for that. An error without a refusal is a delay.
func (js *JoinState) enroll(h transport.Hello, mayJoin bool, q *joinQuery) (joinRefusal, error) {
	n := js.node
	n.catalog.Demand()
	if err := n.catalog.CheckRelease(h); err != nil {
		return refusedSettings, err
	}
	if err := n.catalog.CatalogProblem(); err != nil {
		return "", err
	}
	s := n.catalog.State()
	j := &catalog.Join{
		ID: h.Node, Directory: h.Directory, Address: h.Address, Follows: s.Latest(h.Node.Name()),
		Replace: q.Replace, Permitted: mayJoin,
	}
	// A founder's address may be a name or a proxy, which its hello does not show.
	_, founder := n.identity.ClusterFile().Catalog.Members.Member(h.Node)
	keeps := founder || h.Unconfirmed || n.identity.IsVoter(h.Node)
	if x := s.Node(h.Node); x.Stays() && (keeps || n.Roster.Get(h.Node).At == x.Address) {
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
	case needed && q.Enroll == n.identity.ClusterFile().ID.String():
		_, err = n.catalog.Submit(catalog.Command{Join: j}) // The node asks until it has succeeded.
	}
	return "", err
}

// awaitedRole says what keeps a node that joins through the catalog from having its role, or "" if it has it.
func (js *JoinState) awaitedRole() string {
	n := js.node
	s := n.catalog.State()
	self := s.Node(n.ID())
	if !self.Stays() || (!self.Enrolled && !js.votesEverywhere()) || s.Node(s.Resolve(n.Opts.Replace)).Stays() {
		return "waiting to be added"
	}
	for _, r := range n.DataReplicas() {
		if s.Group(r.Definition()) == nil && s.CheckDeclare(r.Definition()) == nil {
			return "registering its groups"
		}
	}
	started := false
	for i := range s.Groups {
		g := &s.Groups[i]
		r := n.Replica(g.ID)
		if !g.Active || g.Dropped {
			continue
		}
		// A group from the nodes' settings can't start here unless this node's settings have it, too.
		if !g.CreatedAtRunTime() && (r == nil || r.Definition() != g.Definition) {
			continue
		}
		started = true
		// The policy moves replicas to a node long after it has joined. No wait helps a group without a majority.
		if !g.Everywhere() && (s.Automatic() || n.catalog.LacksMajority(g, self.ID)) {
			continue
		}
		m, member := g.Members.Member(self.ID)
		awaitsChange := s.Places(g, self.ID) && s.Changing(g, self.ID)
		// The catalog has the leader's report, which may be ahead of this node's replica.
		replicaLags := member && (r == nil || !controller.HasRole(r, n.ID(), m))
		if awaitsChange || replicaLags {
			return fmt.Sprintf("group %q: catching up as a learner", g.Name)
		}
	}
	if !started || !controller.HasRole(n.catalog.Replica(), n.ID(), raft.Member{Voter: self.Role == catalog.Voter}) {
		return "waiting for the groups and the catalog to start"
	}
	return ""
}
