package replica

import (
	"bytes"
	"context"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/cluster/datadir"
	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/internal/node/request"
	"github.com/ledgerkv/ledgerkv/raft"
	"github.com/ledgerkv/ledgerkv/statemachine"
)

// keeper is a counter that retains the log from an entry on, until it applies the command "release".
type keeper struct {
	counter
	from raft.Index
}

// releasedBit in the count says that the log was released, so that snapshots include that.
const releasedBit = 1 << 40

func (k *keeper) Apply(entries []statemachine.Entry, applied raft.Index, results []statemachine.Result) error {
	for _, e := range entries {
		if k.Releases(e.Body) {
			k.n |= releasedBit
		}
	}
	return k.counter.Apply(entries, applied, results)
}

func (k *keeper) FirstRetained() raft.Index {
	if k.applied < k.from || k.n&releasedBit != 0 {
		return 0
	}
	return k.from
}

func (*keeper) Releases(body []byte) bool { return bytes.HasPrefix(body, []byte("release")) }

func (*keeper) WouldRelease([]byte) bool { return true }

func (k *keeper) Image() (statemachine.Image, error) {
	return (&counter{n: k.n, applied: k.applied}).Image()
}

type keepers struct {
	counters
	from raft.Index
}

func (f keepers) Open(statemachine.Place) (statemachine.Machine, error) {
	return &keeper{from: f.from}, nil
}

// retainingStore is a group whose log is as short as it can be, but retained from an entry on.
func retainingStore(from raft.Index) config.GroupOptions {
	g := handStore()
	g.Factory, g.ImageEveryEntries, g.KeepBytes, g.KeepImages = keepers{from: from}, 20, 1, 1
	return g
}

// newRetainingLeader is the only member of a group that retains the last 60 of its 100 entries.
func newRetainingLeader(t *testing.T) *handNode {
	h := newHandNode(t, 1, retainingStore(40))
	h.lead()
	require.EqualValues(t, datadir.BaseFormat, h.r.CommittedFormat())
	for h.r.Ledger.Last().Index < 100 {
		h.submit(strings.Repeat("x", 4000))
		h.settle()
	}
	h.pass(time.Second)
	return h
}

// newRetainingFollower has applied n entries after the one that raises the format.
func newRetainingFollower(t *testing.T, g config.GroupOptions, n int) *handNode {
	h := newHandNode(t, 3, g)
	m, records := h.appended(1, 0, 1, raft.KindFormat)
	h.say(m, records...)
	h.settle()
	for range n {
		h.follow(1, h.r.Ledger.Last().Index+1)
	}
	return h
}

// replayed reports whether a local read would be served at once.
func (h *handNode) replayed() bool {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	return (&Group{h.r}).WaitReplayed(ctx) == nil
}

func TestRetainedEntriesOutliveSnapshotsAndRestarts(t *testing.T) {
	h := newRetainingLeader(t)
	for range 2 {
		g := &Group{h.r}
		require.EqualValues(t, 40, g.RetainedFrom())
		require.Greater(t, h.r.snapshots.newest().index, raft.Index(80))
		require.Greater(t, g.First(), raft.Index(20), "the segments below the floor are removed")
		require.LessOrEqual(t, g.First(), raft.Index(40))
		require.LessOrEqual(t, h.r.driver.retention.target, raft.Index(40), "no trim above the floor is proposed")
		require.ErrorIs(t, g.Trim(t.Context(), 50), ErrLogOnly)
		require.NoError(t, h.Close())
		h.open(1, retainingStore(40), false)
		h.lead()
		h.pass(time.Second)
	}
	h.submit("release")
	h.pass(time.Second)
	require.Zero(t, (&Group{h.r}).RetainedFrom())
	require.Greater(t, (&Group{h.r}).First(), raft.Index(60))
}

// The entry that releases the log is committed, and so is the trim, but the follower has applied
// neither.
func TestAFollowerDelaysATrimUntilItsMachineAllowsIt(t *testing.T) {
	h := newRetainingFollower(t, retainingStore(40), 100)
	m, records := h.appended(1, 101, 102, raft.KindTrim)
	h.say(m, records...)
	h.settle()
	require.Less(t, h.r.Ledger.BaseID().Index, raft.Index(40))

	h.r.apply.machine.(*keeper).n |= releasedBit
	h.follow(1, 103)
	h.hearBase(time.Second, 0)
	require.Greater(t, h.r.Ledger.BaseID().Index, raft.Index(60))
}

// A full follower can't store the entry that releases the log. The leader's base proves that there
// is one.
func TestAFullFollowerTrimsPastItsFloorAndStopsLocalReads(t *testing.T) {
	h := newRetainingFollower(t, retainingStore(10), 100)
	h.followUntilFull(101)
	require.True(t, h.replayed())
	h.hearBase(3*time.Second, 70)
	require.Greater(t, h.r.Ledger.BaseID().Index, raft.Index(50))
	require.False(t, h.replayed())

	h.r.apply.machine.(*keeper).n |= releasedBit
	h.follow(1, h.r.Ledger.Last().Index+1)
	require.True(t, h.replayed())
}

// fillUp fills the disk of a leader, down to the last entry that fits.
func (h *handNode) fillUp() {
	h.t.Helper()
	h.disk.SetCapacity(h.disk.Used())
	for _, body := range []string{strings.Repeat("x", 4000), "x"} {
		for err := error(nil); err == nil; {
			p := h.submit(body)
			h.pass(h.Opts.TickInterval)
			_, _, err = p.Poll()
		}
	}
}

func TestReleasingEntriesFreesAFullDisk(t *testing.T) {
	h := newRetainingLeader(t)
	h.fillUp()
	h.pass(3 * time.Second)
	require.LessOrEqual(t, (&Group{h.r}).First(), raft.Index(40), "a full disk removes nothing that is retained")

	refused, release := h.submit("x"), h.submit("release")
	h.pass(3 * time.Second)
	_, _, err := refused.Poll()
	require.ErrorIs(t, err, config.ErrDiskFull)
	_, known, err := release.Poll()
	require.True(t, known)
	require.NoError(t, err)
	require.Greater(t, (&Group{h.r}).First(), raft.Index(60))

	p := h.submit(strings.Repeat("x", 4000))
	h.pass(time.Second)
	_, known, err = p.Poll()
	require.True(t, known)
	require.NoError(t, err)
}

func TestReleasingEntriesLeaveRoomForTrims(t *testing.T) {
	h := newRetainingLeader(t)
	h.fillUp()
	var all []*request.Pending
	for range 200 {
		all = append(all, h.submit("release"))
	}
	h.pass(3 * time.Second)
	_, _, err := all[199].Poll()
	require.ErrorIs(t, err, config.ErrDiskFull)
	require.Greater(t, (&Group{h.r}).First(), raft.Index(60))
}
