package catalog

import (
	"cmp"
	"slices"
	"sort"

	"github.com/ledgerkv/ledgerkv/raft"
)

const (
	// GroupID is reserved for the catalog's own Raft group.
	GroupID raft.GroupID = 0x4c4b5643_41544c47
	// MaxNodes limits the nodes that are not removed. The members of a group must fit in one entry.
	MaxNodes = 128
	// MaxGroups limits the groups that exist at one time.
	MaxGroups = 16384
	// MaxSettingsBytes limits Placement.Settings.
	MaxSettingsBytes = 1024

	maxRemovedNodes  = 1024
	maxDroppedGroups = 1 << 16
)

// Role is what a node is meant to be in the groups that it belongs to.
type Role uint8

// The roles, in ascending order of rights.
const (
	Removed Role = iota
	Learner
	Voter
)

// State is the content of the catalog. A State that a Machine has published never changes.
type State struct {
	// Version is the index of the last command.
	Version uint64
	// Nodes is in the order of joining.
	Nodes []Node
	// Groups is sorted by ID. Nodes with different settings can declare several groups with one ID.
	Groups []Group
	// LastID is the highest ID that the catalog has chosen.
	LastID raft.GroupID
	// Dropped are the tombstones of groups that were created at run time and have no replica any more.
	Dropped []raft.GroupID
	// Target is the number of voters that the policy maintains, or 0 if operators manage the members.
	Target uint8
	// Extended is set from the first Announce on. The state then needs catalog format 2.
	Extended bool
	// Restored is set from the first Restore on. The state then needs catalog format 3.
	Restored bool
	// Replaced is set from the first Restore on that is to replace a group, or has several commands, as a paused copy
	// has. The state then needs catalog format 4.
	Replaced bool
	// Uploaded is set from the first Part on. The state then needs catalog format 5.
	Uploaded bool
	// Uploads wait for the command that takes them, oldest first.
	Uploads []Upload

	// buried describes the last elements of Dropped. No format has room for it, so it is lost in a snapshot, and
	// replicas may differ in it. Only Namesakes and SwappedAt may read it.
	buried []buriedGroup
}

// Node is a node with one data directory.
type Node struct {
	ID        raft.NodeID
	Directory [16]byte
	Address   string
	Priority  uint16
	Role      Role
	// Enrolled is set if the node was added to the cluster as a whole, or an operator has limited its role.
	Enrolled bool
	// Unlisted is set until a first member has claimed the groups that it had before the catalog began.
	Unlisted bool
	// ReplacedBy takes this node's place in every group. With IfLost, it waits while this node is reachable.
	ReplacedBy raft.NodeID
	IfLost     bool
	// Unreachable is set if the node was down or short of space at the last Change.
	Unreachable bool

	// Announcement is the node's last one, if Announced is set.
	Announcement
	Announced bool
	// Fixed is the role that an operator has chosen over the policy, or Removed for none.
	Fixed Role
	// Absent is set from when the catalog's leader has lost contact with the node until it hears from it again.
	Absent bool
	// Forgotten is set if the policy has removed the node, and no operator. It may join again.
	Forgotten bool
}

// Definition is the part of a group's settings that never changes.
type Definition struct {
	ID          raft.GroupID
	Name        string
	Machine     bool
	SegmentSize uint64
}

// Placement describes a group that was created at run time. It is immutable.
type Placement struct {
	// Replicas is the intended number of voters, or 0 for a group on all nodes.
	Replicas uint16
	// Settings belong to the program that opens the replicas.
	Settings string
}

// Group is a group, and the way from its members to the intended ones.
type Group struct {
	Definition
	// Placement is nil for a group that the nodes' settings declare.
	Placement *Placement
	// Request identifies the call that has created the group.
	Request uint64
	// Active is set once the first members are fixed. Initial is set while Members are those first members.
	Active, Initial bool
	// Imported is set for a group that is older than the catalog, until its leader has reported.
	Imported bool
	Dropped  bool
	// Omitted is set from when a node has omitted the group until its leader has reported. It may run nowhere,
	// so it keeps no node in the cluster.
	Omitted bool
	// Inherited and Vouched are set by a Register with Inherited and with Founder.
	Inherited, Vouched bool
	// Members are the committed members as of the group's entry At. The slice is never modified.
	Members raft.Configuration
	At      raft.Index
	// Term is that of the entry At, or 0 if it is unknown. Reused is set if a new replica may have the ID of an
	// earlier member; see VoteFloor. Both need catalog format 2.
	Term   raft.Term
	Reused bool
	Goals  []Goal
	Claims []Claim
	Auth   Auth
	// Source is set for a group that comes from the archive. It needs catalog format 3.
	Source *Source

	// arranged is set if an operator has made the last change of a placed group's voters. No format has room for it,
	// so it is lost in a snapshot, and replicas may differ in it. Only the policy may read it.
	arranged bool
}

