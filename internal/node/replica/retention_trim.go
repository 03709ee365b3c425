package replica

import (
	"errors"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/internal/node/syncer"
	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/node/model"
	"github.com/ledgerkv/ledgerkv/raft"
)

// The head of a log is removed in these steps:
//
//  1. The leader's Raft loop proposes a trim entry (proposeTrim), from time to time and after each new
//     snapshot.
//  2. Once it is committed, the Raft loop of each replica hands a job to its syncer (takeTrims,
//     trimHead).
//  3. The syncer makes the new base durable (ledger.Ledger.Trim), and the Raft loop tells the core.
//  4. The provisioner removes or reuses the files.
//
// A follower without space can't append the trim entry. It begins at step 2 with the base that its
// leader names in heartbeats (trimToLeaderBase).

// trimEntry is a trim in the log. Once it is committed, the entries below keepFrom may be removed.
type trimEntry struct {
	at       raft.Index
	keepFrom raft.Index
}

// retention decides how much of the head of a replica's log may be removed, and schedules that. Raft loop.
type retention struct {
	r         *Replica
	driver    coreDriver
	core      *raft.Core
	ledger    *ledger.Ledger
	progress  *progress
	snapshots *snapshotState
	opts      *config.GroupOptions
	clock     model.Clock

	// trims are in the log, and not committed yet.
	trims []trimEntry
	exact exactTrims
	// newest is the last trim in the log, committed or not.
	newest trimEntry
	// checkedAt is when the rules were last applied.
	checkedAt raft.Monotonic
	// target is the highest keepFrom that is committed, or that a leader's base allows.
	target raft.Index
	// proposed is the highest keepFrom that this replica has proposed as leader.
	proposed raft.Index
	// forced is the highest keepFrom that a nearly full disk has called for; see keepForPeers.
	forced raft.Index
	// released is the highest keepFrom that a leader's base allows, whatever the floor is here.
	released raft.Index
	// delayed: a committed trim waits for the floor to rise, or for a LogHold.
	delayed bool
	// running: the syncer has a trim to do, and has not answered yet.
	running bool
	// retry: the last attempt found no space for the new base.
	retry  bool
	ages   *ageTracker
	moves  moves
	sweeps sweeps
	spares spareWatch

	cleanup cleanup
}

// due returns when the rules are to be applied next. A leader decides what is removed, and a
// replica that ran out of space retries. With a state machine little changes between two snapshots,
// but a trim that the leader could not propose after the last one must not wait for the next.
func (rt *retention) due() raft.Monotonic {
	if (rt.driver.leads() && !rt.r.status.quiet.Load()) || rt.retry || rt.delayed || rt.mayTrimToLeaderBase() {
		return min(rt.r.Node.TicksAfter(rt.checkedAt, retentionTicks), rt.moves.due())
	}
	return min(rt.moves.due(), rt.sweeps.due())
}

// truncate forgets the entries from an index on, which the log has lost.
func (rt *retention) truncate(from raft.Index) {
	rt.ages.followTruncation()
	rt.trims = slices.DeleteFunc(rt.trims, func(t trimEntry) bool { return t.at >= from })
	rt.exact.truncate(from)
	if rt.newest.at >= from {
		rt.newest = trimEntry{}
	}
}

// noteTrim notes a trim entry in the log. keepFrom is at most the entry's own index, so that it
// never removes entries that aren't committed.
func (rt *retention) noteTrim(at, keep raft.Index) {
	exact := rt.newest.at+1 == at && rt.newest.keepFrom == keep
	rt.newest = trimEntry{at: at, keepFrom: min(keep, at)}
	rt.trims = append(rt.trims, rt.newest)
	if exact {
		rt.exact.pending = append(rt.exact.pending, rt.newest)
	}
}

// takeTrims carries out the trims that are committed now, including those from before this process
// started.
func (rt *retention) takeTrims(commit raft.Index) {
	n := 0
	for n < len(rt.trims) && rt.trims[n].at <= commit {
		rt.target = max(rt.target, rt.trims[n].keepFrom)
		n++
	}
	if n > 0 {
		rt.trims = append(rt.trims[:0], rt.trims[n:]...)
		rt.trimHead()
	}
}

// mayTrimToLeaderBase reports whether this replica has no space, and holds entries that a leader
// has removed.
func (rt *retention) mayTrimToLeaderBase() bool {
	return rt.r.space.lacking.Load() && rt.core.LeaderBase() > rt.ledger.BaseID().Index
}

// trimToLeaderBase removes what a leader has removed, as far as this replica knows its own entries
// to be committed.
func (rt *retention) trimToLeaderBase() {
	// A trim keeps the last segment that begins below its limit, here the one after the base.
	keep := min(rt.core.LeaderBase()+2, raft.Index(rt.progress.commit.Load())+1)
	rt.target = max(rt.target, keep)
	rt.released = max(rt.released, keep)
	rt.trimHead()
}

// proposedTrims is the highest keepFrom that a new leader need not propose again: that of the
// committed trims, and of those in its log, which it will commit.
func (rt *retention) proposedTrims() raft.Index {
	keep := rt.target
	for _, t := range rt.trims {
		keep = max(keep, t.keepFrom)
	}
	return keep
}

// freeLog tries again to remove the head of the log once the reason to keep it is gone: a newer
// snapshot exists, or a transfer to a peer has ended.
func (rt *retention) freeLog() {
	rt.trimHead()
	rt.proposeTrim(diskUse{})
}

