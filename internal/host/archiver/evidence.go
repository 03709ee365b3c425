package archiver

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/ledgerkv/ledgerkv/kv/archive"
	"github.com/ledgerkv/ledgerkv/node"
)

// evidence is what an archive shows about its clusters at one time.
type evidence struct {
	// main is the archive's catalog, and latest the one that a restore would read. Both are nil without a backup.
	main, latest *archive.Catalog
	// owner is the cluster of latest, and wrote its last activity.
	owner clusterKey
	wrote time.Time
	// clusters are those that a restore would replace: the owner, and successors that have no backup yet.
	clusters map[clusterKey]records
	// claims has the claims from the owner's or the reader's timeline on, unless they were withdrawn.
	claims map[uint64]claim
	// recorded has the timelines for which there are records, and recordedIDs the clusters.
	recorded    map[uint64]bool
	recordedIDs map[string]bool
}

// records are those of one cluster.
type records map[node.NodeID]record

func readEvidence(ctx context.Context, opts Options) (*evidence, error) {
	return readEvidenceFrom(ctx, opts, math.MaxUint64, nil)
}

// readOwnEvidence includes the claims of the node's cluster and of all its successors.
func (a *Archiver) readOwnEvidence(ctx context.Context) (*evidence, error) {
	return readEvidenceFrom(ctx, a.opts, uint64(a.host.Node.Timeline()), nil)
}

func readEvidenceFrom(
	ctx context.Context, opts Options, timeline uint64, progress func(archive.Progress),
) (_ *evidence, err error) {
	e := &evidence{clusters: map[clusterKey]records{}, claims: map[uint64]claim{}, recorded: map[uint64]bool{}}
	storage := &timedStorage{storage: opts.Storage}
	e.main, e.latest, err = readCatalogs(ctx, opts, progress)
	if err == nil {
		e.owner = ownerOf(e.latest)
		e.wrote, err = lastActivity(ctx, storage, e.latest)
	}
	if err != nil && !errors.Is(err, archive.ErrEmpty) {
		return nil, err
	}
	names, err := storage.List(ctx, membersDir)
	if err != nil {
		return nil, fmt.Errorf("archive: listing %s: %w", membersDir, err)
	}
	for _, name := range names {
		if k, ok := parseName(name); ok && k.id == "" && k.timeline >= min(timeline, e.owner.timeline) {
			c, err := getJSON[claim](ctx, storage, name)
			if err != nil {
				return nil, err
			}
			if !c.Withdrawn {
				e.claims[k.timeline] = c
			}
		}
	}
	return e, e.readRecords(ctx, storage, names)
}

func (e *evidence) readRecords(ctx context.Context, storage archive.Storage, names []string) error {
	e.recordedIDs = map[string]bool{}
	for _, name := range names {
		k, ok := parseName(name)
		if !ok || k.id == "" {
			continue
		}
		e.recorded[k.timeline] = true
		e.recordedIDs[k.id] = true
		mayOwn := e.latest == nil || k == e.owner || (e.owner.id == "" && k.timeline == e.owner.timeline)
		if !mayOwn && !e.isPending(k.timeline) {
			continue
		}
		r, err := getJSON[record](ctx, storage, name)
		if err != nil {
			return err
		}
		if e.clusters[k] == nil {
			e.clusters[k] = records{}
		}
		e.clusters[k][r.Node] = r
	}
	return nil
}

// lastActivity returns when a catalog's owner has last finished a backup, or announced a long one.
func lastActivity(ctx context.Context, storage *timedStorage, c *archive.Catalog) (time.Time, error) {
	latest := lastSeries(c).Active
	busy, err := readBusy(ctx, storage, ownerOf(c))
	for _, f := range busy {
		if f.Time.After(latest) {
			latest = f.Time
		}
	}
	return latest, err
}

func lastSeries(c *archive.Catalog) *archive.Series { return c.Series[len(c.Series)-1] }

func writerOf(s *archive.Series) clusterKey { return clusterKey{cmp.Or(s.Lineage...), s.Timeline} }

func ownerOf(c *archive.Catalog) clusterKey { return writerOf(lastSeries(c)) }

func hasSeries(c *archive.Catalog, k clusterKey) bool {
	return slices.ContainsFunc(c.Series, func(s *archive.Series) bool { return writerOf(s) == k })
}

