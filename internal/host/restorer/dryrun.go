package restorer

import (
	"cmp"
	"context"

	"github.com/ledgerkv/ledgerkv/internal/base/fault"
	"github.com/ledgerkv/ledgerkv/internal/cluster/catalog"
	"github.com/ledgerkv/ledgerkv/node"
)

// checkNodes makes the checks for a dry run that the catalog and the group's nodes make once a group is recorded.
func (l *Loader) checkNodes(ctx context.Context, definition node.NewGroup, source catalog.Source) error {
	groups := l.Node.Internal().Loader
	if err := groups.CheckCreate(definition); err != nil {
		return err
	}
	g := &catalog.Group{Source: &source}
	g.Machine = definition.Machine
	g.SegmentSize = definition.SegmentSize
	disks := l.Node.Internal().Witness.AskForDisks(ctx)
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
