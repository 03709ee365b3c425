package replica

import (
	"errors"
	"slices"
	"time"

	"github.com/ledgerkv/ledgerkv/raft"
	"github.com/ledgerkv/ledgerkv/snapshot"
)

// maxSpacePause limits the pause after a full snapshot has filled the disk.
const maxSpacePause = 5 * time.Minute

// snapshotSpace keeps a replica from filling its disk again and again with a full snapshot.
// It never delays a checkpoint. Snapshots loop.
type snapshotSpace struct {
	// free is the disk's free bytes when the last attempt began.
	free uint64
	// shrinking is snapshotState.shrinking at that time.
	shrinking *shrinkage
	// written is how many bytes that attempt has written.
	written int64
	// pause doubles with each attempt that fills the disk, and ends at retryAt.
	pause   time.Duration
	retryAt raft.Monotonic
	// quietUntil is when the next refusal is logged, or 0.
	quietUntil raft.Monotonic
}

// admit reports whether a full snapshot may begin, and logs why not. triedCheckpoint means that a
// checkpoint could not be made in its place.
func (s *snapshotSpace) admit(r *Replica, triedCheckpoint bool) bool {
	newest, _ := r.snapshots.store.Newest()
	shrinking := r.snapshots.shrinking.Load()
	// A checkpoint's size is an estimate, so it must not prevent a snapshot that frees space.
	neededToTrim := !newest.Checkpoint || triedCheckpoint || !r.hasOtherVoter() || !r.opts.DefaultKeepSnapshots
	freesSpace := neededToTrim || shrinking != nil
	free, total, err := r.Node.Space()
	tooLarge := err == nil && total > 0 && free < newest.Bytes && !freesSpace

	now := r.Node.Opts.Clock.Monotonic()
	gainedSpace := free-free/4 > s.free
	shrunk := shrinking != nil && shrinking != s.shrinking
	// An attempt that fails at once harms nothing, and may only have lacked a file descriptor.
	harmless := !newest.Checkpoint && s.written < stretchBytes
	pausing := s.pause != 0 && now < s.retryAt && !gainedSpace && !shrunk && !harmless
	if (!tooLarge && !pausing) || (freesSpace && r.relieving()) {
		s.free = free
		s.shrinking = shrinking
		s.written = 0
		return true
	}
	if newest.Checkpoint && (s.quietUntil == 0 || now >= s.quietUntil) {
		s.quietUntil = now.Add(time.Minute)
		r.Log.Error("no space for a full snapshot, which a peer that is far behind needs; free disk space",
			"estimated_bytes", newest.Bytes, "free_bytes", free)
	}
	return false
}

// noteFailure begins a pause if err means that a snapshot has filled the disk.
func (s *snapshotSpace) noteFailure(err error, now raft.Monotonic) {
	if errors.Is(err, snapshot.ErrNoSpace) {
		s.pause = min(max(2*s.pause, failurePause), maxSpacePause)
		s.retryAt = now.Add(s.pause)
	}
}

// yieldLasts is how long a replica declines to lead after it has failed a peer. It limits the transfers if no voter
// has space.
const yieldLasts = time.Minute

// yieldForPeer is called after a snapshot has failed. If a peer waits for it, another voter should lead, because the
// peer stays behind until a leader can make one.
func (m *snapshots) yieldForPeer(r *Replica) {
	// A future only voter waits for its own snapshot, and has to keep leading for that.
	isPeer := func(id raft.NodeID) bool { return id != m.node.ID() }
	if !slices.ContainsFunc(r.snapshots.progress.waitingPeers(), isPeer) || r.snapshots.yields.Swap(true) {
		return
	}
	r.tell(fitnessChanged{})
	m.tellAfter(yieldLasts, r, yieldEnded{})
}