// Goal is a membership change that a group has yet to make. Goals of one version are made together.
type Goal struct {
	Version uint64
	raft.MemberChange
}

// Claim is the random number with which a node has registered its replica.
type Claim struct {
	Node   raft.NodeID
	Number uint64
}

func (s *State) clone() *State {
	clone := *s
	clone.Nodes = slices.Clone(s.Nodes)
	clone.Groups = slices.Clone(s.Groups)
	clone.Uploads = slices.Clone(s.Uploads)
	clone.Dropped = slices.Clip(s.Dropped)
	clone.buried = slices.Clip(s.buried)
	for i := range clone.Groups {
		g := &clone.Groups[i]
		g.Goals = slices.Clone(g.Goals)
		g.Claims = slices.Clone(g.Claims)
	}
	return &clone
}

// Node returns the node with an ID, or nil.
func (s *State) Node(id raft.NodeID) *Node {
	for i := len(s.Nodes) - 1; i >= 0; i-- {
		if s.Nodes[i].ID == id {
			return &s.Nodes[i]
		}
	}
	return nil
}

// Latest returns the ID under which a name has joined last, or None.
func (s *State) Latest(name raft.NodeID) raft.NodeID {
	for _, n := range slices.Backward(s.Nodes) {
		if n.ID.Name() == name {
			return n.ID
		}
	}
	return raft.None
}

// Resolve returns the ID of the member that an operator means by an ID or a name.
func (s *State) Resolve(name raft.NodeID) raft.NodeID {
	if latest := s.Latest(name); s.role(name) == Removed && s.role(latest) != Removed {
		return latest
	}
	return name
}

func (s *State) role(id raft.NodeID) Role {
	if n := s.Node(id); n != nil {
		return n.Role
	}
	return Removed
}

// successor returns the node that takes a node's place, or else the node itself.
func (s *State) successor(id raft.NodeID) raft.NodeID {
	if n := s.Node(id); n != nil && n.ReplacedBy != raft.None {
		return n.ReplacedBy
	}
	return id
}

// Stays reports whether a node is neither removed nor being replaced.
func (n *Node) Stays() bool { return n != nil && n.Role != Removed && n.ReplacedBy == raft.None }

func (n *Node) member() raft.Member {
	return raft.Member{
		ID: n.ID, Address: n.Address, Priority: n.Priority, Directory: n.Directory, Voter: n.Role == Voter,
	}
}

// Voters returns the nodes that new groups can be placed on.
func (s *State) Voters() (ids []raft.NodeID) {
	for _, n := range s.Nodes {
		if n.Stays() && n.Role == Voter {
			ids = append(ids, n.ID)
		}
	}
	return ids
}

func (s *State) find(id raft.GroupID) (int, bool) {
	// slices.BinarySearchFunc would copy a Group for each comparison.
	return sort.Find(len(s.Groups), func(i int) int { return cmp.Compare(id, s.Groups[i].ID) })
}

// Group returns the group with a definition, which may be dropped, or nil.
func (s *State) Group(d Definition) *Group {
	for i, _ := s.find(d.ID); i < len(s.Groups) && s.Groups[i].ID == d.ID; i++ {
		if s.Groups[i].Definition == d {
			return &s.Groups[i]
		}
	}
	return nil
}

// Named returns the group that has a name, or nil. A dropped group keeps its name until it has stopped, or was
// replaced. Of several groups, an active one is returned, or else the one with the most claims.
func (s *State) Named(name string) (found *Group) {
	for i := range s.Groups {
		g := &s.Groups[i]
		if g.Name != name || g.Hidden() || s.Stopped(g) {
			continue
		}
		switch {
		case found == nil, g.Replaces() == found.ID:
			found = g
		case !found.Active && (g.Active || len(g.Claims) > len(found.Claims)):
			found = g
		}
	}
	return found
}

// IsDropped reports whether a group has a tombstone.
func (s *State) IsDropped(d Definition) bool {
	if g := s.Group(d); g != nil {
		return g.Dropped
	}
	return slices.Contains(s.Dropped, d.ID)
}

// Stopped reports whether a group is dropped, and has too few replicas left to commit a write. It may have
// made its pending changes without reporting them.
func (s *State) Stopped(g *Group) bool {
	return g == nil || (g.Dropped && !g.majorityClaimed(g.Members.Voters()) && !g.majorityClaimed(s.plannedVoters(g)))
}

// delaysDrop reports whether a dropped group that has not stopped has a replica on a node.
func (s *State) delaysDrop(id raft.NodeID) bool {
	return slices.ContainsFunc(s.Groups, func(g Group) bool { return g.Dropped && g.Claim(id) != 0 && !s.Stopped(&g) })
}

