package replica

import (
	"errors"
	"fmt"
	"io"
	"runtime"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/base/disk"
	"github.com/ledgerkv/ledgerkv/internal/cluster/transfer"
	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/raft"
	"github.com/ledgerkv/ledgerkv/snapshot"
)

// receiveSnapshot stores what another replica would offer, and announces its arrival.
func (h *handNode) receiveSnapshot(from *handNode) (transfer.Offer, error) {
	o, err := from.r.snapshots.newOffer("n1", 1)
	require.NoError(h.t, err)
	from.r.addLogBase(&o)
	source := o.Source.(*snapshot.Reader)
	defer source.Close()
	w, err := h.r.snapshots.store.Create(o.Meta.Base)
	if err != nil {
		return o, err
	}
	defer w.Abort()
	for chunk, end := source.Next(); end != io.EOF; chunk, end = source.Next() {
		if err := w.Chunk(chunk); err != nil {
			return o, err
		}
	}
	if _, err := w.Commit(); err != nil {
		return o, err
	}
	h.snapshots.runOnLoop(func() {
		h.snapshots.arrived(transfer.Arrival{Group: 1, From: "n3", Term: 1, Meta: o.Meta, LogBase: o.LogBase})
	})
	h.settle()
	return o, nil
}

// receiveLog has the entries of another replica appended, up to last and all committed.
func (h *handNode) receiveLog(from *handNode, last raft.Index) {
	m := raft.Message{Type: raft.MsgAppend, From: "n3", Term: 1, Prev: h.r.Ledger.Last(), Commit: last}
	m.Last = m.Prev
	var records []ledger.Record
	for m.Last.Index < last {
		record, err := from.r.Ledger.Record(m.Last.Index + 1)
		require.NoError(h.t, err)
		records, m.Last = append(records, record), record.ID
	}
	h.say(m, records...)
	h.settle()
	h.tick()
	h.settle()
}

// requireSameState checks that a replica serves the state and the retained log of another.
func (h *handNode) requireSameState(other *handNode) {
	h.t.Helper()
	g, want := &Group{h.r}, &Group{other.r}
	require.NoError(h.t, g.Serving())
	require.True(h.t, h.replayed())
	require.Equal(h.t, want.Machine().(*keeper).n, g.Machine().(*keeper).n)
	require.Equal(h.t, want.RetainedFrom(), g.RetainedFrom())
	require.Equal(h.t, other.r.Ledger.Tip(), h.r.Ledger.Tip())
	if from := g.RetainedFrom(); from != 0 {
		_, err := g.Record(from)
		require.NoError(h.t, err)
	}
}

func TestAReplicaServesOnlyOnceItHasFetchedTheRetainedLog(t *testing.T) {
	source := newRetainingFollower(t, retainingStore(40), 110)
	h := newRetainingFollower(t, retainingStore(40), 5)
	g := &Group{h.r}
	waited := make(chan error, 1)
	go func() { waited <- h.r.readWaiting.Await(t.Context(), h.pendings, 30, false, &h.r.progress.applied) }()
	for h.r.readWaiting.Count() == 0 {
		require.Empty(t, waited)
		runtime.Gosched()
	}
	o, err := h.receiveSnapshot(source)
	require.NoError(t, err)
	require.EqualValues(t, 39, h.r.Ledger.Last().Index)
	require.Zero(t, h.r.readWaiting.Count())
	require.ErrorIs(t, <-waited, config.ErrStateLost)
	require.True(t, h.r.driver.core.Status().Stalled, "it leaves leadership to others")

	h.receiveLog(source, o.Meta.Base.ID.Index-1)
	require.ErrorIs(t, g.Serving(), config.ErrStateLost)
	require.ErrorContains(t, g.KeepingUp(), "fetched the retained log")
	require.ErrorIs(t, g.KeepingUp(), ErrBehind, "the node is not ready, but healthy")
	old := g.Machine().(*keeper)
	require.EqualValues(t, 5, old.n, "a reader that raced with the reset finds the old state, not an empty one")
	require.False(t, old.closed)

	h.receiveLog(source, 111)
	h.requireSameState(source)
	require.True(t, old.closed)
	require.False(t, h.r.driver.core.Status().Stalled)
}

