package joining

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/cluster/catalog"
	"github.com/ledgerkv/ledgerkv/internal/cluster/codec"
	"github.com/ledgerkv/ledgerkv/internal/cluster/identity"
	"github.com/ledgerkv/ledgerkv/internal/node/admission"
	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/internal/node/replica"
	"github.com/ledgerkv/ledgerkv/node/model"
	"github.com/ledgerkv/ledgerkv/node/transport"
	"github.com/ledgerkv/ledgerkv/raft"
)

// This file is the members' side of joining (join.go).

// Respond answers the query of another node, which need not be a member. mayJoin says that the caller's certificate
// permits joining. Respond does not block. Any goroutine.
func (n *Joining) Respond(h transport.Hello, mayJoin bool, query []byte) []byte {
	var q joinQuery
	if err := codec.DecodeJSON(query, maxJoinBytes, &q); err != nil {
		return codec.MustJSON(joinAnswer{
			Refusal: refusedSettings, Text: "the request to join can't be read: " + err.Error(),
		})
	}
	theirs, err := n.identity.GreetingOf(h)
	var a joinAnswer
	switch mine := n.identity.ClusterFile().ID; {
	case n.identity.Superseded.Load() != nil: // It must not veto the cluster that has stopped it.
		return codec.MustJSON(joinAnswer{Refusal: refusedForNow, Text: fmt.Sprintf("%s has stopped serving", n.ID())})
	case err != nil || (!mine.IsZero() && !theirs.ID.IsZero() && mine != theirs.ID):
		a = joinAnswer{Refusal: refusedSettings, Text: fmt.Sprintf("%s belongs to another cluster", h.Node)}
	case q.Locate && !mine.IsZero() && mine == theirs.ID:
		n.identity.HintCaller(h)
		a = n.Locator.answer(h, &q)
	case q.Probe:
		if mine.IsZero() && !theirs.ID.IsZero() {
			n.Join.noteCaller(h, q.Seeds)
		}
		a = n.Join.answerProbe(h)
		if !mine.IsZero() && mine == theirs.ID {
			n.witness.noteQuery(h.Node, &q)
			n.witness.answerRestorer(&q, &a)
			a.Dropped = n.witness.keptEnds(q.Dropped)
		}
	default:
		n.identity.HintCaller(h)
		a = n.Join.answerJoin(h, mayJoin || n.Opts.AllowJoin, &q)
	}
	if err == nil && q.Locate {
		n.split.meet(h.Node, h.Address, theirs.Strings(), q.Seeds, q.Origin)
	}
	if len(q.Seeds) > 0 {
		a.Seeds = n.Opts.Seeds
	}
	a.Origin = n.split.origin()
	a.Node = n.ID()
	a.Self = model.UUID(h.Directory) == n.Directory()
	a.Cluster = n.Lineage()
	a.Stranded = n.witness.stranded.Load()
	a.Recorded = n.witness.records.written.Load()
	a.Restored = n.Join.restoredState()
	return codec.MustJSON(a)
}

func (js *JoinState) answerJoin(h transport.Hello, mayJoin bool, q *joinQuery) joinAnswer {
	n := js.node
	a := joinAnswer{
		Members: map[raft.NodeID]string{}, Leads: map[raft.GroupID]joinProgress{},
		Catalog: n.catalog.UsesCatalog(),
	}
	refusal, err := js.checkJoin(h, mayJoin, a.Catalog, q)
	if err == nil && a.Catalog {
		refusal, err = js.enroll(h, mayJoin, q)
	}
	switch {
	case refusal != "":
		if refusal != refusedForNow {
			js.logJoinRefusal(h.Node, err)
		}
		return joinAnswer{Refusal: refusal, Text: err.Error()}
	case err != nil:
		a.Text = err.Error()
	}
	for _, r := range n.Replicas() {
		if r.IsMember() {
			js.addMemberAddresses(r, a.Members, h.Node)
		}
	}
	for _, g := range q.Groups {
		switch r := n.Replica(g.ID); {
		case a.Catalog: // The node enrolls in the catalog, from which the leaders learn to add it.
		case r == nil, !isDeclared(r, n.Self.ClusterFile()): // Only the groups of the settings are joined one by one.
		case r.IsMember() && r.Role().Ready: // Only a leader can change the members.
			a.Leads[g.ID] = js.advanceJoin(r, h, g, q.Replace, mayJoin)
		}
	}
	return a
}

