package replica

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/base/clock"
	"github.com/ledgerkv/ledgerkv/internal/base/fault"
	"github.com/ledgerkv/ledgerkv/internal/cluster/catalog"
	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/raft"
)

// A new replica begins empty, and passes through the group's whole history. Until it has applied the entry that made
// it a member, a local read could deny a key that was written long before. The log shows which entry that is, so the
// rule holds across restarts. These are the histories that it tells apart, and when each replica answers:
//
//  1. An initial member, which Options.Peers lists: as soon as the node is admitted. Peers form a cluster only if all
//     of them are empty, so nothing is older than the replica.
//  2. A first member of any other group: from the first entry. A majority may have begun the group without it.
//  3. A joiner: from the entry that added it.
//  4. A node with a wiped disk: as a joiner. It looks like an initial member until it is refused admission, and the old
//     entries that name it are about another directory.
//  5. A restored replica: from the first entry of the new timeline. Earlier ones name the members of the lost cluster.
//  6. A placed replica that returns to a node: from the entry that added it again. The log also has its earlier stay.
//  7. A replica of a declared group that has not begun: at once, if a quorum of the catalog confirms that for this
//     read. The group is empty then. The node's own copy of the catalog is no proof, because the group can begin
//     while the node is cut off.
//  8. A replica of a group that was restored or recovered alone: from the configuration with which that began a term.
//     Earlier entries are those of the original group, which may have been on the same node.

// firstCatchUpPoll paces the reads that wait for a new replica. Before the node is admitted, they can't wait for
// an entry.
var firstCatchUpPoll = clock.Backoff{First: time.Millisecond, Max: 50 * time.Millisecond}

// awaitFirstCatchUp blocks while the replica is new, or until its group turns out to be empty.
func (g *Group) awaitFirstCatchUp(ctx context.Context) (empty bool, err error) {
	var pause time.Duration
	for g.r.isNew() {
		if err := g.cannotCatchUp(); err != nil {
			return false, err
		}
		if g.r.confirmNotBegun(ctx) {
			return true, nil
		}
		pause = firstCatchUpPoll.After(pause)
		if err := clock.Sleep(ctx, pause); err != nil {
			cause := g.r.Node.authority.Explain(fault.NewReplicaError{NotReady: ErrNotReady})
			return false, fmt.Errorf("%w (gave up waiting: %w)", cause, err)
		}
	}
	return false, nil
}

// cannotCatchUp returns why it is in vain to wait for a new replica, or nil.
func (g *Group) cannotCatchUp() error {
	switch err := g.usable(); {
	case g.retired():
		return errStartingOver
	case err == nil, errors.Is(err, config.ErrNotAdmitted):
		return nil
	default:
		return cmp.Or(g.r.ClosedError(), err)
	}
}

// ReplayState is how far a replica is from answering a read without a quorum.
type ReplayState struct {
	// Err is why such a read would fail, or wait for entries. It is nil if the replica answers.
	Err error
	// New is set while the read would wait for the replica to catch up for the first time.
	New bool
	// BeginsLater is set if the group has not begun, in a cluster that was formed before this process started.
	// There is nothing to catch up with, and the group may need the next node of a rollout to begin.
	BeginsLater bool
}

// ReplayState says what [Group.WaitReplayed] would wait for. It does not block.
func (g *Group) ReplayState() ReplayState {
	g = g.current()
	r := g.r
	state := ReplayState{BeginsLater: r.BeginsLater()}
	switch {
	case g.retired():
		state.Err = errStartingOver
	case r.unconfirmed.Load():
		state.Err = ErrNotReady
	case r.isNew():
		state.Err = g.cannotCatchUp()
		if state.Err == nil && !r.mayConfirmNotBegun() {
			state.Err = ErrNotReady
			state.New = true
		}
	case !r.replay.done():
		state.Err = ErrNotReady
	}
	return state
}

// isNew reports whether the replica has yet to catch up for the first time. It leaves the entries that an earlier run
// may have applied to the replay, which does not wait for a missing leader. Any goroutine.
func (r *Replica) isNew() bool {
	return !r.hasCaughtUp() && (r.replay.done() || !r.isMemberAt(raft.Index(r.replay.target.Load())))
}

