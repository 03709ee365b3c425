package archiver

import (
	"context"
	"slices"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/cluster/witness"
	"github.com/ledgerkv/ledgerkv/internal/node/replica"
	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/raft"
)

// This file decides when a node gives up on its cluster, and starts over as an empty one.

// strandedAfter is longer than an election takes.
func (a *Archiver) strandedAfter() time.Duration {
	return max(3*time.Second, 4*a.host.Settings.ElectionTimeout)
}

// seekWayOut starts a node without a leader over, if that loses nothing and leads to a cluster. gone is the result
// of a newcomer's inquiry.
func (p *presence) seekWayOut(ctx context.Context, v witness.View, gone bool) {
	a := p.archiver
	own := keyOf(a.host.Node)
	began := time.Now()
	e, err := a.readOwnEvidence(ctx)
	if err != nil {
		p.node.SetStranded(false)
		return
	}
	if own.id != "" {
		p.holdIfReplaced(e, began)
	}
	replaced := p.replaced.Load()
	archived := p.isArchived(e, own)
	p.node.SetStranded(archived && !replaced && v.Leaderless)
	if !archived {
		select {
		case a.salvage <- struct{}{}:
		default:
		}
		return
	}
	var reason string
	switch s := p.node.Survey(ctx); {
	case replaced:
		// A successor elsewhere may be another service that was given this archive by mistake.
		if e.owner != own && slices.Contains(s.Clusters, e.owner.id) {
			reason = "its cluster was restored without it"
		}
	case !s.CouldForm, !p.node.View().Leaderless:
	case e.clusters[own].haveLeft(s.Stranded):
		reason = "the other voters of its cluster have stopped"
	case gone && !allVotersAnswer(v, a.host.Node.ID(), s.Stranded):
		reason = "the cluster that it began to join is gone"
	}
	// A group with a leader may have taken writes since the check, so that is repeated behind the fence.
	if reason != "" && p.leaving {
		a.host.StartOver(reason)
	}
	p.leaving = reason != ""
	p.updateFence()
}

// allVotersAnswer reports whether the node's cluster is complete, and only slow to elect a leader. An inquiry takes
// it for gone if all voters are newcomers, as in a first start, because those give no sign of life without a leader.
func allVotersAnswer(v witness.View, self node.NodeID, stranded []node.NodeID) (answer bool) {
	for _, m := range v.Members {
		switch {
		case !m.Voter:
		case m.ID == self, slices.Contains(stranded, m.ID):
			answer = true
		default:
			return false
		}
	}
	return answer
}

// isArchived reports whether the archive has every write that this node may have acknowledged.
func (p *presence) isArchived(e *evidence, own clusterKey) bool {
	a := p.archiver
	ends := e.archivedEnds(own)
	for _, g := range a.host.Groups() {
		if g.Replica == nil {
			return false // Nothing is known about its data.
		}
		if p.hasData(g.Replica, ends[g.ID], p.mayHaveAcknowledged(g.Replica)) {
			return false
		}
	}
	return true
}

// mayHaveAcknowledged returns the last entry that the node may have acknowledged. After a crash, a node does not
// know how much of its log was committed.
func (p *presence) mayHaveAcknowledged(g *replica.Group) node.Index {
	inherited := min(p.inherited[g.ID()], g.Ledger().Last().Index)
	if g.Committed() < inherited && p.hasData(g, p.own.Last[g.ID()], inherited) {
		return inherited
	}
	return g.Committed()
}

// hasData reports whether a log may have a write after one index, up to and including another.
func (p *presence) hasData(g *replica.Group, after, last node.Index) bool {
	for index := last; index > after; index-- {
		if term, err := g.Ledger().TermAt(index); err == nil && term <= p.archiver.host.Node.Timeline() {
			break // The rest was restored.
		}
		if r, err := g.Ledger().Record(index); err != nil || r.Kind == raft.KindData {
			return true
		}
	}
	return false
}
