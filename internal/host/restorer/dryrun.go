package restorer

import (
	"cmp"
	"context"

	"github.com/ledgerkv/ledgerkv/internal/base/fault"
	"github.com/ledgerkv/ledgerkv/internal/cluster/catalog"
	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/raft"
)

// checkNodes foresees, for a dry run, what the group's nodes would answer once it is recorded.
func (l *Loader) checkNodes(ctx context.Context, definition node.NewGroup, source catalog.Source, encrypted bool) error {
	return cmp.Or(l.checkRoom(ctx, definition, source), l.checkReaders(ctx, definition, source, encrypted))
}

// checkReaders refuses a group of whose voters no majority could read the archive.
func (l *Loader) checkReaders(
	ctx context.Context, definition node.NewGroup, source catalog.Source, encrypted bool,
) error {
	var asked catalog.Group
	asked.ID = source.Group // The answer about the archive is the same for any group.
	for _, n := range l.Node.Loader.State().Nodes {
		if n.Stays() && (definition.Replicas > 0 || n.Role == catalog.Voter) {
			asked.Members.Members = append(asked.Members.Members, raft.Member{ID: n.ID})
		}
	}
	answers := l.Node.Witness.AskForReplicas(ctx, &asked)
	var able int
	var unable error
	for _, m := range asked.Members.Members {
		switch a := answers[m.ID]; {
		case a.NoArchive:
			unable = refusal("group", nil, "%s can't load it: %v", m.ID, errNoArchive)
		case a.NoKey && encrypted:
			unable = refusal("group", nil, "%s can't load it: the node has no key for the encrypted archive", m.ID)
		default:
			able++
		}
	}
	// The catalog passes over a node that refuses if the group is on only some nodes.
	if 2*able > cmp.Or(definition.Replicas, len(asked.Members.Members)) {
		return nil
	}
	return unable
}

// checkRoom refuses a group that would not fit on the disks of its nodes.
func (l *Loader) checkRoom(ctx context.Context, definition node.NewGroup, source catalog.Source) error {
	groups := l.Node.Loader
	g := &catalog.Group{Source: &source}
	g.Machine = definition.Machine
	g.SegmentSize = definition.SegmentSize
	disks := l.Node.Witness.AskForDisks(ctx)
	var withRoom int
	var full error
	for _, n := range groups.State().Nodes {
		if !n.Stays() {
			continue
		}
		d := disk{free: disks[n.ID].Free, total: disks[n.ID].Total, storesOnDisk: l.OnDisk}
		if d.needs(g) <= d.room() {
			withRoom++
		} else {
			full = refusal("group", nil, "%s can't load it: it has room for %s; add a node, or disk space",
				n.ID, fault.Amount(d.room(), d.needs(g)))
		}
	}
	// The catalog passes over a node without room if the group is on only some nodes.
	if definition.Replicas > 0 && withRoom >= definition.Replicas {
		full = nil
	}
	return cmp.Or(ctx.Err(), full)
}
