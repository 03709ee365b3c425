package controller

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/cluster/catalog"
	"github.com/ledgerkv/ledgerkv/internal/cluster/identity"
	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/internal/node/replica"
	"github.com/ledgerkv/ledgerkv/node/model"
	"github.com/ledgerkv/ledgerkv/raft"
)

// ErrNoCatalog means that the cluster's catalog is not available. Nothing was done.
var ErrNoCatalog = errors.New("node: the cluster's catalog is not available")

// Cluster returns what this node knows about its cluster, without asking other nodes.
func (c *Loop) Cluster() model.Cluster {
	n := c.node
	s := c.State()
	v := model.Cluster{ID: n.identity.ClusterFile().ID.String(), Groups: c.clusterGroups(s)}
	v.Conflicts, _ = n.identity.Conflicts()
	if reason := n.Fenced(); reason != nil {
		v.Conflicts = append([]string{reason.Error()}, v.Conflicts...)
	}
	v.Waiting = n.above.Waiting()
	if r := c.Replica(); r != nil {
		v.Catalog = r.Members().Configuration.Clone()
		if r.Failed() {
			v.Failed = r.Failure.Load()
		}
	}
	if n.identity.HasCatalog() || n.identity.HasOtherMembers() {
		v.Unavailable = c.CatalogProblem()
	}
	v.Nodes = clusterNodes(s)
	v.Voters = int(s.Target)
	v.Warning = cmp.Or(c.outgrownSeeds(s), c.pendingSettings(s))
	return v
}

// Changed returns a channel that is closed when the ID, nodes or groups of Cluster may have changed.
func (c *Loop) Changed() <-chan struct{} { return *c.changed.Load() }

// clusterNodes returns the nodes of a catalog that were not removed.
func clusterNodes(s *catalog.State) (nodes []model.ClusterNode) {
	for _, x := range s.Nodes {
		if x.Role != catalog.Removed {
			nodes = append(nodes, model.ClusterNode{
				ID: x.ID, Address: x.Address, Voter: x.Role == catalog.Voter, ReplacedBy: x.ReplacedBy,
				Zone: x.Zone, Leaving: x.Leaving, Absent: x.Absent,
			})
		}
	}
	return nodes
}

// clusterGroups merges the groups of the catalog, the cluster file and the node file.
func (c *Loop) clusterGroups(s *catalog.State) (all []model.ClusterGroup) {
	n := c.node
	file := n.identity.ClusterFile()
	heldGroups := n.identity.HeldGroups()
	held := make(map[string]model.HeldGroup, len(heldGroups))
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
func (c *Loop) clusterGroup(
	s *catalog.State, file *identity.File, held map[string]model.HeldGroup, d model.HeldGroup,
) (x model.ClusterGroup, listed bool) {
	n := c.node
	_, closing := c.closing.Load(d.ID)
	x = model.ClusterGroup{HeldGroup: d, Local: held[d.Name] == d && !closing}
	// A dropped replica is listed until it was opened, so that the state of its machine is dropped, too.
	if s.IsDropped(catalog.Definition(d)) && (!x.Local || n.Replica(d.ID) != nil) {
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
	} else if r := n.Replica(d.ID); r != nil {
		x.Members = r.Members().Configuration.Clone()
	}
	if placement != nil {
		x.Placement = &model.Placement{Replicas: int(placement.Replicas), Settings: placement.Settings}
	}
	return x, true
}

// knownGroups returns the groups of the catalog, the cluster file and the node file, sorted by ID. The
// first of these that lists a group decides whether it exists.
func knownGroups(s *catalog.State, file *identity.File, held []model.HeldGroup) []model.HeldGroup {
	known := make([]model.HeldGroup, 0, len(s.Groups))
	for i := range s.Groups {
		if g := &s.Groups[i]; !g.Hidden() {
			known = append(known, model.HeldGroup(g.Definition))
		}
	}
	for _, g := range file.Groups {
		if !g.Dropped && s.Group(g.Definition) == nil {
			known = append(known, model.HeldGroup(g.Definition))
		}
	}
	for _, g := range held {
		if d := catalog.Definition(g); file.Group(g.ID).Definition != d && s.Group(d) == nil {
			known = append(known, g)
		}
	}
	slices.SortFunc(known, func(a, b model.HeldGroup) int {
		if a.ID != b.ID {
			return cmp.Compare(a.ID, b.ID)
		}
		return cmp.Compare(a.String(), b.String()) // Nodes disagree about the group, which is rare.
	})
	return known
}

// CatalogProblem returns why the catalog can't be changed through this node now, or nil.
func (c *Loop) CatalogProblem() error {
	n := c.node
	var why string
	r := c.Replica()
	self := c.State().Node(n.ID())
	switch problem := c.problem.Load(); {
	case r == nil && problem != nil:
		why = (*problem).Error()
	case r == nil:
		why = "it begins once all members run and can reach each other"
	case r.Failed():
		why = r.Failure.Load().Error()
	case c.catalogIsOutdated():
		why = "most of its voters have left the groups; if an older release has replaced them, stop all nodes, " +
			"and remove CLUSTER and catalog from their directories, which gives the cluster a new ID"
	case !r.IsMember():
		why = fmt.Sprintf("%s is not a member of the cluster", n.ID())
	case r.Role().Leader == raft.None || self == nil:
		why = fmt.Sprintf("waiting for a leader, which needs a majority of %q; %s",
			r.Members().Configuration.Voters(), config.NoQuorumManual)
	case self.Unlisted:
		why = *cmp.Or(n.GroupLoader.obstacle.Load(),
			new("it is recording the groups; after a restore it reads the archive"))
	default:
		return nil
	}
	return fmt.Errorf("%w: %s", ErrNoCatalog, why)
}

// Starting returns why a replica takes no part in its group yet, or nil. Any goroutine.
func (n *Controller) Starting(r *replica.Replica) error {
	if len(r.Members().Configuration.Members) > 0 {
		return nil
	}
	s := n.Catalog.State()
	switch x := s.Group(r.Definition()); {
	case x != nil && !x.Active && s.Unlisted() != raft.None:
		return fmt.Errorf("node: the group starts once %s has recorded its groups; start or remove that node",
			s.Unlisted())
	case x != nil && x.MayRunElsewhere():
		return errors.New("node: the group is older than the catalog, and may run on other nodes; " +
			"add this node to it there, or, if it has never run, drop it and declare it with another ID")
	case x != nil && !x.Active:
		return fmt.Errorf("node: the group starts once a majority of %q has opened it with the same settings",
			x.Members.Voters())
	case x == nil && s.CheckDeclare(r.Definition()) != nil:
		return fmt.Errorf("node: %w", s.CheckDeclare(r.Definition()))
	case !r.IsDormant():
		return nil
	}
	return cmp.Or(n.Catalog.CatalogProblem(),
		errors.New("node: the replica is being registered in the cluster's catalog"))
}
