package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/base/clock"
	"github.com/ledgerkv/ledgerkv/internal/base/fault"
	"github.com/ledgerkv/ledgerkv/raft"
)

// A new replica begins empty, and passes through the group's whole history. It serves no local read until it has
// applied the entry that made it a member. The log shows which entry that is, so the rule holds across restarts.

// firstCatchUpPoll paces the reads that wait for a new replica. Before the node is admitted, they can't wait for
// an entry.
var firstCatchUpPoll = clock.Backoff{First: time.Millisecond, Max: 50 * time.Millisecond}

// awaitFirstCatchUp blocks while the replica is new. It leaves the entries that an earlier run may have applied to
// the replay, which does not wait for a missing leader.
func (g *Group) awaitFirstCatchUp(ctx context.Context) error {
	r := g.r
	var pause time.Duration
	for !r.hasCaughtUp() && (r.replay.done() || !r.isMemberAt(raft.Index(r.replay.target.Load()))) {
		if g.retired() {
			return errStartingOver
		}
		if err := g.usable(); err != nil && !errors.Is(err, ErrNotAdmitted) {
			return cmp.Or(r.closedError(), err)
		}
		pause = firstCatchUpPoll.After(pause)
		if err := clock.Sleep(ctx, pause); err != nil {
			return fmt.Errorf("%w (gave up waiting: %w)", fault.NewReplicaError{NotReady: ErrNotReady}, err)
		}
	}
	return nil
}

// hasCaughtUp reports whether the machine is at least as new as the replica's membership. Any goroutine.
func (r *replica) hasCaughtUp() bool {
	if r.replay.caughtUp.Load() || r.opts.Factory == nil {
		return true
	}
	applied := raft.Index(r.progress.applied.load())
	if !r.isMemberAt(applied) {
		return false
	}
	if applied > 0 { // An empty node may yet find that its cluster runs without it.
		r.replay.caughtUp.Store(true)
	}
	return true
}

// isMemberAt reports whether this replica's latest membership began at or before an entry. Any goroutine.
func (r *replica) isMemberAt(index raft.Index) bool {
	n := r.node
	if !n.identity.admitted() || r.life.loading.Load() {
		return false
	}
	if term, err := r.ledger.TermAt(index); err != nil || term < n.Timeline() {
		return false // A restored log names the members of the lost cluster.
	}
	// A placed group can return to a node, and its history then names the node's earlier replica. The log has that
	// replica's removal once it has reached the vote floor; see catalog.Group.VoteFloor.
	mayHaveReturned := n.identity.clusterFile().Group(r.opts.ID).Placement != nil
	if mayHaveReturned && r.status.loss.Load() != nil {
		return false
	}
	listedLater := false
	for _, entry := range slices.Backward(r.ledger.Configurations()) {
		m, listed := entry.Configuration.Member(n.ID())
		founder := m.Directory == [16]byte{} && !n.identity.joined()
		listed = listed && (founder || m.Directory == n.directory)
		switch {
		case listed && entry.ID.Index <= index:
			// A cluster is formed by all its initial members. Any other group may have begun without this one.
			return founder || index > 0
		case !listed && (listedLater || mayHaveReturned):
			return false
		}
		listedLater = listed
	}
	return false
}