// releaseDropped gives up on a node's replicas of dropped groups.
func (s *State) releaseDropped(id raft.NodeID) {
	for i := range s.Groups {
		if g := &s.Groups[i]; g.Dropped {
			g.Claims = slices.DeleteFunc(g.Claims, func(c Claim) bool { return c.Node == id })
		}
	}
}

func (g *Group) majorityClaimed(voters []raft.NodeID) bool {
	claimed := 0
	for _, id := range voters {
		if g.Claim(id) != 0 {
			claimed++
		}
	}
	return claimed > len(voters)/2
}

// running yields the groups that are active and not dropped.
func (s *State) running(yield func(*Group) bool) {
	for i := range s.Groups {
		if g := &s.Groups[i]; g.Active && !g.Dropped && !yield(g) {
			return
		}
	}
}

func (s *State) anyRunning(is func(*Group) bool) bool {
	for g := range s.running {
		if is(g) {
			return true
		}
	}
	return false
}

// Unlisted returns a node that keeps new groups from starting, or None.
func (s *State) Unlisted() raft.NodeID {
	if i := slices.IndexFunc(s.Nodes, func(n Node) bool { return n.Unlisted && n.Stays() }); i >= 0 {
		return s.Nodes[i].ID
	}
	return raft.None
}

// Claim returns the number of a node's claim, or 0.
func (g *Group) Claim(id raft.NodeID) uint64 {
	if i := slices.IndexFunc(g.Claims, func(c Claim) bool { return c.Node == id }); i >= 0 {
		return g.Claims[i].Number
	}
	return 0
}

// MayRunElsewhere reports whether a group that has not started here may run on nodes outside the catalog. Before
// the catalog, groups began on the founders, so only a founder can rule that out.
func (g *Group) MayRunElsewhere() bool { return !g.Active && g.Inherited && !g.Vouched }

// HasNotBegun reports whether a declared group is known to have no entry on any node.
func (s *State) HasNotBegun(d Definition) bool {
	g := s.Group(d)
	switch {
	case g == nil, g.Active, g.Dropped, g.CreatedAtRunTime():
		return false
	case s.Unlisted() != raft.None, g.MayRunElsewhere():
		return false // The group may be older than the catalog, as it is after a restore.
	}
	// A node with wrong settings has a record of its own, while the group that it means runs on the others.
	return !s.anyRunning(func(x *Group) bool { return x.ID == d.ID || x.Name == d.Name })
}

// CreatedAtRunTime reports whether a call has created the group, and no settings declare it. Such a group may still be
// on all nodes; see Everywhere.
func (g *Group) CreatedAtRunTime() bool { return g.Placement != nil }

// Everywhere reports whether the group is meant for all nodes.
func (g *Group) Everywhere() bool { return g.Placement == nil || g.Placement.Replicas == 0 }

// roleIn returns the role that a configuration has, or is about to give, a node.
func roleIn(c raft.Configuration, id raft.NodeID) Role {
	switch m, member := c.Member(id); {
	case m.Voter || m.Promote:
		return Voter
	case member:
		return Learner
	}
	return Removed
}

// highestRole returns a node's highest role in any group that is not omitted.
func (s *State) highestRole(id raft.NodeID) (role Role) {
	for g := range s.running {
		if !g.Omitted {
			role = max(role, roleIn(g.Members, id))
		}
	}
	return role
}

// predecessors returns the members whose place a node is to take, voters first.
func (s *State) predecessors(c raft.Configuration, id raft.NodeID) (found []raft.Member) {
	for _, m := range c.Members {
		switch {
		case m.ID == id || s.successor(m.ID) != id:
		case m.Voter:
			found = slices.Insert(found, 0, m)
		default:
			found = append(found, m)
		}
	}
	return found
}

// Places reports whether a node is, or is to become, a member of a group.
func (s *State) Places(g *Group, id raft.NodeID) bool {
	return roleIn(g.Members, id) != Removed || len(s.predecessors(g.Members, id)) > 0 ||
		slices.ContainsFunc(g.Goals, func(x Goal) bool { return x.ID == id && adds(x.Kind) })
}

// Changing reports whether a node has yet to get its intended role in a group.
func (s *State) Changing(g *Group, id raft.NodeID) bool {
	m, _ := g.Members.Member(id)
	return m.Promote || g.hasGoal(id) || len(s.predecessors(g.Members, id)) > 0
}

func (g *Group) hasGoal(id raft.NodeID) bool {
	return slices.ContainsFunc(g.Goals, func(x Goal) bool { return x.ID == id })
}

func adds(kind raft.ChangeKind) bool { return kind == raft.AddLearner || kind == raft.AddVoter }
