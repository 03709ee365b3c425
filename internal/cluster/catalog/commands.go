package catalog

import (
	"errors"
	"fmt"
	"slices"

	"github.com/ledgerkv/ledgerkv/raft"
)

// Command is one change of the catalog. Exactly one field is set. Repeating a command does no harm.
type Command struct {
	Found    *Founding
	Join     *Join
	Change   *Change
	Create   *Create
	Drop     *Definition
	Register *Register
	Report   *Report
	// Listed names a node that has registered all groups that it had before the catalog began.
	Listed raft.NodeID
	Auth   *AuthReport
	// Announce, Assign and Recover need catalog format 2.
	Announce *Announce
	Assign   *Assign
	Recover  *Recover
	// Restore, Reply and Abandon need catalog format 3. Abandon drops a restored group that is still waiting.
	Restore *Restore
	Reply   *Reply
	Abandon raft.GroupID
	// Swap, and a Restore that replaces a group, need catalog format 4.
	Swap *Swap
	// Part, and a Restore or a Swap that takes an upload, need catalog format 5.
	Part *Part
}

// Founding is the record with which a catalog begins. It is immutable.
type Founding struct {
	// Members are the first members, with their directories.
	Members raft.Configuration
	// Empty is set if the cluster had no groups yet.
	Empty bool
}

// Configuration returns the first configuration of the catalog's own group.
func (f *Founding) Configuration() (c raft.Configuration) {
	for _, m := range f.Members.Members {
		c.Members = append(c.Members, raft.Member{ID: m.ID, Address: m.Address, Directory: m.Directory, Voter: m.Voter})
	}
	return c
}

// Join is a node's own request to become a member.
type Join struct {
	ID        raft.NodeID
	Directory [16]byte
	Address   string
	// Follows is State.Latest of the node's name, so that a late request can't replace a newer directory.
	Follows raft.NodeID
	// Replace is a lost member with another name, or None.
	Replace raft.NodeID
	// Permitted is false if the node may only take the place of a lost directory with its own name.
	Permitted bool
}

// Change is an operator's change of the members of the whole cluster.
type Change struct {
	Changes []raft.MemberChange
	// Unreachable are the nodes to which groups should not move; see [State.Avoided].
	Unreachable []raft.NodeID
}

// Create creates a group. The catalog chooses its ID.
type Create struct {
	Definition
	Placement Placement
	// Nodes are voters of the group, if Placement.Replicas is not 0. The catalog chooses any that are missing.
	Nodes   []raft.NodeID
	Request uint64
}

// Register claims a replica, and declares its group if that is unknown. With a Number of 0, it releases
// the claim on a group that was dropped or has moved.
type Register struct {
	Definition
	Claim
	Placement *Placement
	// Started is set if the group may have run without the catalog. Members are those that the replica
	// knows, if any.
	Started bool
	Members raft.Configuration
	// Inherited is set if a first member had the replica before the catalog began, and Founder if the node is
	// one of the Peers with which the cluster began.
	Inherited, Founder bool
}

// Report is a leader's statement of its group's committed members.
type Report struct {
	Definition
	// Version and Since are State.Version and Group.At, as the leader has read them. Another replica
	// reports with a Version of 0, which ends no goal.
	Version   uint64
	Since, At raft.Index
	Members   raft.Configuration
	// Passed are the nodes that were added and removed again between Since and At.
	Passed []raft.NodeID
	// Omitted are the declared groups that the reporting node has not opened.
	Omitted []raft.GroupID
	// Term is that of the entry At. It is 0 unless the catalog has format 2.
	Term raft.Term
}

// ErrExists means that a group's name is taken.
var ErrExists = errors.New("a group with this name exists")

// apply carries out a command. After an error no node or group has changed. now is the time of the
// command's entry in Unix milliseconds.
func (s *State) apply(c *Command, now uint64) error {
	s.expireUploads(now)
	switch {
	case c.Found != nil:
		s.found(c.Found)
	case len(s.Nodes) == 0:
		return errors.New("the catalog has not begun yet")
	case c.Join != nil:
		return s.join(c.Join)
	case c.Change != nil:
		return s.change(c.Change)
	case c.Create != nil:
		return s.create(c.Create, nil, now)
	case c.Drop != nil:
		s.drop(s.Group(*c.Drop))
	case c.Register != nil:
		s.register(c.Register)
	case c.Report != nil:
		s.report(c.Report)
	case c.Announce != nil:
		s.announce(c.Announce)
	case c.Assign != nil:
		s.assign(c.Assign)
	case c.Recover != nil:
		return s.recover(c.Recover)
	case c.Restore != nil:
		return s.restore(c.Restore, now)
	case c.Reply != nil:
		s.reply(c.Reply)
	case c.Abandon != 0:
		s.abandon(c.Abandon)
	case c.Swap != nil:
		return s.swap(c.Swap)
	case c.Part != nil:
		return s.addPart(c.Part, now)
	case c.Auth != nil && s.LacksAuth(c.Auth):
		s.Group(c.Auth.Definition).Auth = c.Auth.Auth
	case s.Node(c.Listed) != nil:
		s.Node(c.Listed).Unlisted = false
	}
	return nil
}

func (s *State) found(f *Founding) {
	if len(s.Nodes) > 0 {
		return
	}
	for _, m := range f.Members.Members {
		s.Nodes = append(s.Nodes, Node{
			ID: m.ID, Directory: m.Directory, Address: m.Address, Priority: m.Priority, Role: roleIn(f.Members, m.ID),
			Enrolled: f.Empty, Unlisted: !f.Empty,
		})
	}
}