// Once the log is reset, the replica needs only entries, from any leader.
func TestFetchingSurvivesAPowerCutAtEveryStep(t *testing.T) {
	t.Parallel()
	opts := retainingStore(40)
	source := newRetainingFollower(t, opts, 65)
	for at := 1; ; at++ {
		h := newRetainingFollower(t, opts, 2)
		h.disk.CrashAt(h.disk.Ops() + at)
		if _, err := h.receiveSnapshot(source); err == nil && !h.disk.Crashed() {
			h.receiveLog(source, 50)
			h.receiveLog(source, 66)
		}
		if !h.disk.Crashed() {
			h.requireSameState(source)
			return
		}
		h.disk = h.disk.Crash(disk.Cut{})
		h.Close()
		h.open(3, opts, false)
		h.settle()
		if last := h.r.Ledger.Last().Index; last < 39 {
			_, err := h.receiveSnapshot(source)
			require.NoError(t, err, "operation %d", at)
		} else if last < 60 {
			require.ErrorContains(t, (&Group{h.r}).Serving(), "fetched the retained log", "operation %d", at)
		}
		h.receiveLog(source, 66)
		h.requireSameState(source)
		h.Close()
	}
}

// The next leader has an older snapshot than the one that is stored, and has trimmed past the
// replica.
func TestFetchingStartsAgainWhenTheLeaderHasTrimmedPastIt(t *testing.T) {
	first := newRetainingFollower(t, retainingStore(10), 110)
	second := newRetainingFollower(t, retainingStore(50), 70)
	h := newHandNode(t, 3, retainingStore(50))
	_, err := h.receiveSnapshot(first)
	require.NoError(t, err)
	h.receiveLog(first, 20)
	_, err = h.receiveSnapshot(second)
	require.NoError(t, err)
	require.EqualValues(t, 49, h.r.Ledger.BaseID().Index)
	h.receiveLog(first, 111)
	require.NoError(t, (&Group{h.r}).Serving())
	require.EqualValues(t, 110, h.r.apply.machine.(*keeper).n)
	require.Len(t, h.r.machines.open, 1)
}

// The leader's floor has risen since its snapshot, so the snapshot refers to entries that the
// replica never gets.
func TestLocalReadsWaitForAStateThatHasReleasedWhatIsMissing(t *testing.T) {
	source := newRetainingFollower(t, retainingStore(50), 70)
	h := newHandNode(t, 3, retainingStore(10))
	_, err := h.receiveSnapshot(source)
	require.NoError(t, err)
	h.receiveLog(source, 70)
	require.NoError(t, (&Group{h.r}).Serving())
	require.False(t, h.replayed())
	h.r.apply.machine.(*keeper).from = 50
	h.receiveLog(source, 71)
	h.requireSameState(source)
}

func TestADamagedSnapshotIsReplacedWithoutFetchingTheLogAgain(t *testing.T) {
	source := newRetainingFollower(t, retainingStore(40), 70)
	h := newHandNode(t, 3, retainingStore(40))
	_, err := h.receiveSnapshot(source)
	require.NoError(t, err)
	h.rot()
	h.receiveLog(source, 71)
	require.ErrorIs(t, (&Group{h.r}).Serving(), config.ErrStateLost)
	epoch := h.r.Ledger.EngineEpoch()
	_, err = h.receiveSnapshot(source)
	require.NoError(t, err)
	h.requireSameState(source)
	require.Equal(t, epoch, h.r.Ledger.EngineEpoch())
}

func TestAFetchingReplicaWithAFullDiskTrimsToItsLeadersBase(t *testing.T) {
	source := newRetainingFollower(t, retainingStore(10), 300)
	h := newHandNode(t, 3, retainingStore(10))
	_, err := h.receiveSnapshot(source)
	require.NoError(t, err)
	h.receiveLog(source, 80)
	h.followUntilFull(80)
	h.hearBase(3*time.Second, 70)
	require.ErrorIs(t, (&Group{h.r}).Serving(), config.ErrStateLost)
	require.Greater(t, h.r.Ledger.BaseID().Index, raft.Index(50))
}