// isDeclared reports whether the group comes from the nodes' settings, and has started here.
func isDeclared(r *replica.Replica, file *identity.File) bool {
	record := file.Group(r.ID())
	return r.ID() != catalog.GroupID && record.Placement == nil && record.Claim == 0 && r.ClosedError() == nil
}

// addMemberAddresses adds the peer addresses of the members by name, except for those with this
// node's name or the caller's.
func (js *JoinState) addMemberAddresses(r *replica.Replica, addresses map[raft.NodeID]string, caller raft.NodeID) {
	n := js.node
	for _, m := range r.Members().Configuration.Members {
		// With Voters, a silent member has usually left for good, and the caller would wait for it.
		if n.Opts.Voters > 0 && n.identity.IsBound() && !n.Links.IsConnected(m.ID) {
			continue
		}
		if name := m.ID.Name(); name != n.ID().Name() && name != caller.Name() {
			addresses[name] = cmp.Or(addresses[name], n.Join.reachedAt(m))
		}
	}
}

// reachedAt returns the address at which this node is connected to a member, or else the one it dials.
func (js *JoinState) reachedAt(m raft.Member) string {
	n := js.node
	return cmp.Or(n.Roster.Get(m.ID).At, n.AddressOf(m))
}

// logJoinRefusal logs a refusal if it differs from the last one, subject to the rate limit for all
// refusals.
func (js *JoinState) logJoinRefusal(id raft.NodeID, reason error) {
	n := js.node
	if n.Roster.RefuseJoin(string(id)+": "+reason.Error(), n.Opts.Clock.Monotonic()) {
		n.Opts.Logger.Warn("refused a node that asked to join", "peer", id, "reason", reason)
	}
}

// checkJoin returns why this node refuses a joining one, or a nil error.
func (js *JoinState) checkJoin(h transport.Hello, mayJoin, enrolls bool, q *joinQuery) (joinRefusal, error) {
	n := js.node
	if model.UUID(h.Directory) == n.Directory() {
		return refusedForNow, errors.New("it is this node itself")
	}
	if refusal, err := js.checkJoinTimeline(h); err != nil {
		return refusal, err
	}
	if err := n.identity.CheckDirectory(h, false); err != nil {
		return refusedNameTaken, err
	}
	if js.bootstrapsWithSeeds && n.identity.IsBound() && !n.identity.HasCatalog() && !n.identity.HasMember(n.ID()) {
		return refusedForNow, fmt.Errorf("%s has no data, and waits for the node that has invited it; "+
			"if that was lost while it formed the cluster, empty the directories of all seeds", n.ID())
	}
	if !n.identity.Admitted() || !slices.ContainsFunc(n.Replicas(), (*replica.Replica).IsMember) {
		return refusedForNow, fmt.Errorf("%s is not a member of a running cluster", n.ID())
	}
	record := n.catalog.State().Node(h.Node)
	enrolled := record.Stays() && record.Enrolled && record.Directory == h.Directory
	for _, r := range n.Replicas() {
		switch refusal, err := checkFormerMember(r, h); {
		case err == nil || !isDeclared(r, n.Self.ClusterFile()):
		case refusal == refusedRemoved && enrolled:
			// A member whose disk was reset asks again. It has left only this group, and the catalog won't add it back.
		case refusal == refusedRemoved && n.identity.HasCatalog() && !n.catalog.IsCurrent():
			// A refusal is final, and a replayed catalog may lack the record.
			return refusedForNow, fmt.Errorf("%s has yet to read the cluster catalog", n.ID())
		case refusal != refusedRemoved || !js.mayBeForgotten(h.Node):
			return refusal, err
		case !enrolls:
			return refusedForNow, fmt.Errorf("%s can't tell yet whether an operator has removed %s", n.ID(), h.Node)
		}
	}
	if err := js.checkReplacedAreLost(h, q.Replace); err != nil {
		return refusedAlive, err
	}
	switch {
	case enrolls && record != nil && record.Forgotten && h.Address != "": // It was admitted before.
	case n.Opts.Restore != nil && !enrolls && n.identity.IsVoter(h.Node): // A restore has made it a voter.
	case !mayJoin && !js.needsNoPermission(h, q.Accepted, enrolls):
		return refusedSettings, fmt.Errorf("%s does not let nodes join by themselves: "+
			"set AllowJoin (--allow-join) on every "+
			"member, give %s a certificate that permits joining, or add it with ChangeMembers (ledgerkv member add)",
			n.ID(), h.Node)
	case h.Address == "":
		return refusedSettings, fmt.Errorf("%s has no peer address that %s can reach: set Listen (--peer)",
			h.Node, n.ID())
	case q.Replace != raft.None && !n.identity.HasMember(q.Replace) && !n.identity.HasMember(h.Node.Name()):
		return refusedSettings, fmt.Errorf("%s is not a member, so it can't be replaced: correct Replace (--replace)",
			q.Replace)
	}
	// The address of a new member is recorded, and passed on to all nodes and clients.
	if h.Unconfirmed && !n.identity.HasMember(h.Node) {
		return refusedForNow, fmt.Errorf("%s can't connect to %s at %s or at its own addresses (%s): open its peer "+
			"port to the members, or set Listen (--peer) to an address that they reach",
			n.ID(), h.Node, h.Address, h.Hosts)
	}
	return js.checkJoinGroups(h, mayJoin, enrolls, q.Groups)
}