var errTooManyGroups = fmt.Errorf("the cluster has reached its limit of %d groups", MaxGroups)

// create adds a group if its name is free. source may be nil.
func (s *State) create(c *Create, source *Source, now uint64) error {
	switch g := s.Named(c.Name); {
	case g != nil && g.Request == c.Request:
		return nil
	case g != nil && g.Dropped:
		return fmt.Errorf("a group with this name is still being dropped; %s", g.DropAdvice())
	case g != nil:
		return ErrExists
	}
	return s.add(c, source, now)
}

func (s *State) add(c *Create, source *Source, now uint64) error {
	if len(s.Groups) >= MaxGroups {
		return errTooManyGroups
	}
	g := Group{Definition: c.Definition, Placement: &c.Placement, Request: c.Request, Source: source}
	g.Members = s.membersOf(&g, c.Nodes)
	if g.Resumes() {
		s.LastID = max(s.LastID, g.ID)
		s.insert(g)
		return nil
	}
	// See CreatedAt.
	for taken := true; taken; {
		s.LastID = max(s.LastID+1, raft.GroupID(now))
		_, taken = s.find(s.LastID)
	}
	g.ID = s.LastID
	s.insert(g)
	return nil
}

func (s *State) drop(g *Group) {
	if g == nil || g.Dropped {
		return
	}
	// A replica that is older than its node's catalog runs before it is claimed, and has to confirm its end, too.
	mayRunUnclaimed := g.Active && !g.CreatedAtRunTime()
	for _, n := range s.Nodes {
		hasReplica := n.Stays() && s.Places(g, n.ID)
		if mayRunUnclaimed && hasReplica && g.Claim(n.ID) == 0 {
			g.Claims = append(g.Claims, Claim{Node: n.ID, Number: 1})
		}
	}
	if g.Hidden() { // It has never run, so no node has to confirm its end.
		g.Claims = nil
	}
	g.Dropped = true
	g.Goals = nil
}

// DropAdvice says how to end a drop that waits for the group's nodes. Only a removal after the drop ends that wait.
func (g *Group) DropAdvice() string {
	var nodes []raft.NodeID
	for _, c := range g.Claims {
		nodes = append(nodes, c.Node)
	}
	return fmt.Sprintf(`start %q or, if they are lost, remove them now with "ledgerkv member remove"`, nodes)
}

func (s *State) insert(g Group) *Group {
	i, _ := s.find(g.ID)
	s.Groups = slices.Insert(s.Groups, i, g)
	return &s.Groups[i]
}

// CheckDeclare returns why a node's settings can't declare a new group, or nil.
func (s *State) CheckDeclare(d Definition) error {
	for _, g := range s.Groups {
		if g.ID == d.ID && g.Dropped && g.Active {
			return fmt.Errorf("the ID %d belongs to the dropped group %q; choose another", g.ID, g.Name)
		}
		if g.CreatedAtRunTime() && (g.ID == d.ID || (g.Name == d.Name && !s.Stopped(&g))) {
			return fmt.Errorf("group %d %q was created at run time; remove it from the settings", g.ID, g.Name)
		}
	}
	if len(s.Groups) >= MaxGroups {
		return errTooManyGroups
	}
	return nil
}

// Lacks reports whether a command to register a replica would change the catalog.
func (s *State) Lacks(r *Register) bool {
	g := s.Group(r.Definition)
	switch {
	case s.IsDropped(r.Definition):
		return g != nil && r.Number == 0 && g.Claim(r.Node) != 0
	case r.Number == 0:
		return g != nil && s.mayRelease(g, r.Node)
	case s.role(r.Node) == Removed:
		return false
	case g == nil:
		return r.Started || s.CheckDeclare(r.Definition) == nil
	case !g.Active:
		return r.Started || g.Claim(r.Node) != r.Number
	}
	return g.Claim(r.Node) == 0 || (len(g.Members.Members) == 0 && len(r.Members.Members) > 0)
}

func (s *State) register(r *Register) {
	if !s.Lacks(r) {
		return
	}
	g := s.Group(r.Definition)
	if g == nil {
		g = s.insert(Group{Definition: r.Definition, Placement: r.Placement})
	}
	if r.Number == 0 && !g.Dropped {
		g.release(r.Node)
	}
	if !g.Active || g.Dropped { // Otherwise the claimed replica may have voted.
		g.Claims = slices.DeleteFunc(g.Claims, func(c Claim) bool { return c.Node == r.Node })
	}
	if r.Number != 0 && g.Claim(r.Node) == 0 {
		g.Claims = append(g.Claims, r.Claim)
	}
	g.Inherited = g.Inherited || r.Inherited
	g.Vouched = g.Vouched || r.Founder
	if r.Started && (!g.Active || len(g.Members.Members) == 0) {
		s.importGroup(g, r.Members)
	}
}

// importGroup records a group that is older than the catalog. Its first change has named all directories.
func (s *State) importGroup(g *Group, members raft.Configuration) {
	g.Active = true
	g.Imported = true
	g.Members = members
	g.Initial = len(members.Members) > 0 && members.Members[0].Directory == [16]byte{}
	for _, n := range s.Nodes {
		if n.Enrolled && n.Stays() && g.Everywhere() && n.ID == n.ID.Name() {
			s.setGoal(g, addition(&n))
		}
	}
}