// hasCaughtUp reports whether the machine is at least as new as the replica's membership. Any goroutine.
func (r *Replica) hasCaughtUp() bool {
	if r.replay.caughtUp.Load() || r.opts.Factory == nil {
		return true
	}
	applied := raft.Index(r.progress.applied.Load())
	if !r.isMemberAt(applied) {
		return false
	}
	if applied > 0 { // An initial member without entries may yet turn out to be a node with a wiped disk.
		r.replay.caughtUp.Store(true)
	}
	return true
}

// keepCaughtUp is called before a leader's snapshot replaces the log. The new log can't show that the old machine is as
// new as the membership, and that machine answers until the applier switches. This includes an initial member without
// entries: once a leader has reached it, it no longer turns into a joiner. Syncer.
func (r *Replica) keepCaughtUp() {
	if r.hasCaughtUp() {
		r.replay.caughtUp.Store(true)
	}
}

// isMemberAt reports whether this replica's latest membership began at or before an entry. Any goroutine.
func (r *Replica) isMemberAt(index raft.Index) bool {
	n := r.Node
	if !n.Self.Admitted() || r.life.loading.Load() {
		return false // Histories 4 and 5: the disk may have been wiped, or a restore is still filling the log.
	}
	if term, err := r.Ledger.TermAt(index); err != nil || term < n.Timeline() {
		return false // History 5: the entry belongs to the lost cluster.
	}
	// History 6: the log has the earlier replica's removal only once it has reached catalog.Group.VoteFloor.
	mayHaveReturned := r.createdAtRunTime()
	if mayHaveReturned && r.status.loss.Load() != nil {
		return false
	}
	listedLater := false
	for _, entry := range slices.Backward(r.Ledger.Configurations()) {
		m, listed := entry.Configuration.Member(n.ID())
		founder := m.Directory == [16]byte{} && !n.Self.Joined()
		listed = listed && (founder || m.Directory == n.Directory()) // History 4: the name alone is not enough.
		switch {
		case entry.ID.Index > index && r.beginsTerm(entry.ID):
			return false // History 8: a leader begins its term with an empty entry, and never with a configuration.
		case listed && entry.ID.Index <= index:
			return founder || index > 0 // History 1, or else 2 and 3.
		case !listed && (listedLater || mayHaveReturned):
			return false // Histories 3 and 6: the latest membership begins after the entry.
		}
		listedLater = listed
	}
	return false
}

// beginsTerm reports whether an entry follows one of an earlier term.
func (r *Replica) beginsTerm(id raft.EntryID) bool {
	before, err := r.Ledger.TermAt(id.Index - 1)
	return err == nil && before < id.Term
}

// confirmNotBegun reports whether the group had not begun at some moment during the call (history 7).
func (r *Replica) confirmNotBegun(ctx context.Context) bool {
	own := r.Node.Replica(catalog.GroupID)
	if ctx.Err() != nil || own == nil || !r.seemsNotBegun() {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, 2*r.Node.Opts.ElectionTimeout) // The replica may catch up meanwhile.
	defer cancel()
	_, err := (&Group{own}).Read(ctx)
	return err == nil && r.seemsNotBegun()
}

// mayConfirmNotBegun reports whether confirmNotBegun can be expected to succeed. Any goroutine.
func (r *Replica) mayConfirmNotBegun() bool {
	own := r.Node.Replica(catalog.GroupID)
	return own != nil && own.roles.load().Leader != raft.None && r.seemsNotBegun()
}

// seemsNotBegun reports whether this node's copy of the catalog says that the group has not begun. Any goroutine.
func (r *Replica) seemsNotBegun() bool {
	if len(r.configuration.Load().Configuration.Members) > 0 || r.life.loading.Load() {
		return false // The replica has more than the catalog knows.
	}
	return r.Node.authority.Catalog().HasNotBegun(r.Definition())
}

// BeginsLater is apply.State.BeginsLater. The nodes that form a cluster begin its groups together, so they do wait
// for all of them. Any goroutine.
func (r *Replica) BeginsLater() bool {
	n := r.Node
	if !r.seemsNotBegun() {
		return false
	}
	self, _ := n.Self.ClusterFile().Catalog.Members.Member(n.ID())
	formsCluster := n.Self.StartedEmpty && self.Directory == n.Directory()
	return !formsCluster
}
