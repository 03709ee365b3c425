package replica

import (
	"encoding/binary"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/base/disk"
	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/internal/cluster/transfer"
	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/internal/node/loop"
	"github.com/ledgerkv/ledgerkv/raft"
)

// imageHere stores a snapshot of n entries, with filler chunks, that ends with an entry, as if a
// peer had sent it. A leader then announces it.
func (h *handNode) imageHere(id raft.EntryID, n uint64, ballast ...[]byte) raft.Base {
	h.t.Helper()
	base := h.r.Ledger.Base()
	base.ID, base.Position, base.Checksum = id, 4096, 1234
	w, err := h.r.snapshots.store.Create(base)
	require.NoError(h.t, err)
	require.NoError(h.t, w.Chunk(binary.LittleEndian.AppendUint64(binary.LittleEndian.AppendUint64(nil,
		uint64(id.Index)), n)))
	for _, chunk := range ballast {
		require.NoError(h.t, w.Chunk(chunk))
	}
	_, err = w.Commit()
	require.NoError(h.t, err)
	h.say(raft.Message{Type: raft.MsgSnapshot, From: "n3", Term: id.Term, Image: &raft.SnapshotMeta{Base: base}})
	return base
}

// A peer that is offered the same snapshot again, because a connection broke, receives it once.
// Trimming of the log resumes when it has arrived.
func TestAnOfferThatIsRepeatedEndsOnce(t *testing.T) {
	g := handStore()
	g.ImageEveryEntries = 2
	h := newHandNode(t, 3, g)
	h.lead()
	h.submit("a")
	h.submit("b")
	h.settle()
	h.acked()
	h.snapshots.offer(h.r, "n2", h.r.roles.load().Term)
	h.settle()
	require.NotZero(t, h.r.snapshots.sending.Load())
	h.snapshots.offer(h.r, "n2", h.r.roles.load().Term)
	h.settle()
	require.NotZero(t, h.r.snapshots.sending.Load())
	h.snapshots.disconnected("n2")
	h.settle()
	require.Zero(t, h.r.snapshots.sending.Load())
}

// A large snapshot takes long to install. The log after it is kept for the peer meanwhile.
func TestTheLogIsKeptForWhoInstallsAnImage(t *testing.T) {
	h := newHandNode(t, 3, eager())
	h.lead()
	h.submit("a")
	h.settle()
	h.acked()
	h.snapshots.offer(h.r, "n2", h.r.roles.load().Term)
	h.snapshots.loop.Turn()
	at := raft.Index(h.r.snapshots.sending.Load())
	require.NotZero(t, at)
	began := h.clock.Monotonic()
	h.clock.Now += time.Minute
	h.snapshots.sent(transfer.Sent{Peer: "n2", Group: 1, ID: raft.EntryID{Index: at, Term: 1}, Began: began})
	for _, kept := range []bool{true, false} {
		h.clock.Now += 2 * time.Minute
		h.snapshots.releaseKeptLog(h.clock.Monotonic())
		require.Equal(t, kept, h.r.snapshots.sending.Load() != 0)
	}
}

func TestAPeerIsProbedAgainBeforeItGetsASecondSnapshot(t *testing.T) {
	h := newHandNode(t, 3, eager())
	h.lead()
	h.submit("a")
	h.settle()
	h.acked()
	offer := func() int {
		h.snapshots.offer(h.r, "n2", h.r.roles.load().Term)
		h.snapshots.loop.Turn()
		return len(h.snapshots.sentSnapshots)
	}
	require.Equal(t, 1, offer())
	id := raft.EntryID{Index: raft.Index(h.r.snapshots.sending.Load()), Term: 1}
	h.snapshots.sent(transfer.Sent{Peer: "n2", Group: 1, ID: id, Began: h.clock.Monotonic()})
	for range maxProbesAfterSnapshot {
		require.Equal(t, 1, offer())
	}
	require.Equal(t, 2, offer(), "the first one was not installed")
}

