package replica

import (
	"context"
	"slices"

	"github.com/ledgerkv/ledgerkv/raft"
)

// A restart brings back no entry that the replica had hidden. A trim takes effect only once it is
// durable here, so the next run finds it in the log. The log does not say whether it was committed, so
// until that is known, the entries that it would remove are in doubt: neither readable nor trimmed.

// exactTrims holds the trims of Group.Trim that are in the log, and hide nothing yet. Raft loop.
type exactTrims struct {
	progress *progress
	pending  []trimEntry
	// inherited is the index of the last entry that an earlier run has appended.
	inherited raft.Index
}

// inherit records that an earlier run may have carried out the trims up to an index.
func (x *exactTrims) inherit(last raft.Index) {
	x.inherited = last
	x.publishDoubt()
}

// truncate forgets the trims from an index on, which the log has lost.
func (x *exactTrims) truncate(from raft.Index) {
	x.pending = slices.DeleteFunc(x.pending, func(t trimEntry) bool { return t.at >= from })
	x.inherit(min(x.inherited, from-1))
}

// hide carries out the trims that are committed and durable. On a full disk it doesn't wait for the
// flush, because Trim doesn't either (releaseStuckWaiters).
func (x *exactTrims) hide(diskFull bool) {
	limit := raft.Index(x.progress.commit.Load())
	if !diskFull {
		limit = min(limit, raft.Index(x.progress.synced.Load()))
	}
	before := len(x.pending)
	for len(x.pending) > 0 && x.pending[0].at <= limit {
		x.progress.trimmedTo.Raise(uint64(x.pending[0].keepFrom))
		x.pending = x.pending[1:]
	}
	if len(x.pending) < before {
		x.publishDoubt()
	}
}

func (x *exactTrims) publishDoubt() {
	var first raft.Index
	for _, t := range x.pending {
		if t.at <= x.inherited {
			first = max(first, t.keepFrom)
		}
	}
	x.progress.maybeTrimmedTo.Store(uint64(first))
}

// inDoubt reports whether an earlier run may have hidden an entry that this one has not hidden yet.
// Index 0 is the oldest entry.
func (g *Group) inDoubt(index raft.Index) bool {
	end := raft.Index(g.r.progress.maybeTrimmedTo.Load())
	if index >= end {
		return false
	}
	first := g.First()
	return first < end && (index == 0 || index >= first)
}

// WaitTrims blocks while this replica may have trimmed the entry at index before a restart, and has yet to learn
// whether that [Group.Trim] was committed.
func (g *Group) WaitTrims(ctx context.Context, index raft.Index) error {
	for applied := g.Applied(); g.current().inDoubt(index); applied = g.Applied() {
		if err := g.WaitApplied(ctx, applied+1); err != nil {
			return err
		}
	}
	return nil
}