func related(a, b []string) bool {
	return slices.ContainsFunc(a, func(id string) bool { return slices.Contains(b, id) })
}

func beginOf(timeline uint64) time.Time { return time.UnixMicro(int64(timeline)) }

func ageOf(timeline uint64) time.Duration { return time.Since(beginOf(timeline)) }

func wroteSince(wrote time.Time, timeline uint64) bool { return wrote.After(beginOf(timeline)) }

// successorOf returns the timeline of the automatic restore that has replaced a cluster, or 0. Earlier restores of
// that cluster have ended without a backup.
func (e *evidence) successorOf(k clusterKey) (found uint64) {
	for timeline, c := range e.claims {
		if timeline <= e.owner.timeline && cmp.Or(c.Ancestors...) == k.id {
			found = max(found, timeline)
		}
	}
	return found
}

// archivedEnds returns the last entry that the archive has of each of a cluster's groups.
func (e *evidence) archivedEnds(k clusterKey) map[node.GroupID]node.Index {
	if e.main == nil {
		return nil
	}
	for _, s := range slices.Backward(e.latest.Series) {
		if writerOf(s) == k && !s.Unconfirmed {
			return endsOf(s)
		}
	}
	if hasSeries(e.latest, k) {
		return nil // The successor may come from an unconfirmed backup, with other entries.
	}
	return e.claims[e.successorOf(k)].Ends
}

// isPending reports whether a restore has claimed the archive, and neither its cluster nor the owner has taken a
// backup since.
func (e *evidence) isPending(timeline uint64) bool {
	_, claimed := e.claims[timeline]
	return claimed && timeline > e.owner.timeline && !wroteSince(e.wrote, timeline)
}

func (e *evidence) knowsCluster() bool { return e.latest != nil || len(e.clusters) > 0 }

// newest returns the records with the latest configuration.
func (rs records) newest() (found []record) {
	for _, r := range rs {
		switch {
		case len(found) == 0 || r.Index > found[0].Index:
			found = []record{r}
		case r.Index == found[0].Index:
			found = append(found, r)
		}
	}
	return found
}

// voters returns the nodes that may have a vote. Votes move only with the knowledge of a majority of the voters,
// so if all these have closed, no other node has one.
func (rs records) voters() (ids []node.NodeID) {
	for _, r := range rs.newest() {
		for _, m := range r.Members {
			if m.Voter && !slices.Contains(ids, m.ID) {
				ids = append(ids, m.ID)
			}
		}
	}
	return ids
}

// listen reports whether all voters would answer a question in time, also when idle.
func (rs records) listen() bool {
	voters := rs.voters()
	return len(voters) > 0 && !slices.ContainsFunc(voters, func(id node.NodeID) bool { return !rs[id].Listens })
}

// haveLeft reports whether some voters have closed, and all others are among the stranded.
func (rs records) haveLeft(stranded []node.NodeID) (closed bool) {
	for _, id := range rs.voters() {
		if rs[id].Closed {
			closed = true
		} else if !slices.Contains(stranded, id) {
			return false
		}
	}
	return closed
}

// hasStopped reports whether all clusters that a restore would replace have stopped cleanly.
func (e *evidence) hasStopped() bool {
	for timeline := range e.claims {
		if e.isPending(timeline) && !e.recorded[timeline] {
			return false // Other replicas may be restoring.
		}
	}
	for _, rs := range e.clusters {
		if !rs.haveLeft(nil) {
			return false
		}
	}
	return !e.ranAfterRecords()
}

// ranAfterRecords reports whether there is a later backup than all records. If those are closed, it comes from nodes
// that write none, as after a downgrade.
func (e *evidence) ranAfterRecords() bool {
	if e.latest == nil {
		return false
	}
	for _, rs := range e.clusters {
		for _, r := range rs {
			if !r.Time.Before(lastSeries(e.latest).Until) {
				return false
			}
		}
	}
	return true
}

