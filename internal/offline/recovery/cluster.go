package recovery

import (
	"cmp"
	"context"
	"fmt"
	"path"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/internal/cluster/catalog"
	"github.com/ledgerkv/ledgerkv/internal/cluster/datadir"
	"github.com/ledgerkv/ledgerkv/internal/cluster/identity"
	"github.com/ledgerkv/ledgerkv/internal/offline/rebuild"
	"github.com/ledgerkv/ledgerkv/internal/offline/salvage"
	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/raft"
)

// This file decides which cluster a recovery continues, and which groups that cluster has.

// readCluster reads a survivor's cluster file. A damaged one counts as empty.
func (s *survivor) readCluster(fsys fs.FS) error {
	s.cluster, s.clusterFault = identity.Load(fsys, s.dir, s.id.Directory)
	if s.clusterFault != nil {
		if _, err := fs.ReadFile(fsys, path.Join(s.dir, identity.FileName)); err != nil {
			return fmt.Errorf("node: %w; nothing was changed", s.clusterFault)
		}
		s.cluster = &identity.File{Directory: s.id.Directory}
	}
	if f := s.cluster; s.isProvisional(f.Timeline) && !f.ID.IsZero() { // That cluster has never run.
		f.Lineage, _ = identity.ParseLineage(f.Strings()[1:])
		f.Timeline = s.id.Timeline
	}
	if !s.cluster.ID.IsZero() {
		s.knows[datadir.UUID(s.cluster.ID)] = true
	}
	return nil
}

// chooseParent finds the survivors' latest cluster. All others must be its ancestors.
func (r *recovery) chooseParent() error {
	latest := r.survivors[0]
	for _, s := range r.survivors {
		if latest.cluster.ID.IsZero() || s.cluster.Succeeds(latest.cluster.ID) {
			latest = s
		}
	}
	r.parent.Lineage = latest.cluster.Lineage
	for _, s := range r.survivors {
		switch {
		case s.id.Cluster != latest.id.Cluster:
			return fmt.Errorf("node: %s and %s belong to clusters with different names; nothing was changed",
				latest.dir, s.dir)
		case !r.parent.Matches(s.cluster.ID):
			return fmt.Errorf("%w: %s and %s belong to different clusters, %s and %s; nothing was changed",
				datadir.ErrOtherCluster, latest.dir, s.dir, r.parent.ID, s.cluster.ID)
		case s.clusterFault != nil && r.parent.ID.IsZero():
			r.lostID = fmt.Sprintf("the cluster's ID is lost, so clients will not follow it: %v", s.clusterFault)
			r.notef("%s", r.lostID)
		case s.clusterFault != nil:
			r.notef("%v", s.clusterFault)
		}
	}
	return nil
}

// readCatalog loads the most advanced replica of the catalog. Unlike the cluster files, it keeps the
// tombstones of groups whose files are deleted.
func (r *recovery) readCatalog(ctx context.Context) error {
	r.catalog = new(catalog.State)
	var last raft.EntryID
	for _, s := range r.survivors {
		if s.clusterFault == nil && (s.cluster.Catalog == nil || s.cluster.ID != r.parent.ID) {
			continue
		}
		dir := datadir.Replica(s.dir, catalog.GroupID)
		in, err := ledger.Inspect(s.files, dir)
		if err != nil && !isDamage(err) {
			return fmt.Errorf("node: reading %s: %w; nothing was changed", dir, err)
		}
		var found *salvage.State
		if err == nil {
			found, err = salvage.Read(ctx, s.files, dir, in, &catalog.Factory{Changed: func() {}})
		}
		if err != nil {
			r.notef("the catalog in %s is not used: %v", dir, err)
			continue
		}
		if found.Complete {
			r.catalogHolders = append(r.catalogHolders, s.id.Node)
		} else {
			r.notef("the catalog in %s is damaged, and is used up to entry %d", dir, found.Last.Index)
		}
		if last.Less(found.Last) {
			last = found.Last
			r.catalog = found.Machine.(*catalog.Machine).State()
			r.catalogIntact = found.Complete
		}
	}
	return ctx.Err()
}

// knownGroup is what the survivors together know about a group.
type knownGroup struct {
	datadir.Group
	placement *catalog.Placement
	dropped   bool
	// held: a node file lists it. started: it is active, or has a replica that is not dormant.
	held, started bool
}

// knownGroups returns all groups that a survivor has heard of, with the highest ID first.
func (r *recovery) knownGroups() (all []*knownGroup) {
	known := map[catalog.Definition]*knownGroup{}
	note := func(d catalog.Definition, p *catalog.Placement) *knownGroup {
		if known[d] == nil {
			known[d] = &knownGroup{Group: datadir.Group(d), dropped: r.catalog.IsDropped(d)}
			all = append(all, known[d])
		}
		known[d].placement = cmp.Or(known[d].placement, p)
		return known[d]
	}
	for _, g := range r.catalog.Groups {
		if g.Hidden() { // It has a higher ID than the group that still has its name, and would push that out.
			continue
		}
		note(g.Definition, g.Placement).started = g.Active && len(g.Members.Members) > 0
	}
	for _, s := range r.survivors {
		// What an ancestor has created or dropped says nothing about its successor.
		ancestor := r.isAncestor(s)
		for _, g := range s.id.Groups {
			if x := s.cluster.Group(g.ID); ancestor && (x.Placement != nil || x.Dropped) {
				continue
			}
			k := note(catalog.Definition(g), nil)
			k.held = true
			k.started = k.started || s.cluster.Group(g.ID).Claim == 0
		}
		if ancestor {
			r.notef("%s is from an earlier cluster, so it neither adds created groups nor drops any", s.dir)
			continue
		}
		for _, g := range s.cluster.Groups {
			k := note(g.Definition, g.Placement)
			k.dropped = k.dropped || g.Dropped
		}
	}
	slices.SortStableFunc(all, func(a, b *knownGroup) int { return cmp.Compare(b.ID, a.ID) })
	return all
}

