package archive

import (
	"context"
	"math"
	"slices"
)

// A restore or recovery can leave out placed groups, which the new cluster then knows nothing of. Nobody has dropped
// them, and the former timeline has their only copy, so their last backups outlive that timeline's series.

// leftOut returns, by series, the placed groups of former timelines that were not dropped, and whose names no later
// series had by the cutoff. They are compared by name, because a group that is restored on its own gets a new ID.
func (m *manifest) leftOut(cutoff int64) map[*series][]*groupHistory {
	found := map[*series][]*groupHistory{}
	// An unconfirmed backup may lack writes, so it does not replace a confirmed one.
	later, laterConfirmed := map[string]bool{}, map[string]bool{}
	owner := m.owner()
	for _, s := range slices.Backward(m.ordered()) {
		replaced := laterConfirmed
		if s.Unconfirmed {
			replaced = later
		}
		former := s.Timeline != owner.Timeline && !s.Abandoned
		for _, g := range s.Groups {
			if former && g.Placement != nil && g.DroppedAt == 0 && !replaced[g.Name] {
				found[s] = append(found[s], g)
			}
		}
		for _, g := range s.Groups {
			// A program may have created the name by mistake, so the operator gets the usual time to notice.
			if g.AbsentAt < cutoff {
				later[g.Name] = true
				replaced[g.Name] = true
			}
		}
	}
	return found
}

// stillLeftOut returns the groups that no prune would ever remove, unless an operator acts.
func (m *manifest) stillLeftOut() map[*groupHistory]bool {
	if len(m.Series) < 2 {
		return nil
	}
	// The owner's groups may have no backup yet, or no confirmed one.
	owner, owned := m.owner(), map[string]bool{}
	for _, g := range owner.Missing {
		owned[g.Name] = true
	}
	for _, g := range owner.Groups {
		owned[g.Name] = true
	}
	found := map[*groupHistory]bool{}
	for _, groups := range m.leftOut(math.MaxInt64) {
		for _, g := range groups {
			found[g] = !owned[g.Name]
		}
	}
	return found
}

// keepOnly reduces an expired series to the last backups of some of its groups. It may leave none.
func (p *pruner) keepOnly(ctx context.Context, s *series, groups []*groupHistory, cutoff int64) error {
	// What is left must not pass for a whole cluster.
	s.From = max(s.From, s.Until+1, s.latest().UnixNano()+1)
	s.Missing = nil
	s.Groups = nil
	for _, g := range groups {
		g.Chains = g.Chains[len(g.Chains)-1:]
		if err := p.expireChain(ctx, g.Chains[0], cutoff); err != nil {
			return err
		}
		// No backup renews or repairs these files. Once a bucket has expired them, they would fail every sweep.
		lost, err := p.hasLostIndex(ctx, g)
		if err != nil {
			return err
		}
		if !lost {
			s.Groups = append(s.Groups, g)
		}
	}
	return nil
}

// hasLostIndex reports whether an index file of a group with one chain is missing or damaged.
func (p *pruner) hasLostIndex(ctx context.Context, g *groupHistory) (bool, error) {
	key := last(g.Chains[0].Checkpoints).File
	if lost, known := p.lostIndex[key]; known {
		return lost, nil
	}
	alone := manifest{Series: []*series{{Groups: []*groupHistory{g}}}}
	_, damage, err := p.collect(ctx, alone.branches(), func(branch) bool { return true })
	if err != nil {
		return false, err
	}
	p.lostIndex[key] = len(damage.indexes) > 0
	return p.lostIndex[key], nil
}