// needsNoPermission reports whether the caller may join even if new nodes may not.
func (js *JoinState) needsNoPermission(h transport.Hello, accepted, enrolls bool) bool {
	switch {
	case js.isRejoining(h):
		return true // It takes the place of a member.
	case accepted && hasRejoinID(h):
		return true // Another leader has accepted its rejoin. This node may be in no group with its name.
	default:
		return enrolls && js.node.identity.HasMember(h.Node) // It is a member already, and only enrolls in the catalog.
	}
}

// mayBeForgotten reports whether the policy may have removed a node from its groups. Their logs don't show who
// has removed it, so the catalog has to decide.
func (js *JoinState) mayBeForgotten(id raft.NodeID) bool {
	n := js.node
	s := n.catalog.State()
	if len(s.Nodes) == 0 { // This process has not read the catalog yet.
		return n.Opts.Voters > 0 || n.catalog.IsExtended()
	}
	x := s.Node(id)
	return s.Automatic() || (x != nil && x.Forgotten)
}

// checkJoinGroups checks that a joining node has the groups of this one and knows the formats of
// those that it will be added to. Without mayJoin, those are the groups that have its name.
func (js *JoinState) checkJoinGroups(
	h transport.Hello, mayJoin, enrolls bool, theirs []joinGroup,
) (joinRefusal, error) {
	n := js.node
	for _, r := range n.Replicas() {
		if !isDeclared(r, n.Self.ClusterFile()) {
			continue
		}
		held := r.HeldGroup()
		if !slices.ContainsFunc(theirs, func(g joinGroup) bool { return g.held() == held }) {
			return refusedSettings, fmt.Errorf("%s has %v, and %s does not: open the same groups on every node",
				n.ID(), held, h.Node)
		}
		_, named := r.Members().Configuration.Find(h.Node.Name())
		if format := r.Ledger.Format(); (mayJoin || named) && format > h.Format.Max {
			return refusedSettings, fmt.Errorf(
				"group %q has entry format %d, and %s knows formats up to %d: upgrade it",
				held.Name, format, h.Node, h.Format.Max)
		}
	}
	for _, g := range theirs {
		// A group that is damaged here must not block the others. One that is missing may be created soon.
		if held, _ := n.identity.HoldsGroup(g.held()); !held && !enrolls {
			return refusedForNow, fmt.Errorf("%s has %v, and %s does not: open the same groups on every node",
				h.Node, g.held(), n.ID())
		}
	}
	return "", nil
}

