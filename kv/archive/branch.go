package archive

import (
	"context"
	"slices"
	"time"

	"github.com/ledgerkv/ledgerkv/raft"
)

// A cluster and its restored successor have the same logs up to the restore. So whichever takes the archive from the
// other begins with that part of the other's series, and copies nothing (docs/internals/adr/0012).

// maxFormer limits series.Former. A lineage has no more ancestors either.
const maxFormer = 16

// heirSource is a Source that may take an archive over without BackupOptions.TakeOver.
type heirSource interface {
	// MayTakeOver is asked in each attempt, because the owner may have written since the last one.
	MayTakeOver(*Catalog) bool
	// Restored returns the last entry of each group that was restored from the owner's series, and the groups in
	// which that found damage. It returns nil if the logs may have come from elsewhere.
	Restored() (ends map[raft.GroupID]raft.Index, damaged []raft.GroupID)
}

// takesOver reports whether the run may change an archive's owner.
func (r *run) takesOver(m *manifest) bool {
	heir, ok := r.source.(heirSource)
	return r.TakeOver || (ok && heir.MayTakeOver(r.catalogOf(m)))
}

// firstTimeline returns the earliest timeline that is known to have written to the series.
func (s *series) firstTimeline() uint64 {
	if len(s.Former) > 0 {
		return s.Former[0]
	}
	return s.Timeline
}

// inherit gives a cluster without a series the backups that its logs continue. REQUIRES: checkOwner.
func (r *run) inherit(ctx context.Context, m *manifest, c Cluster) error {
	if c.Unconfirmed || m.owner() == nil || m.confirmed(c.Timeline) != nil {
		return nil
	}
	for _, s := range m.Series {
		if i := slices.Index(s.Former, c.Timeline); i >= 0 {
			return r.takeBack(ctx, m, s, i)
		}
	}
	if heir, ok := r.source.(heirSource); ok {
		return r.succeed(ctx, m, c.Timeline, heir)
	}
	return nil
}

// takeBack rebuilds the series of the timeline from.Former[i].
func (r *run) takeBack(ctx context.Context, m *manifest, from *series, i int) error {
	next := from.Timeline
	if i+1 < len(from.Former) {
		next = from.Former[i+1]
	}
	// A timeline is the first term of its cluster.
	s, err := r.branch(ctx, from, next, func(_ *groupHistory, t tip) bool { return uint64(t.Term) < next })
	if err != nil || len(s.Groups) == 0 {
		return err
	}
	s.Timeline = from.Former[i]
	s.Former = slices.Clone(from.Former[:i])
	m.Series = append(m.Series, s)
	return nil
}

// succeed begins a restored cluster's series. That replaces the owner's, unless the owner's has more.
func (r *run) succeed(ctx context.Context, m *manifest, timeline uint64, heir heirSource) error {
	ends, damaged := heir.Restored()
	if len(ends) == 0 {
		return nil
	}
	from := m.owner()
	s, err := r.branch(ctx, m.withMissing(from), timeline, func(g *groupHistory, t tip) bool {
		if end, restored := ends[g.ID]; restored {
			return t.Index <= end
		}
		// A declared group that was not restored may start empty under its old ID. A placed group's ID is unique.
		return g.Placement != nil && g.DroppedAt != 0
	})
	if err != nil || len(s.Groups) == 0 {
		return err
	}
	s.Timeline = timeline
	if !from.Unconfirmed && slices.EqualFunc(s.Groups, from.Groups, sameChains) {
		s.Former = append(from.Former[max(0, len(from.Former)+1-maxFormer):], from.Timeline)
		m.Series = slices.DeleteFunc(m.Series, func(x *series) bool { return x == from })
	}
	for _, g := range s.Groups {
		if _, restored := ends[g.ID]; restored { // It takes writes again.
			g.forgetClosed()
		}
		if slices.Contains(damaged, g.ID) { // Otherwise Prune would remove the intact, older snapshot.
			last(g.Chains).Damaged = true
		}
	}
	m.Series = append(m.Series, s)
	return nil
}

// branch returns the part of a series that both sides of the restore at the timeline split share. Its files stay
// in both series.
func (a *Archive) branch(
	ctx context.Context, from *series, split uint64, shared func(*groupHistory, tip) bool,
) (*series, error) {
	s := &series{From: from.From}
	for _, whole := range from.Groups {
		g := *whole
		g.Chains = nil
		g.Writer = ""
		g.Predecessors = nil // The other cluster may declare those IDs again.
		if timeOf(g.DroppedAt).After(time.UnixMicro(int64(split))) {
			g.DroppedAt = 0
			g.forgetClosed()
		}
		for _, c := range whole.Chains {
			c, err := a.cutChain(ctx, c, func(t tip) bool { return shared(whole, t) })
			if err != nil {
				return nil, err
			}
			if c != nil && (g.Chains == nil || c.End.Index >= last(g.Chains).End.Index) {
				g.Chains = append(g.Chains, c)
			}
		}
		if g.Chains == nil {
			continue
		}
		if last(g.Chains).End != last(whole.Chains).End { // The replicas were compared with a longer log.
			g.forgetClosed()
		}
		s.Groups = append(s.Groups, &g)
	}
	s.settle(from.Until)
	return s, nil
}

// cutChain returns a copy of a chain that ends with its last file of shared entries, or nil if none can be restored.
func (a *Archive) cutChain(ctx context.Context, whole *chain, shared func(tip) bool) (*chain, error) {
	c := whole.clone()
	for !shared(c.End) {
		if len(c.Log) == 0 {
			return nil, nil
		}
		p := last(c.Log)
		var children []part
		if p.Level > 0 && shared(p.After) {
			// Without its index, the part is copied again.
			if err := a.readIndex(ctx, p.File, &children); err != nil && !isDamage(err) {
				return nil, err
			}
		}
		c.Log = append(c.Log[:len(c.Log)-1], children...)
		if len(children) == 0 {
			c.End = p.After
		}
	}
	if c.End == whole.End {
		return c, nil
	}
	// A later checkpoint of a Log may have a shared index, but stands for a trim that only one side has made.
	c.Checkpoints = slices.DeleteFunc(c.Checkpoints, func(p checkpoint) bool {
		return p.Index > c.End.Index || p.From > c.End.Time
	})
	if len(c.Checkpoints) == 0 || c.End.Index == 0 {
		return nil, nil
	}
	c.Revision = last(c.Checkpoints).Revision
	c.Until = c.End.Time
	return c, nil
}
