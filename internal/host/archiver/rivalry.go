package archiver

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"
)

// This file decides which of two clusters that meet in the archive gives way.

const (
	// claimLapse is for how long a claim holds the old nodes back without a sign of life from its cluster.
	claimLapse = time.Minute
	// newFor is for how long a restored cluster gives way to an owner that turns out to be alive.
	newFor = 10 * time.Minute
	// copyReportedFor is for how long that owner reports it.
	copyReportedFor = 24 * time.Hour

	twoClustersAdvice = `see docs/operations/recovery.md, "The archive shows two clusters"`
)

var errYielded = errors.New("this cluster was restored while the archive's owner was alive; each may have writes " +
	"that the other lacks, so choose the one to keep; " + twoClustersAdvice)

// rivalry is what a node knows of other clusters in its archive.
type rivalry struct {
	// claimed is the silence of the restores that have claimed this node's cluster.
	claimed silence
	// suspected is set if the archive may have a copy of this cluster, and report describes one.
	suspected  bool
	report     string
	searchedAt time.Time
	// heldBack is why the node waits for a successor, or nil.
	heldBack error
	// yielded is set while this cluster gives way to the owner. presumed is that field of its claim.
	yielded, presumed bool
	checkedAt         time.Time
}

// isReplaced reports whether the archive continues with a later cluster than the node's.
func (e *evidence) isReplaced(own clusterKey, lineage []string) bool {
	if e.latest == nil || e.owner.timeline <= own.timeline {
		return false
	}
	_, automatic := e.claims[e.owner.timeline]
	// A restore by hand may be a trial, until it takes the archive over.
	return related(e.latest.Lineage, lineage) && (automatic || lastSeries(e.main).Timeline > own.timeline)
}

// isClaimed reports whether a restore is about to replace a cluster.
func (e *evidence) isClaimed(k clusterKey) bool {
	for timeline, c := range e.claims {
		if e.isPending(timeline) && slices.Contains(c.Ancestors, k.id) {
			return true
		}
	}
	return false
}

// holdIfReplaced keeps a node with data out of its cluster while another replaces that, or is about to.
func (p *presence) holdIfReplaced(e *evidence, began time.Time) {
	a := p.archiver
	own := keyOf(a.host.Node)
	silent := p.rivalry.claimed.observe(e.signsOfLife(own.timeline+1), began)
	p.rivalry.yielded = e.claims[own.timeline].Yielded && e.owner != own
	var reason error
	switch {
	case e.isReplaced(own, a.host.Node.Lineage()):
		reason = fmt.Errorf("cluster %s was restored from the archive and replaces this one; to join it, move this "+
			"node's directory away and start it empty; %s", e.owner.id, twoClustersAdvice)
	case e.isClaimed(own) && silent < claimLapse:
		reason = errors.New("other replicas are restoring this cluster from the archive; waiting for the outcome")
	}
	if was := p.replaced.Swap(reason != nil); reason != nil && !was {
		a.log.Error("this node takes no part in its cluster", "reason", reason)
	}
	p.rivalry.heldBack = reason
	p.updateFence()
}

func (p *presence) updateFence() {
	switch {
	case p.rivalry.heldBack != nil:
		p.node.Fence(p.rivalry.heldBack, true)
	case p.rivalry.yielded:
		p.node.Fence(errYielded, false)
	case p.leaving:
		p.node.Fence(errors.New("the cluster's voters are gone, and it is about to be restored"), false)
	default:
		p.node.Fence(nil, false)
	}
}

// followRivalry stops a newly restored cluster whose predecessor is alive. The claim carries that decision to the
// other nodes, and across restarts.
func (p *presence) followRivalry(ctx context.Context) {
	a, r := p.archiver, &p.rivalry
	if r.report != "" {
		p.node.Report(r.report)
	}
	own := keyOf(a.host.Node)
	if p.replaced.Load() || !a.opts.RestoreIfEmpty || own.timeline == 0 {
		return
	}
	// A cluster that has served for long has more to lose than one that reappears.
	givesWay := a.standing.load() == onlyCopy && ageOf(own.timeline) < newFor
	// An idle cluster learns of a take-back only from its claim.
	mayLose := r.presumed && ageOf(own.timeline) < takeBackFor+time.Minute
	due := r.checkedAt.IsZero() || r.yielded || givesWay || mayLose
	if !due || time.Since(r.checkedAt) < p.pollInterval() {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, recordTimeout)
	defer cancel()
	c, err := getJSON[claim](ctx, a.opts.Storage, claimName(own.timeline))
	if err != nil {
		return
	}
	r.checkedAt = time.Now()
	r.presumed = c.Presumed
	automatic := c.Version != 0
	if automatic && givesWay && !c.Yielded {
		c.Yielded = true
		_ = putJSON(ctx, a.opts.Storage, claimName(own.timeline), c) // The next check repeats it.
	}
	if !c.Yielded && !r.yielded {
		return
	}
	catalog, err := a.uncached().Open(ctx)
	if err != nil {
		return
	}
	yields := ownerOf(catalog) != own // An operator may have decided for this cluster.
	if yields && !r.yielded {
		a.log.Error("this node refuses writes", "reason", errYielded)
	}
	r.yielded = yields
}

// lookForCopies finds a cluster that was restored while this one was alive.
func (p *presence) lookForCopies(ctx context.Context) {
	a, r := p.archiver, &p.rivalry
	if !r.suspected || p.polledAt.Sub(r.searchedAt) < p.pauseUnlessBusy() {
		return
	}
	r.searchedAt = p.polledAt
	e, err := readEvidence(ctx, a.opts)
	if err != nil {
		return
	}
	own := keyOf(a.host.Node)
	r.suspected = false
	r.report = ""
	for timeline, c := range e.claims {
		began := beginOf(timeline)
		if !slices.Contains(c.Ancestors, own.id) || time.Since(began) > copyReportedFor {
			continue
		}
		r.suspected = true
		tookBack := e.owner == own && hasTimelineFrom(e.main, timeline)
		if tookBack && !c.Yielded && time.Since(began) < newFor {
			c.Yielded = true
			_ = putJSON(ctx, a.opts.Storage, claimName(timeline), c) // The next search repeats it.
		}
		if e.recorded[timeline] {
			r.report = max(r.report, fmt.Sprintf("a second cluster was restored from the archive at %s, and may have "+
				"taken writes; stop it, then remove %s from the archive; %s",
				began.UTC().Format(time.RFC3339), claimName(timeline), twoClustersAdvice))
		}
	}
}