// checkReplacedAreLost returns an error while a member that a joining node would replace may be
// running. Those members are its predecessors, and the one that it names.
func (js *JoinState) checkReplacedAreLost(h transport.Hello, replace raft.NodeID) error {
	n := js.node
	for _, r := range n.Replicas() {
		c := r.Members().Configuration
		replaced := predecessors(c, h)
		if m, member := c.Find(replace); member {
			replaced = append(replaced, m)
		}
		for _, m := range replaced {
			if js.node.Links.IsAlive(m.ID) {
				return fmt.Errorf(
					"%s is replaced only once it is lost, and %s has been in contact with it in the last %s",
					m.ID, n.ID(), config.LostAfterTimeouts*n.Opts.ElectionTimeout)
			}
		}
	}
	return nil
}

// checkFormerMember refuses a node whose ID this replica's log shows as added and removed again.
func checkFormerMember(r *replica.Replica, h transport.Hello) (joinRefusal, error) {
	commit, log := r.Committed(), r.TimelineConfigurations()
	former, isMember := log[0].Configuration.Member(h.Node)
	for _, e := range log[1:] {
		if m, has := e.Configuration.Member(h.Node); e.ID.Index <= commit {
			isMember = has
			if has {
				former = m
			}
		}
	}
	switch {
	case isMember || former.ID == raft.None:
		return "", nil
	case former.Directory != h.Directory:
		return refusedNameTaken, fmt.Errorf(
			"another node was called %s in group %q; IDs are never reused, choose a new one",
			h.Node, r.Name())
	}
	return refusedRemoved, fmt.Errorf("%s was removed from group %q and does not add itself back", h.Node, r.Name())
}

// knowsAnotherDirectory reports whether this node has met, or has in a configuration, a node with the
// caller's name and another directory.
func (js *JoinState) knowsAnotherDirectory(h transport.Hello) bool {
	n := js.node
	other := func(id raft.NodeID, directory model.UUID) bool {
		return id.Name() == h.Node.Name() && directory != model.UUID{} && directory != model.UUID(h.Directory)
	}
	for _, r := range n.Replicas() {
		for _, e := range append(r.TimelineConfigurations(), *r.Members()) {
			if slices.ContainsFunc(e.Configuration.Members,
				func(m raft.Member) bool { return other(m.ID, m.Directory) }) {
				return true
			}
		}
	}
	if slices.ContainsFunc(n.catalog.State().Nodes, func(x catalog.Node) bool { return other(x.ID, x.Directory) }) {
		return true
	}
	return n.Roster.Contains(other)
}

// hasRejoinID reports whether the caller has the ID of a directory that replaces a lost one.
func hasRejoinID(h transport.Hello) bool { return h.Node == h.Node.WithDirectory(h.Directory) }

// predecessors returns the other members that have the name of a node that rejoins, voters first.
func predecessors(c raft.Configuration, h transport.Hello) (found []raft.Member) {
	if !hasRejoinID(h) {
		return nil
	}
	for _, m := range c.Members {
		switch {
		case m.ID.Name() != h.Node.Name() || m.ID == h.Node:
		case m.Voter:
			found = slices.Insert(found, 0, m)
		default:
			found = append(found, m)
		}
	}
	return found
}

// isRejoining reports whether the caller has, or has already taken, the place of a predecessor in
// some group.
func (js *JoinState) isRejoining(h transport.Hello) bool {
	return hasRejoinID(h) && js.node.identity.HasMember(h.Node.Name())
}

// checkJoinTimeline refuses the query of a node from another timeline.
func (js *JoinState) checkJoinTimeline(h transport.Hello) (joinRefusal, error) {
	n := js.node
	mine := n.Timeline()
	switch {
	case n.identity.Superseded.Load() != nil || h.Timeline > mine: // it must not veto the new cluster
		return refusedForNow, fmt.Errorf("%s belongs to an earlier timeline", n.ID())
	case h.Timeline < mine && !h.Blank:
		return refusedNameTaken, fmt.Errorf("node %s is not in %s; %s",
			h.Node, admission.DescribeTimeline(mine), admission.RejoinAdvice)
	}
	return "", nil
}