// A snapshot that a peer needs is made even though no further entry is applied.
func TestAnIdleLeaderMakesTheImageThatIsWanted(t *testing.T) {
	h := newHandNode(t, 3, handStore())
	h.lead()
	_, ok := h.r.snapshots.store.Newest()
	require.False(t, ok)
	h.snapshots.offer(h.r, "n2", h.r.roles.load().Term)
	h.settle()
	meta, ok := h.r.snapshots.store.Newest()
	require.True(t, ok)
	require.Equal(t, h.r.Ledger.Last(), meta.Base.ID)
}

// The log is replaced while the applier is behind: the unapplied entries are in the snapshot.
func TestTheLogIsReplacedWhileTheApplierIsBehind(t *testing.T) {
	h := newHandNode(t, 3, handStore())
	h.lead()
	p := h.submit("a")
	h.settle()
	h.say(raft.Message{Type: raft.MsgAppendResp, From: "n2", Term: 1, Last: h.r.Ledger.Last()})
	h.raftLoops[0].loop.Turn()
	require.Greater(t, h.r.progress.applyLimit.Load(), h.r.progress.applied.Load())
	base := h.imageHere(raft.EntryID{Index: 50, Term: 2}, 40)
	h.raftLoops[0].loop.Turn()
	h.snapshots.loop.Turn()
	reset, next, err := h.snapshots.prepare(h.r, base, func(struct{}) bool { return true })
	require.NoError(t, err)
	require.NoError(t, h.r.Ledger.CommitReset(reset, next.place.Epoch))
	h.applier.loop.Turn()
	require.NoError(t, h.r.roles.load().Err)
	_, known, _ := p.Poll()
	require.False(t, known)

	h.settle()
	require.Equal(t, raft.Index(50), raft.Index(h.r.progress.applied.Load()))
	require.Equal(t, uint64(40), h.r.apply.machine.(*counter).n)
	_, known, err = p.Poll()
	require.True(t, known)
	require.ErrorIs(t, err, config.ErrUncertain)
}

// However far an installation has come when the node is closed, every machine is closed.
func TestCloseDuringAnInstallation(t *testing.T) {
	for turns := range 6 {
		var opened []*counter
		g := handStore()
		g.Factory = counters{opened: &opened}
		h := newHandNode(t, 3, g)
		h.lead()
		h.imageHere(raft.EntryID{Index: 50, Term: 2}, 40)
		loops := []*loop.Loop{h.raftLoops[0].loop, h.snapshots.loop, h.syncer.Loop, h.applier.loop, h.snapshots.loop}
		for _, l := range loops[:turns] {
			l.Turn()
		}
		require.NoError(t, h.Close())
		for i, m := range opened {
			require.True(t, m.closed, "machine %d of %d, after %d turns", i+1, len(opened), turns)
		}
	}
}

// A snapshot that can't be installed for now is retried periodically, however often the leader
// announces it.
func TestAFailedInstallationIsRepeatedAfterAPause(t *testing.T) {
	var opened []*counter
	broken := true
	g := handStore()
	g.Factory = counters{opened: &opened, broken: &broken}
	h := newHandNode(t, 3, g)
	base := h.imageHere(raft.EntryID{Index: 50, Term: 2}, 40)
	announce := func() {
		h.say(raft.Message{Type: raft.MsgSnapshot, From: "n3", Term: 2, Image: &raft.SnapshotMeta{Base: base}})
		h.settle()
	}
	announce()
	require.Len(t, opened, 2, "the machine in force and one that failed")
	for range 10 {
		announce()
		h.tick()
		h.settle()
	}
	require.Len(t, opened, 2)
	h.clock.Now += failurePause
	h.tick()
	h.settle()
	broken = false
	announce()
	require.Len(t, opened, 3)
	require.Equal(t, uint64(50), h.r.progress.applied.Load())
	require.True(t, opened[1].closed)
}

