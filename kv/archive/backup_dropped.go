package archive

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/raft"
)

// A dropped group has no leader to say what is committed. But every acknowledged entry is in the log that would win an
// election. So each node adds its closed replica's log if that is ahead of the archive's, and the group's history is
// complete once a quorum has compared theirs. It may then also have writes whose outcome was uncertain.

// droppingSource is a Source that knows of dropped groups without a quorum, and keeps their replicas for a while.
type droppingSource interface {
	// DroppedGroups returns groups that are known to be dropped.
	DroppedGroups() []raft.GroupID
	// ReadDropped calls read for each closed replica that has not been released. The replica describes its one group,
	// its node as the Writer, and when it was closed as AsOf.
	ReadDropped(ctx context.Context, read func(replica Source, log *ledger.Ledger)) error
	// ReleaseDropped says that the archive needs nothing more of a replica.
	ReleaseDropped(raft.GroupID)
}

// droppedGroups returns the groups that the source knows to be dropped.
func (r *run) droppedGroups() []raft.GroupID {
	if source, ok := r.source.(droppingSource); ok {
		return source.DroppedGroups()
	}
	return nil
}

// copyDropped adds the logs of the source's closed replicas to a series, and sets r.closed.
func (r *run) copyDropped(ctx context.Context, s *series, c Cluster) (failed error) {
	source, ok := r.source.(droppingSource)
	if !ok || c.Unconfirmed || len(s.Groups) == 0 {
		return nil
	}
	r.closed = map[raft.GroupID]raft.Configuration{}
	var outcomes []outcome
	failed = source.ReadDropped(ctx, func(replica Source, log *ledger.Ledger) {
		described, err := replica.Describe(ctx)
		if err != nil {
			return // It stays unreleased.
		}
		state := described.Groups[0]
		if slices.ContainsFunc(c.Groups, func(g GroupState) bool { return g.ID == state.ID }) {
			return // It was dropped during this run, which still records it as existing.
		}
		reader := &run{backup: &backup{Archive: r.Archive, source: replica}, writer: r.writer}
		outcomes = append(outcomes, r.startGroup(s, state, func() (GroupResult, error) {
			return GroupResult{}, reader.copyClosed(ctx, s, described, log, r.catalog().SwappedAt(state.ID))
		}))
		members := last(log.Configurations()).Configuration
		if !members.IsVoter(raft.NodeID(described.Writer)) {
			members = raft.Configuration{} // The group had left this node, and may have changed its voters since.
		}
		r.closed[state.ID] = members
	})
	r.writer.uploader.awaitAll(ctx)
	for _, o := range outcomes {
		o.settle(s)
		if o.err != nil {
			delete(r.closed, o.state.ID)
			failed = cmp.Or(failed, fmt.Errorf("dropped group %q: %w", o.state.Name, o.err))
		} else if g := s.group(o.state.ID); g != nil {
			g.completeWith(r.closed[g.ID])
		}
	}
	return failed
}

// copyClosed compares a closed replica's log with the group's history, and adds what that lacks.
func (r *run) copyClosed(ctx context.Context, s *series, replica Cluster, log *ledger.Ledger, swappedAt int64) error {
	state, now := replica.Groups[0], r.writer.started.UnixNano()
	g := s.group(state.ID)
	if g == nil {
		// Of a declared group, the replica does not tell which machine it had. One that ends before s.From was
		// pruned, even if this node has only just learned of the drop.
		if state.Placement == nil || state.Commit == 0 || log.Tip().Time <= s.From {
			return nil
		}
		c, err := r.copyWhole(ctx, state)
		if err != nil {
			return err
		}
		g = r.newHistory(s, state, c, swappedAt)
		g.DroppedAt = min(now, replica.AsOf.UnixNano())
		g.Confirmed = g.AbsentAt
		s.add(g)
	} else {
		g.Confirmed = g.confirmed()
		if err := r.extendClosed(ctx, g, state, log); err != nil {
			return err
		}
	}
	c := last(g.Chains)
	c.Revision = max(c.Revision, state.Revision)
	c.Until = max(c.Until, c.End.Time) // No entry follows.
	g.DroppedAt = max(cmp.Or(g.DroppedAt, now), c.End.Time+1)
	if len(g.ClosedBy) == 0 {
		g.Writer = replica.Writer
	}
	// As in an election, a replica that may have lost entries does not vouch for a log that could lack them.
	if hard := log.Restart().State; !hard.VotesLost && !c.End.id().Less(hard.VoteFloor) {
		g.ClosedBy = union(g.ClosedBy, []string{replica.Writer})
	}
	return nil
}

