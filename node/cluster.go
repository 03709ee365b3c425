package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/cluster/catalog"
	"github.com/ledgerkv/ledgerkv/internal/cluster/identity"
	"github.com/ledgerkv/ledgerkv/raft"
)

// Cluster is what a node knows about its cluster.
type Cluster struct {
	// ID is the cluster's random ID. It is empty until the node has formed or joined a cluster. A cluster
	// from before release 0.4 gets one when its catalog begins.
	ID string
	// Nodes are the members. Groups are the groups, including those that have no replica on this node.
	// While Unavailable is set, they may be outdated or incomplete.
	Nodes  []ClusterNode
	Groups []ClusterGroup
	// Catalog lists the replicas of the catalog, the cluster's replicated record of its nodes and groups.
	// It is empty until the catalog has begun. A node that is alone begins it when it first needs it.
	Catalog Configuration
	// Unavailable says why the catalog can't be changed through this node, or is nil. Existing groups serve
	// without the catalog.
	Unavailable error
	// Failed is a *FailedError if this node's replica of the catalog has stopped, for example after a failed
	// flush. As for any other replica, restart the node once the cause is fixed.
	Failed error
	// Waiting says whom an empty node waits for to form a cluster or to join one, or is nil.
	Waiting error
	// Conflicts describes the nodes that have recently disagreed with this one about their cluster.
	Conflicts []string
	// Voters is the number of voters that the cluster maintains (see [Options.Voters]), or 0 if operators
	// manage the members.
	Voters int
	// Warning says why this node's settings for membership are unsafe or not in effect, or is empty.
	Warning string
}

// ClusterNode is a member of a cluster.
type ClusterNode struct {
	ID      NodeID
	Address string
	// Voter is false if the node is meant to be a learner.
	Voter bool
	// ReplacedBy is the node that is taking this one's place, or empty.
	ReplacedBy NodeID
	// Zone is the node's [Options.Zone].
	Zone string
	// Leaving is set if the node has announced that it stops, and Absent if it has stopped answering. Both are
	// recorded only with [Options.Voters].
	Leaving, Absent bool
}

// Placement is the part of a group's definition that [Node.CreateGroup] adds.
type Placement struct {
	// Replicas is the number of nodes that hold the group, or 0 for all nodes.
	Replicas int
	// Settings are up to 1,024 bytes for the program that opens the replicas. The node only stores them.
	Settings string
}

// ClusterGroup is a group of a cluster.
type ClusterGroup struct {
	HeldGroup
	// Placement is nil unless the group was created with [Node.CreateGroup].
	Placement *Placement
	// Local is set if this node holds a replica, or is to open one with [Node.OpenGroup].
	Local bool
	// Starting is set until a majority of the group's voters has opened it.
	Starting bool
	// Members are those that the group's leader has last reported. IntendedVoters is how many of them are
	// meant to vote. Both are zero if they are unknown.
	Members        Configuration
	IntendedVoters int
}

// ErrNoCatalog means that the cluster's catalog is not available. Nothing was done.
var ErrNoCatalog = errors.New("node: the cluster's catalog is not available")

// Lineage returns the cluster's ID, followed by the IDs of up to 16 clusters that it was restored or
// recovered from, the latest first. It returns nil if the node has no cluster ID; see Cluster.ID.
func (n *Node) Lineage() []string { return n.identity.clusterFile().Strings() }

// ClusterChanged returns a channel that is closed when the ID, nodes or groups of [Node.Cluster] may have
// changed. Call it before Cluster.
func (n *Node) ClusterChanged() <-chan struct{} { return *n.catalog.changed.Load() }

