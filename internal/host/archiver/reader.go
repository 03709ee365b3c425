package archiver

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/ledgerkv/ledgerkv/kv/archive"
)

// This file has what a restore of single groups needs to know about the archive.

// Reader returns the archive for reading. progress may be nil.
func (o Options) Reader(progress func(archive.Progress)) *archive.Archive {
	return archive.New(&timedStorage{storage: o.Storage}, archive.Options{Decrypt: o.Decrypt, Progress: progress})
}

// BackupInterval returns Interval or its default.
func (o Options) BackupInterval() time.Duration { return cmp.Or(o.Interval, defaultInterval) }

// SpreadOver returns the number of the archived cluster's nodes, if a restore may postpone its placed groups.
// Otherwise it returns 0.
//
// A postponed group exists only in the archive. So the restored cluster must continue the archive's series, or its
// first backup would begin one without the group. That takes a claim, and a series that is neither interim nor
// unconfirmed.
func (q *Inquiry) SpreadOver() int {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.seen.spreadOver()
}

// Spread is a restore that has postponed groups, as the archive shows it now.
type Spread struct {
	Catalog *archive.Catalog
	// Series has the backups of Groups, which are the restored groups that were created at run time and still exist.
	Series *archive.Series
	Groups []archive.GroupRanges
	// Nodes is what Inquiry.SpreadOver has returned for the restore.
	Nodes int
}

// ReadSpread returns the restore that has begun a timeline, or nil if that has postponed no group. Such a restore has
// written its claim before its commit point.
func ReadSpread(ctx context.Context, opts Options, timeline uint64) (*Spread, error) {
	e, err := readEvidenceFrom(ctx, opts, timeline, nil)
	if err != nil {
		return nil, err
	}
	c := e.claims[timeline]
	if c.Nodes == 0 {
		return nil, nil
	}
	s := &Spread{Catalog: e.main, Nodes: c.Nodes}
	if e.main == nil {
		return nil, errNoManifest
	}
	for _, series := range e.main.Series {
		if !series.Unconfirmed {
			s.Series = series
		}
	}
	if s.Series == nil {
		return nil, errNoManifest
	}
	for _, g := range s.Series.Groups {
		if _, restored := c.Ends[g.ID]; restored && g.Placement != nil && g.Dropped.IsZero() {
			s.Groups = append(s.Groups, g)
		}
	}
	return s, nil
}

func (f *facts) spreadOver() (nodes int) {
	e := f.evidence
	if e == nil || e.main == nil || e.latest != e.main || e.owner.id == "" {
		return 0
	}
	series := lastSeries(e.main)
	if f.unwritable != nil || series.Unconfirmed {
		return 0
	}
	for _, r := range e.clusters[e.owner] {
		nodes = max(nodes, len(r.Members))
	}
	// The owner may itself have been restored, and lost before it had the nodes for all its groups.
	neverRan := func(g archive.GroupRanges) bool {
		return g.Placement != nil && g.Dropped.IsZero() && g.Ranges[len(g.Ranges)-1].Until.Before(beginOf(series.Timeline))
	}
	if slices.ContainsFunc(series.Groups, neverRan) {
		nodes = max(nodes, e.claims[e.owner.timeline].Nodes)
	}
	isSpread := func(g archive.GroupRanges) bool { return g.Dropped.IsZero() && IsSpread(g.Placement, nodes) }
	if !slices.ContainsFunc(series.Groups, isSpread) {
		return 0
	}
	return nodes
}

// IsSpread reports whether a group is on only some of a number of nodes.
func IsSpread(p *archive.Placement, nodes int) bool {
	return p != nil && p.Replicas > 0 && p.Replicas < nodes
}
