package node

import (
	"errors"

	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/raft"
)

// The head of a log is removed in these steps:
//
//  1. The leader's owner proposes a trim entry (proposeTrim), from time to time and after each new
//     snapshot.
//  2. Once it is committed, the owner of each replica hands a job to its syncer (takeTrims,
//     trimHead).
//  3. The syncer makes the new base durable (ledger.Ledger.Trim), and the owner tells the core.
//  4. The provisioner removes the files, or uses them again.
//
// A follower without space can't append the trim entry. It begins at step 2 with the base that its
// leader names in heartbeats (trimToLeaderBase).

// trimEntry is a trim in the log: once it is committed, what is below keepFrom may go.
type trimEntry struct {
	at       raft.Index
	keepFrom raft.Index
}

// trimState is a replica's progress with removing the head of its log. Owner.
type trimState struct {
	// target is the highest keepFrom that is committed, or that a leader's base allows.
	target raft.Index
	// proposed is the highest keepFrom that this replica has proposed as leader.
	proposed raft.Index
	// forced is the highest keepFrom that a nearly full disk has called for; see keepForPeers.
	forced raft.Index
	// running: the syncer has a trim to do, and has not answered yet.
	running bool
	// retry: the last attempt found no space for the new base.
	retry bool
	// ages say how old entries are, for KeepFor, and file saves them.
	ages ages
	file agesFile
}

// noteTrim notes a trim entry in the log. keepFrom is at most the entry's own index, so that it
// never removes entries that aren't committed.
func (r *replica) noteTrim(at, keep raft.Index) {
	r.trims = append(r.trims, trimEntry{at: at, keepFrom: min(keep, at)})
}

// takeTrims carries out the trims that are committed now, including those from before this process
// started.
func (r *replica) takeTrims(commit raft.Index) {
	n := 0
	for n < len(r.trims) && r.trims[n].at <= commit {
		r.trim.target = max(r.trim.target, r.trims[n].keepFrom)
		n++
	}
	if n > 0 {
		r.trims = append(r.trims[:0], r.trims[n:]...)
		r.trimHead()
	}
}

// mayTrimToLeaderBase says that this replica has no space, and holds entries that a leader has
// removed. Owner.
func (r *replica) mayTrimToLeaderBase() bool {
	return r.lacksSpace.Load() && r.core.LeaderBase() > r.ledger.BaseID().Index
}

// trimToLeaderBase removes what a leader has removed, as far as this replica knows its own entries
// to be committed. Owner.
func (r *replica) trimToLeaderBase() {
	// A trim keeps the last segment that begins below its limit, here the one behind the base.
	keep := min(r.core.LeaderBase()+2, raft.Index(r.commit.load())+1)
	r.trim.target = max(r.trim.target, keep)
	r.trimHead()
}

// proposedTrims is the highest keepFrom that a new leader need not propose again: that of the
// committed trims, and of those in its log, which it will commit.
func (r *replica) proposedTrims() raft.Index {
	keep := r.trim.target
	for _, t := range r.trims {
		keep = max(keep, t.keepFrom)
	}
	return keep
}

// freeLog tries again to remove the head of the log after what it was kept for is gone: a newer
// snapshot exists, or a transfer to a peer has ended. Owner.
func (r *replica) freeLog() {
	r.trimHead()
	r.proposeTrim(diskUse{})
}

// trimHead has the syncer remove what committed trims allow. A state machine's replica keeps what
// follows its newest snapshot. A leader also keeps what follows the snapshots that it sends: an
// earlier leader's trim doesn't know of them.
func (r *replica) trimHead() {
	keep := r.trim.target
	if r.opts.Factory != nil {
		keep = min(keep, r.snapshots.newest().index+1)
	}
	keep = r.keepForPeers(keep)
	if r.trim.running || r.failed() || keep <= r.ledger.Base().ID.Index+1 {
		return
	}
	r.trim.running = true
	r.writes.push(writeBatch{frees: true, job: func() error {
		base, moved, err := r.ledger.Trim(keep)
		if err != nil && !errors.Is(err, ledger.ErrNoSpace) {
			return err
		}
		r.runOnOwner(func(r *replica) {
			r.trim.running, r.trim.retry = false, err != nil
			if moved && !r.failed() {
				r.core.Compacted(base)
				r.trimHead() // more may have been committed meanwhile
			}
		})
		return nil
	}})
	r.node.syncer.work.add(r)
}

// keepForPeers lowers the first entry to keep to what follows the snapshots that are being sent.
// In a log group a nearly full disk takes precedence: keeping the entries would stop all writes,
// and sending the peer a newer base costs little.
func (r *replica) keepForPeers(keep raft.Index) raft.Index {
	if sending := raft.Index(r.snapshots.sending.Load()); sending != 0 {
		keep = min(keep, max(sending+1, r.trim.forced))
	}
	return keep
}

// proposeTrim has the leader propose to remove the head of the log, as far as the retention rules
// and the snapshots on their way allow. All replicas trim by that entry, so the log begins at the
// same place everywhere.
func (r *replica) proposeTrim(disk diskUse) {
	if !r.leading || r.failed() {
		return
	}
	if r.opts.Factory == nil {
		r.trim.forced = max(r.trim.forced, r.limitByDisk(disk))
	}
	keep := r.retentionLimit(disk)
	keep = r.keepForPeers(keep)
	keep = min(keep, raft.Index(r.commit.load()))
	if keep <= r.trim.proposed || keep <= r.ledger.Base().ID.Index+1 {
		return
	}
	body := raft.AppendTrim(nil, keep)
	if r.core.Propose([]raft.Entry{{Kind: raft.KindTrim, Size: raft.RecordSize(len(body)), Body: body}}) == nil {
		r.trim.proposed = keep
		if disk.freeTo > 0 {
			r.log.Warn("the disk is nearly full: the oldest entries of the log are removed, however young they are", "used", disk.used, "first", uint64(keep))
		}
		r.takeOutput(nil, nil)
	}
}

// retentionLimit is the limit up to which the retention rules allow a trim; 0 when they keep
// everything. ledger.Ledger.Trim keeps the last segment that begins below the limit.
func (r *replica) retentionLimit(disk diskUse) raft.Index {
	r.noteAge()
	return max(r.limitBySizeAndAge(disk), r.limitByDisk(disk))
}

// limitBySizeAndAge is the first entry that KeepBytes and KeepFor keep. The segment before it stays
// as well.
func (r *replica) limitBySizeAndAge(disk diskUse) raft.Index {
	end := uint64(r.ledger.End())
	if r.opts.Factory != nil {
		end = r.snapshots.newest().end
	}
	if r.opts.KeepFor > 0 && !disk.crowded && !r.opts.trimsAt(r.node.opts.Clock.Wall()) {
		return 0
	}
	if r.opts.KeepBytes == 0 && r.opts.KeepFor == 0 || end <= r.opts.KeepBytes {
		return 0
	}
	keep := r.segmentAt(end - r.opts.KeepBytes)
	if r.opts.KeepFor > 0 {
		old := r.trim.ages.olderThan(r.node.opts.Clock.Monotonic(), r.opts.KeepFor)
		keep = min(keep, r.segmentAt(uint64(old)))
	}
	return keep
}

// segmentAt is the first entry of the segment that holds a position.
func (r *replica) segmentAt(at uint64) raft.Index {
	return r.ledger.IndexAt(raft.Position(at &^ (r.opts.SegmentSize - 1)))
}
