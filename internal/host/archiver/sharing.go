package archiver

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/base/text"
	"github.com/ledgerkv/ledgerkv/internal/cluster/witness"
	"github.com/ledgerkv/ledgerkv/node"
)

// This file finds out that the nodes write to separate archives, such as a directory in each container. A peer says
// that it has written its record before the node lists the records, so one that is missing then is elsewhere.

// sharingGrace is how long a record may be missing before that is reported. Its node writes it again meanwhile.
const sharingGrace = 15 * time.Second

// sharing is what a node knows of its peers' records.
type sharing struct {
	// found are the peers whose records the archive has shown. They are not asked again, so a healthy cluster makes
	// no requests. One that restarts with another archive misses this node's record, and reports that itself.
	found map[node.NodeID]bool
	// callers are the other peers that have asked this node since the last listing, and had written their records. A
	// peer asks when it closes, so the node knows of it even if the run was too short for a check.
	callers []node.NodeID
	// missing are the peers that have written a record which the archive lacks.
	missing   map[node.NodeID]missingRecord
	checkedAt time.Time
	// vanished is the archiver's state at the last check.
	vanished bool
}

type missingRecord struct {
	since time.Time
	// voted is set if the peer has had a vote since then.
	voted bool
}

// update takes the peers' answers, and the records that the archive has shown after those.
func (s *sharing) update(members []witness.Member, answers, listed map[node.NodeID]bool, now time.Time) {
	s.found = map[node.NodeID]bool{}
	before := s.missing
	s.missing = map[node.NodeID]missingRecord{}
	var shared bool
	for id, recorded := range answers {
		shared = shared || (recorded && listed[id])
	}
	for _, m := range members {
		r, wasMissing := before[m.ID]
		if !wasMissing && slices.Contains(s.callers, m.ID) {
			r = missingRecord{since: now, voted: true} // A node that closes may have handed its vote on already.
			wasMissing = true
		}
		recorded, answered := answers[m.ID]
		switch {
		case listed[m.ID]:
			s.found[m.ID] = true
		case recorded && !wasMissing:
			s.missing[m.ID] = missingRecord{since: now, voted: m.Voter}
		case answered && !recorded, !wasMissing:
		case !answered && (shared || (r.voted && !m.Voter)):
			// It has stopped, and the cluster has gone on without it, as when the archive is moved.
		default:
			// A peer that has stopped still counts, or the last of the nodes to close would find nothing wrong.
			s.missing[m.ID] = missingRecord{since: r.since, voted: r.voted || m.Voter}
		}
	}
	s.callers = nil
}

// hasDoubts reports whether a peer has a record that the archive has not shown.
func (s *sharing) hasDoubts() bool { return len(s.missing) > 0 || len(s.callers) > 0 }

// problem names the peers whose records have been missing for the grace period, or returns nil.
func (s *sharing) problem(grace time.Duration, now time.Time) error {
	var names []node.NodeID
	for id, r := range s.missing {
		if now.Sub(r.since) >= grace {
			names = append(names, id)
		}
	}
	if len(names) == 0 {
		return nil
	}
	slices.Sort(names)
	return fmt.Errorf("the nodes don't share one archive: this node's lacks the records that %s wrote to theirs; give "+
		"all nodes the same destination, such as a bucket or a volume that is mounted on each", text.Names(names))
}

// askPeers returns which of the running peers have written a record. Without doubts, it asks only new ones.
func (p *presence) askPeers(ctx context.Context, v witness.View) map[node.NodeID]bool {
	n, s := p.archiver.host.Node, &p.sharing
	if keyOf(n).id == "" || n.Rehearsal() {
		return nil
	}
	for _, id := range p.node.RecordedCallers() {
		if !s.found[id] && !slices.Contains(s.callers, id) {
			s.callers = append(s.callers, id)
		}
	}
	peers := slices.DeleteFunc(slices.Clone(v.Members), func(m witness.Member) bool { return m.ID == n.ID() })
	if !s.hasDoubts() {
		peers = slices.DeleteFunc(peers, func(m witness.Member) bool { return s.found[m.ID] })
	}
	return p.node.AskForRecords(ctx, peers, slices.Collect(maps.Keys(s.missing)))
}

// findRecords looks for the records of the peers that have answered. An archive that fails changes nothing.
func (p *presence) findRecords(ctx context.Context, answers map[node.NodeID]bool, limit time.Duration) {
	a := p.archiver
	if !p.sharing.hasDoubts() && !slices.Contains(slices.Collect(maps.Values(answers)), true) {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	own := keyOf(a.host.Node)
	names, err := a.storage.List(ctx, own.in(membersDir))
	if err != nil {
		return // The backups report it.
	}
	members := p.node.View().Members
	listed := map[node.NodeID]bool{}
	for _, m := range members {
		listed[m.ID] = slices.Contains(names, own.recordName(m.ID))
	}
	p.sharing.update(members, answers, listed, time.Now())
}

// checkSharing reports peers that write to another archive.
func (p *presence) checkSharing(ctx context.Context, v witness.View) {
	a, s := p.archiver, &p.sharing
	if vanished := a.vanished.Load(); vanished != s.vanished {
		s.vanished = vanished
		s.found = nil // The records may have gone with the backups, or have been written to a bare mount point.
		p.stale = true
	}
	if time.Since(s.checkedAt) < defaultInterval {
		return
	}
	s.checkedAt = time.Now()
	p.findRecords(ctx, p.askPeers(ctx, v), recordTimeout)
	var reason string
	if err := s.problem(sharingGrace, time.Now()); err != nil {
		reason = err.Error()
	}
	a.warn(&a.state.SharingProblem, "a restore from the archive may fail", reason)
}

// reportUnshared returns an error if a closing node leaves writes only with an archive that its peers don't share,
// because a restore may read another one. A short run gets no grace period.
func (a *Archiver) reportUnshared(ctx context.Context, d *departure) error {
	problem := a.presence.sharing.problem(0, time.Now())
	if problem == nil {
		return nil
	}
	keepers := a.presence.node.Keepers(ctx, d.writes)
	for id, h := range a.holds {
		if !keepers[id].Any && !h.group.Removed() {
			return fmt.Errorf("kv: a restore may not find the last backup, and no running replica is known to have the "+
				"latest writes of group %q; keep this node's directory, and start it again: %w", h.group.Name(), problem)
		}
	}
	return nil
}
