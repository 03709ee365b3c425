package archiver

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"slices"
	"strings"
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
	// claims has the claims from the owner's timeline on, unless they were withdrawn.
	claims map[uint64]claim
	// recorded has the timelines for which there are records.
	recorded map[uint64]bool
	// readOnly is set by an inquiry that could not write its question.
	readOnly bool
}

// records are those of one cluster.
type records map[node.NodeID]record

func readEvidence(ctx context.Context, opts Options) (*evidence, error) {
	e := &evidence{clusters: map[clusterKey]records{}, claims: map[uint64]claim{}, recorded: map[uint64]bool{}}
	storage := &timedStorage{storage: opts.Storage}
	main, err := archive.New(storage, archive.Options{}).Open(ctx)
	if err == nil {
		e.main = main
		e.latest, e.wrote, err = latestCatalog(ctx, opts, main, math.MaxUint64, slog.New(slog.DiscardHandler))
	}
	if err == nil {
		e.owner = clusterKey{cmp.Or(e.latest.Lineage...), lastSeries(e.latest).Timeline}
	} else if !errors.Is(err, archive.ErrEmpty) {
		return nil, err
	}
	names, err := storage.List(ctx, membersDir)
	if err != nil {
		return nil, fmt.Errorf("archive: listing %s: %w", membersDir, err)
	}
	for _, name := range names {
		if k, ok := parseMemberFile(name); ok && k.id == "" && k.timeline >= e.owner.timeline {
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
	for _, name := range names {
		k, ok := parseMemberFile(name)
		if !ok || k.id == "" {
			continue
		}
		e.recorded[k.timeline] = true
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

// signsOfLife returns a text for each thing that only a running cluster or restore adds, from a timeline on.
func (e *evidence) signsOfLife(from uint64) []string {
	signs := []string{"read"} // The silence begins with the first read.
	if e.latest != nil {
		s := lastSeries(e.latest)
		if e.ranAfterRecords() { // A node that starts over adds old entries, which are no sign of life.
			signs = append(signs, s.Until.String())
		}
		// A last backup without a quorum never gets past Changed.
		if !e.wrote.Equal(s.Changed) {
			signs = append(signs, e.wrote.UTC().String())
		}
	}
	for timeline := range e.claims {
		signs = append(signs, claimName(timeline))
	}
	for k, rs := range e.clusters {
		for _, r := range rs {
			if !r.Closed && k.timeline >= from {
				signs = append(signs, fmt.Sprint(k, r.Node, r.Time.UnixNano()))
			}
		}
	}
	return signs
}

// changedSince reports whether there is a new sign of life, or the backups end elsewhere.
func (e *evidence) changedSince(before *evidence) bool {
	moved := e.owner != before.owner || !slices.Equal(e.ends(), before.ends())
	return moved || hasNew(e.signsOfLife(0), before.signsOfLife(0))
}

func (e *evidence) ends() (indexes []node.Index) {
	if e.latest != nil {
		for _, g := range lastSeries(e.latest).Groups {
			indexes = append(indexes, g.Ranges[len(g.Ranges)-1].LastIndex)
		}
	}
	return indexes
}

func hasNew(now, before []string) bool {
	return slices.ContainsFunc(now, func(sign string) bool { return !slices.Contains(before, sign) })
}

// silence measures for how long there has been no new sign of life, on this machine's clock alone.
type silence struct {
	// seen has when each present sign was first seen, and since is the latest such time of any past one.
	seen  map[string]time.Time
	since time.Time
}

// observe takes the signs of a read that began at a time, and returns the silence that they prove.
func (s *silence) observe(signs []string, began time.Time) time.Duration {
	isClaim := func(sign string) bool { return strings.HasPrefix(sign, claimPrefix) }
	now := time.Now()
	seen := map[string]time.Time{}
	for _, sign := range signs {
		at, known := s.seen[sign]
		if !known {
			at = now
		}
		seen[sign] = at
		if !known && !isClaim(sign) { // A claim counts only until it is withdrawn.
			s.since = now
		}
	}
	s.seen = seen
	silent := began.Sub(s.since)
	for _, at := range seen {
		silent = min(silent, began.Sub(at))
	}
	return max(0, silent)
}