// Released versions don't know the offer that names a base.
func TestBelowTheFormatOfRetentionASnapshotComesAlone(t *testing.T) {
	source := newHandNode(t, 3, retainingStore(10))
	m, records := source.appended(1, 0, 1, raft.KindEmpty)
	source.say(m, records...)
	source.settle()
	source.follow(30, 31)
	h := newHandNode(t, 3, retainingStore(1000))
	o, err := h.receiveSnapshot(source)
	require.NoError(t, err)
	require.Nil(t, o.LogBase)
	require.NoError(t, (&Group{h.r}).Serving())
	require.Equal(t, o.Meta.Base.ID, h.r.Ledger.BaseID())
}

// The leader has joined later, so it knows no members at the entry before its floor.
func TestALeaderThatJoinedAfterTheFloorRestoresALostState(t *testing.T) {
	source := openHandNode(t, 3, retainingStore(10), true)
	for _, kind := range []raft.Kind{raft.KindFormat, raft.KindConfig} {
		m, records := source.appended(1, source.r.Ledger.Last().Index, 0, kind)
		source.say(m, records...)
		source.settle()
		source.follow(25, source.r.Ledger.Last().Index+25)
	}
	h := openHandNode(t, 3, retainingStore(10), true)
	h.r.machines.markStateLost(errors.New("lost"), false)
	h.settle()
	h.receiveLog(source, 5)
	o, err := h.receiveSnapshot(source)
	require.NoError(t, err)
	require.Empty(t, o.LogBase.Configuration.Members)
	require.EqualValues(t, 5, h.r.Ledger.Last().Index, "the log stays")
	h.receiveLog(source, 52)
	h.hearBase(2*failurePause, 0)
	h.requireSameState(source)
}

func TestALeaderOffersItsOwnBaseIfTheEntryBeforeTheFloorIsDamaged(t *testing.T) {
	h := newRetainingLeader(t)
	record, err := h.r.Ledger.Record(39)
	require.NoError(t, err)
	require.NoError(t, h.Close())
	h.open(1, retainingStore(40), false)
	size := h.r.opts.SegmentSize
	segment := fmt.Sprintf("data/groups/%016x/ledger-00000001/%016x.seg", 1, uint64(record.Position)/size)
	for offset := int64(8 << 10); offset < int64(size); offset += 1000 {
		require.NoError(t, h.disk.Flip(segment, offset, 1))
	}
	_, err = h.r.Ledger.BaseAt(39)
	require.ErrorAs(t, err, new(*ledger.CorruptionError))

	o, err := h.r.snapshots.newOffer("n2", 1)
	require.NoError(t, err)
	defer o.Source.Close()
	require.Equal(t, h.r.Ledger.BaseID().Index, h.r.addLogBase(&o))
	require.Equal(t, h.r.Ledger.Base(), *o.LogBase)
}

// The log's base is from before the format was raised, as the leader has not applied its whole log.
func TestFetchingDoesNotOvertakeTheRestoringOfALostState(t *testing.T) {
	source := newHandNode(t, 3, retainingStore(1000))
	for _, kind := range []raft.Kind{raft.KindEmpty, raft.KindFormat} {
		m, records := source.appended(1, source.r.Ledger.Last().Index, 0, kind)
		source.say(m, records...)
		source.settle()
		source.follow(25, source.r.Ledger.Last().Index+25)
	}
	base, err := source.r.Ledger.BaseAt(10)
	require.NoError(t, err)
	later, _ := source.r.snapshots.store.Newest()
	h := newLostState(t, retainingStore(1000))
	h.settle()
	require.True(t, h.snapshots.restoreLostState(h.r, h.offered()))
	w, err := h.r.snapshots.store.Create(later.Base)
	require.NoError(t, err)
	require.NoError(t, w.Chunk([]byte("state")))
	_, err = w.Commit()
	require.NoError(t, err)

	_, _, err = h.snapshots.prepare(h.r, base, nil)
	require.ErrorIs(t, err, errRestoring)
}

// Writes are refused with the reason that the lag watch has found.
func TestFetchingIsNotReportedAsAStalledMachine(t *testing.T) {
	source := newRetainingFollower(t, retainingStore(40), 70)
	h := newHandNode(t, 3, retainingStore(40))
	_, err := h.receiveSnapshot(source)
	require.NoError(t, err)
	h.receiveLog(source, 50)
	h.hearBase(2*lagTimeout, 0)
	require.NotSame(t, &errApplyStalls, h.r.lag.reason.Load())
}