// acceptsSecrets reports whether replicas with these secrets may inherit the archive.
func (e *evidence) acceptsSecrets(own []string) bool {
	var accepted []string
	for _, rs := range e.clusters {
		for _, id := range rs.voters() { // A former member may have a secret that was retired.
			accepted = append(accepted, rs[id].Secrets...)
		}
		for _, r := range rs.newest() {
			if len(accepted) == 0 { // The voters have yet to write their records.
				accepted = r.Secrets
			}
		}
	}
	return len(accepted) == 0 || slices.ContainsFunc(own, func(s string) bool { return slices.Contains(accepted, s) })
}

// whereabouts returns the IDs of the clusters, and the addresses at which their members may be.
func (e *evidence) whereabouts() (ids, addresses []string) {
	for k, rs := range e.clusters {
		ids = append(ids, k.id)
		for _, r := range rs.newest() {
			for _, m := range r.Members {
				addresses = append(addresses, m.Address)
			}
		}
	}
	return ids, addresses
}

// sign is something that only a running cluster or restore adds to the archive.
type sign struct {
	kind    signKind
	cluster clusterKey
	node    node.NodeID
	at      int64
}

type signKind int

const (
	firstRead signKind = iota // The silence begins with it.
	backupSign
	claimSign
	recordSign
)

// signsOfLife leaves out the records from before a timeline.
func (e *evidence) signsOfLife(from uint64) []sign {
	signs := []sign{{kind: firstRead}}
	if e.latest != nil {
		s := lastSeries(e.latest)
		if e.ranAfterRecords() { // A node that starts over adds old entries, which are no sign of life.
			signs = append(signs, sign{kind: backupSign, at: s.Until.UnixNano()})
		}
		// A last backup without a quorum never gets past Changed.
		if !e.wrote.Equal(s.Changed) {
			signs = append(signs, sign{kind: backupSign, at: e.wrote.UnixNano()})
		}
	}
	for timeline := range e.claims {
		signs = append(signs, sign{kind: claimSign, cluster: clusterKey{timeline: timeline}})
	}
	for k, rs := range e.clusters {
		for _, r := range rs {
			if !r.Closed && k.timeline >= from {
				signs = append(signs, sign{recordSign, k, r.Node, r.Time.UnixNano()})
			}
		}
	}
	return signs
}

// changedSince reports whether there is a new sign of life, or the backups end elsewhere.
func (e *evidence) changedSince(before *evidence) bool {
	if e.owner != before.owner || e.latest == nil {
		return true
	}
	known := before.signsOfLife(0)
	isNew := func(s sign) bool { return !slices.Contains(known, s) }
	moved := !maps.Equal(endsOf(lastSeries(e.latest)), endsOf(lastSeries(before.latest)))
	return moved || slices.ContainsFunc(e.signsOfLife(0), isNew)
}

func endsOf(s *archive.Series) map[node.GroupID]node.Index {
	ends := map[node.GroupID]node.Index{}
	for _, g := range s.Groups {
		ends[g.ID] = g.Ranges[len(g.Ranges)-1].LastIndex
	}
	return ends
}

// silence measures for how long there has been no new sign of life, on this machine's clock alone.
type silence struct {
	// seen has when each present sign was first seen, and since is the latest such time of any past one.
	seen  map[sign]time.Time
	since time.Time
	// discount is the part of the silence that does not count.
	discount time.Duration
	// stalled is set if a stall has been left out since the last sign.
	stalled bool
}

// noteStall leaves a span that ends at a time out of the silence, because the owner may have had no question in it.
// Only the first one is left out: a question has followed it, and the wait must also end on a storage that stays slow.
func (s *silence) noteStall(span time.Duration, end time.Time) {
	if !s.stalled {
		s.stalled = true
		s.since = s.since.Add(min(span, end.Sub(s.since)))
	}
}

// observe takes the signs of a read that began at a time, and returns the silence that they prove.
func (s *silence) observe(signs []sign, began time.Time) time.Duration {
	now := time.Now()
	seen := map[sign]time.Time{}
	for _, sign := range signs {
		at, known := s.seen[sign]
		if !known {
			at = now
		}
		seen[sign] = at
		if !known && sign.kind != claimSign { // A claim counts only until it is withdrawn.
			s.since = now
			s.stalled = false
		}
	}
	s.seen = seen
	silent := began.Sub(s.since)
	for _, at := range seen {
		silent = min(silent, began.Sub(at))
	}
	return max(0, silent-s.discount)
}