// confirmed returns GroupRanges.Confirmed. A closed replica moves Until to the end of its log, which may be that of a
// deposed leader.
func (g *groupHistory) confirmed() int64 {
	if g.Confirmed != 0 || len(g.ClosedBy) > 0 {
		return g.Confirmed
	}
	return g.until()
}

func (g *groupHistory) forgetClosed() {
	g.ClosedBy = nil
	g.Confirmed = 0
}

// extendClosed makes a history end with a closed replica's log, if that would win an election against it.
func (r *run) extendClosed(ctx context.Context, g *groupHistory, state GroupState, log *ledger.Ledger) error {
	c := last(g.Chains)
	if !c.End.id().Less(log.Last()) {
		return nil
	}
	state.Group = g.Group
	if term, err := log.TermAt(c.End.Index); err == nil && term == c.End.Term {
		if g.Key != r.opts.key() {
			g.Key = ""
		}
		return r.copyLog(ctx, c, state, state.Commit, state.Revision)
	}
	// The log was trimmed, or another replica has added entries that were never committed.
	whole, err := r.copyWhole(ctx, state)
	if err != nil {
		return err
	}
	g.continueWith(whole, log.BaseID().Index > c.End.Index)
	g.Key = r.opts.key()
	return nil
}

// copyWhole returns a new chain with all that the source has of a group.
func (r *run) copyWhole(ctx context.Context, state GroupState) (*chain, error) {
	s, err := r.source.Snapshot(ctx, state.Name)
	if err != nil {
		return nil, fmt.Errorf("taking a snapshot: %w", err)
	}
	if s.Close != nil {
		defer s.Close()
	}
	copied, err := r.copyState(ctx, dueCopy{GroupState: state, withLog: true}, s)
	if err != nil {
		return nil, err
	}
	return copied.chain, nil
}

// releaseClosed tells the source which replicas a committed run has added.
func (r *run) releaseClosed() {
	for id := range r.closed {
		r.source.(droppingSource).ReleaseDropped(id)
	}
}

// completeWith records that a history needs no more writer, if a quorum of the group's members has compared its logs.
// That is no proof, because the members are those of one replica, which a move may have left behind.
func (g *groupHistory) completeWith(members raft.Configuration) {
	hasMajority := func(voters []raft.NodeID) bool {
		compared := 0
		for _, id := range voters {
			if slices.Contains(g.ClosedBy, string(id)) {
				compared++
			}
		}
		return compared > len(voters)/2
	}
	if hasMajority(members.Voters()) && (len(members.Outgoing()) == 0 || hasMajority(members.Outgoing())) {
		g.Writer = ""
	}
}

// addClosed takes over which replicas another manifest has compared. REQUIRES: g has the other history's entries.
func (g *groupHistory) addClosed(other *groupHistory) {
	if len(other.ClosedBy) == 0 {
		return
	}
	if len(g.ClosedBy) == 0 || other.Writer == "" {
		g.Writer = other.Writer
	}
	g.Confirmed = max(g.Confirmed, other.Confirmed)
	g.ClosedBy = union(g.ClosedBy, other.ClosedBy)
	g.DroppedAt = cmp.Or(g.DroppedAt, other.DroppedAt)
}

func union(a, b []string) []string {
	return slices.Compact(slices.Sorted(slices.Values(slices.Concat(a, b))))
}