// Cluster returns what this node knows about its cluster, without asking other nodes.
func (n *Node) Cluster() Cluster {
	s := n.catalog.state()
	c := Cluster{ID: n.identity.clusterFile().ID.String(), Groups: n.catalog.clusterGroups(s)}
	c.Conflicts, _ = n.identity.conflicts()
	if reason := n.Fenced(); reason != nil {
		c.Conflicts = append([]string{reason.Error()}, c.Conflicts...)
	}
	c.Waiting = n.internals.Finder.Waiting()
	if r := n.catalog.replica(); r != nil {
		c.Catalog = r.configuration.Load().Configuration.Clone()
		if r.failed() {
			c.Failed = r.failure.Load()
		}
	}
	if n.identity.hasCatalog() || n.hasOtherMembers() {
		c.Unavailable = n.catalog.catalogProblem()
	}
	c.Nodes = clusterNodes(s)
	c.Voters = int(s.Target)
	c.Warning = cmp.Or(n.catalog.outgrownSeeds(s), n.catalog.pendingSettings(s))
	return c
}

func clusterNodes(s *catalog.State) (nodes []ClusterNode) {
	for _, x := range s.Nodes {
		if x.Role != catalog.Removed {
			nodes = append(nodes, ClusterNode{
				ID: x.ID, Address: x.Address, Voter: x.Role == catalog.Voter, ReplacedBy: x.ReplacedBy,
				Zone: x.Zone, Leaving: x.Leaving, Absent: x.Absent,
			})
		}
	}
	return nodes
}

// ReadCluster is like [Node.Cluster], but its result includes all changes that were committed before the
// call. It fails with ErrNoCatalog if ctx is done before the catalog has a quorum.
func (n *Node) ReadCluster(ctx context.Context) (Cluster, error) {
	err := n.internals.Finder.CatchUp(ctx)
	return n.Cluster(), err
}

// clusterGroups merges the groups of the catalog, the cluster file and the node file.
func (c *catalogLoop) clusterGroups(s *catalog.State) (all []ClusterGroup) {
	n := c.node
	file := n.identity.clusterFile()
	heldGroups := n.identity.heldGroups()
	held := make(map[string]HeldGroup, len(heldGroups))
	for _, g := range heldGroups {
		held[g.Name] = g
	}
	known := knownGroups(s, file, heldGroups)
	all = slices.Grow(all, len(known))
	for _, d := range known {
		if x, listed := c.clusterGroup(s, file, held, d); listed {
			all = append(all, x)
		}
	}
	return all
}

// clusterGroup describes one of knownGroups. held has the groups of the node file by name.
func (c *catalogLoop) clusterGroup(
	s *catalog.State, file *identity.File, held map[string]HeldGroup, d HeldGroup,
) (x ClusterGroup, listed bool) {
	n := c.node
	_, closing := c.closing.Load(d.ID)
	x = ClusterGroup{HeldGroup: d, Local: held[d.Name] == d && !closing}
	// A dropped replica is listed until it was opened, so that the state of its machine is dropped, too.
	if s.IsDropped(catalog.Definition(d)) && (!x.Local || n.replica(d.ID) != nil) {
		return x, false
	}
	placement := file.Group(d.ID).Placement
	if g := s.Group(catalog.Definition(d)); g != nil {
		_, nameTaken := held[d.Name]
		createdAtRunTime := placement != nil
		mayOpen := createdAtRunTime && !nameTaken && !g.Waits() && s.Predecessor(g) == nil
		isToOpen := mayOpen && s.Places(g, n.ID())
		x.Local = x.Local || isToOpen
		x.Starting = !g.Active && !g.Resumes() // The archive must not take a group that waits there for a dropped one.
		x.Members = g.Members.Clone()
		x.IntendedVoters = s.IntendedVoters(g)
		placement = g.Placement
	} else if r := n.replica(d.ID); r != nil {
		x.Members = r.configuration.Load().Configuration.Clone()
	}
	if placement != nil {
		x.Placement = &Placement{int(placement.Replicas), placement.Settings}
	}
	return x, true
}