func (r *recovery) isAncestor(s *survivor) bool {
	return !s.cluster.ID.IsZero() && s.cluster.ID != r.parent.ID
}

// mergeGroups sets the groups of the new cluster, with their placements and the tombstones.
func (r *recovery) mergeGroups() error {
	var kept []*knownGroup
	for _, g := range r.knownGroups() {
		i := slices.IndexFunc(kept, func(x *knownGroup) bool { return x.ID == g.ID || x.Name == g.Name })
		// IDs rise, and a name is free only once its group is dropped.
		reused := i >= 0 && kept[i].placement != nil && g.placement != nil
		switch {
		case g.dropped || reused:
			r.record(g, true)
			if g.held {
				r.notef("group %d %q was dropped, so it is left out", g.ID, g.Name)
			}
		case !g.held && g.placement == nil:
			if g.started {
				r.report.Groups = append(r.report.Groups, r.describeAbsent(g.Group, "it is left out"))
			}
		case i < 0:
			kept = append(kept, g)
		case !g.started:
			r.notef("%v has never started, and is left out in favor of %v", g.Group, kept[i].Group)
		case !kept[i].started && kept[i].placement == nil:
			r.notef("%v has never started, and is left out in favor of %v", kept[i].Group, g.Group)
			kept[i] = g
		default:
			return fmt.Errorf("node: one survivor holds %v, and another survivor %v; nothing was changed",
				g.Group, kept[i].Group)
		}
	}
	for _, g := range kept {
		r.groups = append(r.groups, g.Group)
		r.record(g, false)
	}
	slices.SortFunc(r.groups, func(a, b datadir.Group) int { return cmp.Compare(a.ID, b.ID) })
	return nil
}

func (r *recovery) record(g *knownGroup, dropped bool) {
	r.parent.Edit(catalog.Definition(g.Group), func(x *identity.Group) {
		x.Placement = g.placement
		x.Dropped = dropped
	})
}

// saveParent records what was merged, for a run after a crash, which may find the catalog removed.
func (r *recovery) saveParent(d *rebuild.Dir) error {
	f := r.survivors[0].cluster.Clone()
	f.Lineage = r.parent.Lineage
	if r.isAncestor(r.survivors[0]) {
		f.Catalog = nil
		f.Groups = nil
	}
	for _, g := range r.parent.Groups {
		f.Edit(g.Definition, func(x *identity.Group) {
			g.Claim = x.Claim
			*x = g
		})
	}
	return f.Save(d.FS, d.Path)
}

// absentVoters returns the cluster's voters whose catalog was not read, if they are a majority. They may
// then have changed the catalog without the survivors.
func (r *recovery) absentVoters() []raft.NodeID {
	voters := r.catalog.Voters()
	absent := slices.DeleteFunc(slices.Clone(voters), func(id raft.NodeID) bool {
		return slices.Contains(r.catalogHolders, id)
	})
	if len(absent) <= len(voters)/2 {
		return nil
	}
	return absent
}

// neverStarted reports whether a group had not started as of the survivors' catalog. One that waits for its
// archived data is not empty, so its loss must be reported.
func (r *recovery) neverStarted(g datadir.Group) bool {
	s := r.catalog
	unlisted := slices.ContainsFunc(s.Nodes, func(n catalog.Node) bool { return n.Unlisted })
	if !r.catalogIntact || unlisted || !slices.ContainsFunc(s.Groups, func(x catalog.Group) bool { return x.Active }) {
		return false
	}
	x := s.Group(catalog.Definition(g))
	return (x == nil && r.parent.Group(g.ID).Placement == nil) || (x != nil && !x.Active && !x.Waits())
}

// describeAbsent returns the report for a group of which no survivor has a started replica.
func (r *recovery) describeAbsent(g datadir.Group, outcome string) GroupReport {
	out := GroupReport{Group: g}
	x := r.catalog.Group(catalog.Definition(g))
	if r.neverStarted(g) {
		out.Missing = r.absentVoters()
		if x == nil || out.Missing == nil {
			return out
		}
	}
	if x != nil && len(x.Members.Members) > 0 {
		out.Missing = x.Members.Voters()
	}
	out.Lost = []string{"no survivor has received any of its entries, " +
		"which are only on nodes that were not given, so " + outcome + " (a backup archive may have them)"}
	return out
}

// hasReplica reports whether a survivor's directory for a group's ID holds a current replica of that group.
func (s *survivor) hasReplica(g datadir.Group) bool {
	other := slices.ContainsFunc(s.id.Groups, func(x datadir.Group) bool { return x.ID == g.ID && x != g })
	return s.holds(g.ID) && !other && s.cluster.Group(g.ID).Retired == 0
}

// isDormant reports whether a replica has never taken part in its group.
func (x *survivingReplica) isDormant(id raft.GroupID) bool {
	hasEntries := slices.ContainsFunc(x.runs, func(r *run) bool { return r.last.ID.Index > 0 })
	return x.survivor.cluster.Group(id).Claim != 0 && !hasEntries
}
