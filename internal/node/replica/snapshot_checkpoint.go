package replica

import (
	"errors"
	"slices"
	"time"

	"github.com/ledgerkv/ledgerkv/raft"
	"github.com/ledgerkv/ledgerkv/snapshot"
	"github.com/ledgerkv/ledgerkv/statemachine"
)

// A snapshot that only serves to trim the log may be a checkpoint (docs/internals/adr/0017-checkpoints.md). It
// is read like any other, but can't be sent, and may share damage with the engine.

const (
	// checkpointFormat is the first entry format whose releases all know checkpoints.
	checkpointFormat = 8
	// peerWaitLasts is how long a peer counts as waiting for a full snapshot. It asks again after each
	// failurePause.
	peerWaitLasts = 10 * time.Second
)

// checkpointerOf returns nil if a factory has no checkpoints.
func checkpointerOf(factory statemachine.Factory) statemachine.Checkpointer {
	c, _ := factory.(statemachine.Checkpointer)
	return c
}

// useStore sets the store of a replica that is being opened.
func (s *snapshotState) useStore(store *snapshot.Store, factory statemachine.Factory) {
	s.store = store
	store.SetCheckpointer(checkpointerOf(factory))
	s.hadCheckpoint.Store(slices.ContainsFunc(store.List(), func(m snapshot.Meta) bool { return m.Checkpoint }))
}

// hasOtherVoter reports whether another replica could lead, and so send this one a snapshot. Any
// goroutine.
func (r *Replica) hasOtherVoter() bool {
	return slices.ContainsFunc(r.configuration.Load().Configuration.Members,
		func(m raft.Member) bool { return m.Voter && m.ID != r.Node.ID() })
}

// needsOwnCopy reports whether the replica relies on a checkpoint, although no peer could repair
// it. Any goroutine.
func (r *Replica) needsOwnCopy() bool {
	if !r.snapshots.hadCheckpoint.Load() || r.hasOtherVoter() {
		return false
	}
	newest, _ := r.snapshots.store.Newest()
	return newest.Checkpoint && uint64(newest.Base.ID.Index) <= r.progress.applied.Load()
}

// newestFull returns where the newest intact snapshot that is no checkpoint ends, or 0.
func (s *snapshotState) newestFull() (end raft.Index) {
	for _, meta := range s.store.List() {
		if !meta.Checkpoint {
			end = meta.Base.ID.Index
		}
	}
	return end
}

// wantForPeer asks for a full snapshot, and keeps checkpoints from replacing it before it is sent.
func (m *snapshots) wantForPeer(r *Replica, peer raft.NodeID) {
	r.snapshots.progress.addWaiting(peer)
	r.snapshots.peerWaitsUntil.Store(int64(m.node.Opts.Clock.Monotonic().Add(peerWaitLasts)))
	r.snapshots.wanted.Store(true)
	m.node.applier.work.add(r)
}

// mayCheckpoint reports whether a snapshot that is due may be a checkpoint. wanted: a full one is
// needed too.
func (s *applyState) mayCheckpoint(base raft.Base, wanted bool) bool {
	r := s.r
	if base.Format < checkpointFormat || !r.opts.DefaultKeepSnapshots || !r.hasOtherVoter() {
		return false
	}
	if s.snapshots.failed.Load() { // A disk without space for a full snapshot must still trim its log.
		return true
	}
	return !wanted && !s.snapshots.peerWaits() && s.snapshots.exports.Load() == 0
}

// peerWaits reports whether a peer has recently asked for a full snapshot.
func (s *snapshotState) peerWaits() bool {
	until := s.peerWaitsUntil.Load()
	return until != 0 && int64(s.clock.Monotonic()) < until
}

// checkpoint tries to complete a snapshot as a checkpoint, which may end at an earlier or a later entry.
func (m *snapshots) checkpoint(k *snapshotInProgress) (made bool) {
	r := k.replica
	meta, err := r.snapshots.store.CreateCheckpoint(k.machine, r.checkpointBase)
	if errors.Is(err, errCheckpointTooOld) { // The next one includes the entry at which this one was begun.
		meta, err = r.snapshots.store.CreateCheckpoint(k.machine, r.checkpointBase)
	}
	if err != nil {
		if !errors.Is(err, errors.ErrUnsupported) {
			r.Log.Warn("a checkpoint could not be made; making a full snapshot instead", "err", err)
		}
		return false
	}
	r.snapshots.hadCheckpoint.Store(true)
	m.stored(k, meta)
	return true
}

var errCheckpointTooOld = errors.New("it ends at an entry that is too old for a checkpoint")

// checkpointBase returns the base of a checkpoint that ends at index. It repeats the checks that the applier has made
// for the entry at which the checkpoint was begun, because the checkpoint may lag behind that.
func (r *Replica) checkpointBase(index raft.Index) (raft.Base, error) {
	if index == 0 {
		return raft.Base{}, errCheckpointTooOld
	}
	base, err := r.Ledger.BaseAt(index)
	if err == nil && (len(base.Configuration.Members) == 0 || base.Format < checkpointFormat) {
		return raft.Base{}, errCheckpointTooOld
	}
	return base, err
}