// knownGroups returns the groups of the catalog, the cluster file and the node file, sorted by ID. The
// first of these that lists a group decides whether it exists.
func knownGroups(s *catalog.State, file *identity.File, held []HeldGroup) []HeldGroup {
	known := make([]HeldGroup, 0, len(s.Groups))
	for i := range s.Groups {
		if g := &s.Groups[i]; !g.Hidden() {
			known = append(known, HeldGroup(g.Definition))
		}
	}
	for _, g := range file.Groups {
		if !g.Dropped && s.Group(g.Definition) == nil {
			known = append(known, HeldGroup(g.Definition))
		}
	}
	for _, g := range held {
		if d := catalog.Definition(g); file.Group(g.ID).Definition != d && s.Group(d) == nil {
			known = append(known, g)
		}
	}
	slices.SortFunc(known, func(a, b HeldGroup) int {
		if a.ID != b.ID {
			return cmp.Compare(a.ID, b.ID)
		}
		return cmp.Compare(a.String(), b.String()) // Nodes disagree about the group, which is rare.
	})
	return known
}

// hasOtherMembers reports whether the node has, or waits for, a group with other members.
func (n *Node) hasOtherMembers() bool {
	return slices.ContainsFunc(n.dataReplicas(), func(r *replica) bool {
		c := r.configuration.Load().Configuration
		return n.hasOthers(c) || (len(c.Members) == 0 && n.identity.joined())
	})
}

// catalogProblem returns why the catalog can't be changed through this node now, or nil.
func (c *catalogLoop) catalogProblem() error {
	n := c.node
	var why string
	r := c.replica()
	self := c.state().Node(n.ID())
	switch problem := c.problem.Load(); {
	case r == nil && problem != nil:
		why = (*problem).Error()
	case r == nil:
		why = "it begins once all members run and can reach each other"
	case r.failed():
		why = r.failure.Load().Error()
	case c.catalogIsOutdated():
		why = "most of its voters have left the groups; if an older release has replaced them, stop all nodes, " +
			"and remove CLUSTER and catalog from their directories, which gives the cluster a new ID"
	case !r.isMember():
		why = fmt.Sprintf("%s is not a member of the cluster", n.ID())
	case r.roles.load().Leader == raft.None || self == nil:
		why = fmt.Sprintf("waiting for a leader, which needs a majority of %q; %s",
			r.configuration.Load().Configuration.Voters(), noQuorumManual)
	case self.Unlisted:
		why = *cmp.Or(n.groupLoader.obstacle.Load(), new("it is recording the groups; after a restore it reads the archive"))
	default:
		return nil
	}
	return fmt.Errorf("%w: %s", ErrNoCatalog, why)
}

// Starting returns an error while a new replica waits for the cluster's catalog to start its group. The error
// says what it waits for. Starting does not block.
func (g *Group) Starting() error {
	g = g.current()
	r, n := g.r, g.r.node
	if len(r.configuration.Load().Configuration.Members) > 0 {
		return nil
	}
	s := n.catalog.state()
	switch x := s.Group(r.definition()); {
	case x != nil && !x.Active && s.Unlisted() != raft.None:
		return fmt.Errorf("node: the group starts once %s has recorded its groups; start or remove that node", s.Unlisted())
	case x != nil && x.MayRunElsewhere():
		return errors.New("node: the group is older than the catalog, and may run on other nodes; " +
			"add this node to it there, or, if it has never run, drop it and declare it with another ID")
	case x != nil && !x.Active:
		return fmt.Errorf("node: the group starts once a majority of %q has opened it with the same settings",
			x.Members.Voters())
	case x == nil && s.CheckDeclare(r.definition()) != nil:
		return fmt.Errorf("node: %w", s.CheckDeclare(r.definition()))
	case !r.life.dormant.Load():
		return nil
	}
	return cmp.Or(n.catalog.catalogProblem(),
		errors.New("node: the replica is being registered in the cluster's catalog"))
}