// A large snapshot is loaded into its machine a part at a time. Other groups' snapshots make
// progress meanwhile, and closing the node aborts it.
func TestALargeImageIsInstalledInTurns(t *testing.T) {
	for _, closes := range []bool{false, true} {
		var opened []*counter
		g := handStore()
		g.Factory = counters{opened: &opened}
		h := newHandNode(t, 3, g)
		h.imageHere(raft.EntryID{Index: 50, Term: 2}, 40, slices.Repeat([][]byte{make([]byte, fillBytes)}, 4)...)
		h.raftLoops[0].loop.Turn()
		for n := range 4 {
			require.True(t, h.snapshots.loop.Turn(), "after %d turns", n+1)
			between := false
			h.snapshots.runOnLoop(func() { between = len(opened) == 2 && !opened[1].closed })
			h.snapshots.takeEvents()
			require.True(t, between)
		}
		if closes {
			require.NoError(t, h.Close())
			require.True(t, opened[1].closed)
			require.Zero(t, h.r.progress.applied.Load())
			continue
		}
		h.settle()
		require.Equal(t, uint64(50), h.r.progress.applied.Load())
		require.Equal(t, uint64(40), opened[1].n)
	}
}

// A follower that receives many snapshots and makes none itself does not keep them all.
func TestInstalledImagesReplaceOlderOnes(t *testing.T) {
	g := handStore()
	g.KeepImages = 2
	h := newHandNode(t, 3, g)
	for i := range 5 {
		h.imageHere(raft.EntryID{Index: raft.Index(50 * (i + 1)), Term: 2}, 40)
		h.settle()
		require.EqualValues(t, 50*(i+1), h.r.progress.applied.Load())
		require.Len(t, h.r.snapshots.store.List(), min(i+1, 2))
	}
}

// The switch to an installed snapshot waits for space like any write, and is done once, even if a
// later write runs out of space.
func TestTheFlipToAnImageWaitsForSpace(t *testing.T) {
	for _, written := range []int{0, 1, 2, 3} { // of the group file's writes: two for the flip, two for a new term
		t.Run(fmt.Sprint(written), func(t *testing.T) {
			h := newHandNode(t, 3, handStore())
			base := h.imageHere(raft.EntryID{Index: 50, Term: 2}, 40)
			h.raftLoops[0].loop.Turn()
			h.syncer.Loop.Turn() // the snapshot's term
			for h.snapshots.loop.Ready() {
				h.snapshots.loop.Turn()
			}
			h.say(raft.Message{Type: raft.MsgAppend, From: "n2", Term: 9,
				Prev: raft.EntryID{Index: 70, Term: 9}, Last: raft.EntryID{Index: 70, Term: 9}})
			h.raftLoops[0].loop.Turn()
			remove := h.disk.Inject(disk.Fault{Ops: []disk.OpKind{disk.OpWrite}, Path: "GROUP", Skip: written,
				Err: fs.ErrNoSpace})
			for range 40 {
				h.settle()
				h.tick()
			}
			require.NoError(t, h.r.roles.load().Err)
			require.True(t, h.r.space.full.Load())
			remove()
			for range 40 {
				h.settle()
				h.tick()
			}
			require.NoError(t, h.r.roles.load().Err)
			require.Equal(t, base.ID, h.r.Ledger.Base().ID)
			require.Equal(t, uint64(50), h.r.progress.applied.Load())

			require.NoError(t, h.Close())
			h.open(3, handStore(), false)
			require.Equal(t, base.ID, h.r.Ledger.Base().ID)
			require.Equal(t, uint64(40), h.r.apply.machine.(*counter).n)
		})
	}
}

// An idle group sends no further append that would clear the reason.
func TestAnInstalledSnapshotEndsTheRefusalOfEntries(t *testing.T) {
	h := newHandNode(t, 3, handStore())
	h.r.status.refusedBecause.Store(&errDiverged)
	h.imageHere(raft.EntryID{Index: 50, Term: 2}, 40)
	h.settle()
	require.EqualValues(t, 50, h.r.progress.applied.Load())
	require.Nil(t, h.r.lag.obstacle())
}