// trimHead has the syncer remove what committed trims allow. A state machine's replica keeps what
// follows its newest snapshot, and what the machine retains. A leader also keeps what follows the
// snapshots that it sends: an earlier leader's trim doesn't know of them.
func (rt *retention) trimHead() {
	if rt.opts.Factory != nil && rt.target > 0 {
		rt.r.space.relief.trimNeeds.Store(uint64(rt.target - 1))
	}
	keep := rt.target
	if l := rt.snapshots.lostState.Load(); l != nil && !l.abandoned {
		keep = min(keep, l.minIndex+1)
	} else if rt.opts.Factory != nil {
		keep = min(keep, rt.snapshots.newest().index+1)
	}
	keep, rt.delayed = rt.keepRetained(keep)
	keep = rt.keepHeld(keep)
	keep = rt.keepForPeers(keep)
	rt.delayed = rt.delayed || rt.running // The trim under way may remove nothing, and then starts no other.
	if rt.running || rt.r.Failed() || keep <= rt.ledger.Base().ID.Index+1 {
		return
	}
	rt.running = true
	exact := rt.cleanup.exactLimit(keep)
	rt.r.writes.Submit(syncer.Batch{Frees: true, Job: func() error {
		base, moved, err := trimLog(rt.ledger, keep, exact)
		if err != nil && !errors.Is(err, ledger.ErrNoSpace) {
			return err
		}
		rt.r.tell(headTrimmed{base: base, moved: moved, noSpace: err != nil})
		return nil
	}})
}

// finishTrim takes the outcome of trimHead's job.
func (rt *retention) finishTrim(t headTrimmed) {
	rt.running, rt.retry = false, t.noSpace
	if t.moved && !rt.r.Failed() {
		rt.core.Compacted(t.base)
		rt.progress.removed.Raise(uint64(t.base.ID.Index))
		rt.trimHead() // more may have been committed meanwhile
	}
}

// keepForPeers lowers the first entry to keep to what follows the snapshots that are being sent.
// In a log group a nearly full disk takes precedence: keeping the entries would stop all writes,
// and sending the peer a newer base costs little.
func (rt *retention) keepForPeers(keep raft.Index) raft.Index {
	if sending := raft.Index(rt.snapshots.sending.Load()); sending != 0 {
		keep = min(keep, max(sending+1, rt.forced))
	}
	return keep
}

// proposeTrim makes the leader propose to remove the head of the log, as far as the retention rules
// and the snapshots in transit allow. All replicas trim by that entry, so the log begins at the
// same place everywhere.
func (rt *retention) proposeTrim(disk diskUse) {
	if !rt.driver.leads() || rt.r.Failed() {
		return
	}
	if rt.opts.Factory == nil {
		rt.forced = max(rt.forced, rt.limitByDisk(disk))
	}
	keep := rt.limit(disk)
	rt.moves.check(keep)
	keep = max(keep, rt.cleanup.keepFrom)
	keep = rt.keepForPeers(keep)
	keep = min(keep, raft.Index(rt.progress.commit.Load()))
	keep = min(keep, raft.Index(rt.progress.floor.Load()))
	if keep <= rt.proposed || keep <= rt.ledger.Base().ID.Index+1 {
		return
	}
	body := raft.AppendTrim(nil, keep)
	if rt.core.Propose([]raft.Entry{{Kind: raft.KindTrim, Size: raft.RecordSize(len(body)), Body: body}}) == nil {
		rt.proposed = keep
		if disk.freeTo > 0 {
			rt.r.Log.Warn("the disk is nearly full: the oldest entries of the log are removed, however young they are",
				"used", disk.used, "first", uint64(keep))
		}
		rt.driver.takeOutput(nil, nil)
	}
}

// limit returns the index up to which the retention rules allow a trim; 0 when they keep
// everything. ledger.Ledger.Trim keeps the last segment that begins below the limit.
func (rt *retention) limit(disk diskUse) raft.Index {
	rt.ages.update()
	return max(rt.limitBySizeAndAge(disk), rt.limitByDisk(disk))
}

// limitBySizeAndAge returns the first entry that KeepBytes and KeepFor keep. The segment before it
// stays as well.
func (rt *retention) limitBySizeAndAge(disk diskUse) raft.Index {
	if rt.opts.DefaultKeepBytes && rt.opts.KeepFor == 0 && rt.r.relieving() {
		newest := rt.snapshots.newest()
		return min(newest.index, rt.segmentAt(newest.end)) + 1
	}
	end := uint64(rt.ledger.End())
	if rt.opts.Factory != nil {
		end = rt.snapshots.newest().end
	}
	if rt.opts.KeepFor > 0 && !disk.crowded && !rt.opts.TrimsAt(rt.clock.Wall()) {
		return 0
	}
	if (rt.opts.KeepBytes == 0 && rt.opts.KeepFor == 0) || end <= rt.keepBytes() {
		return 0
	}
	keep := rt.segmentAt(end - rt.keepBytes())
	if rt.opts.KeepFor > 0 {
		old := rt.ages.olderThan(rt.clock.Monotonic(), rt.opts.KeepFor)
		keep = min(keep, rt.segmentAt(uint64(old)))
	}
	return keep
}

// segmentAt returns the first entry of the segment that holds a position.
func (rt *retention) segmentAt(at uint64) raft.Index {
	return rt.ledger.IndexAt(raft.Position(at &^ (rt.opts.SegmentSize - 1)))
}

// apply removes the head of the log as far as the retention rules allow.
func (rt *retention) apply() {
	rt.proposeExpiry()
	rt.proposeTrim(diskUse{})
	rt.sweeps.check()
	rt.requestDiskUse()
	if rt.mayTrimToLeaderBase() {
		rt.trimToLeaderBase()
	} else if rt.retry || rt.delayed {
		rt.trimHead()
	}
}
