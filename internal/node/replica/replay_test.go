package replica

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/internal/node/loop"
	"github.com/ledgerkv/ledgerkv/raft"
)

const handApplied = "data/groups/0000000000000001/APPLIED"

// followerWithTail returns a follower that has applied entries 1 to 3, and holds 4 and 5 as well.
func followerWithTail(t *testing.T) *handNode {
	h := newHandNode(t, 3, handStore())
	m, records := h.appended(1, 0, 3, raft.KindEmpty, raft.KindData, raft.KindData, raft.KindData, raft.KindData)
	h.say(m, records...)
	h.settle()
	require.EqualValues(t, 3, h.r.progress.applied.Load())
	return h
}

// restartCleanly closes the node and opens it again, without turning a loop.
func (h *handNode) restartCleanly() {
	require.NoError(h.t, h.Close())
	h.open(3, handStore(), false)
}

// restartAfterKill starts another node on what a killed process would leave.
func (h *handNode) restartAfterKill() {
	h.disk = h.disk.KillProcess()
	h.open(3, handStore(), false)
	h.settle()
}

// isReplayed calls WaitReplayed without letting it block.
func (h *handNode) isReplayed() bool {
	ctx, cancel := context.WithCancel(h.t.Context())
	cancel()
	return (&Group{h.r}).WaitReplayed(ctx) == nil
}

func TestReplayAfterACleanStopNeedsNoLeader(t *testing.T) {
	h := followerWithTail(t)
	h.restartCleanly()
	require.False(t, h.isReplayed())
	h.restartCleanly() // before anything was replayed
	require.False(t, h.isReplayed())
	h.settle()
	require.True(t, h.isReplayed())
	require.EqualValues(t, 3, h.r.progress.applied.Load(), "the tail is not known to be committed")
}

func TestTheEntriesOfAReplayAreNoBacklog(t *testing.T) {
	h := followerWithTail(t)
	h.restartCleanly()
	w := &h.r.driver.writer
	w.opts.UnappliedBytes = 1
	h.r.progress.applyLimit.Raise(3)
	require.False(t, w.overloaded())
	h.r.replay.limit(0)
	require.True(t, w.overloaded())
}

func TestReplayAfterACrashNeedsALeader(t *testing.T) {
	for name, lead := range map[string]func(*handNode){
		"it commits the tail": func(h *handNode) {
			h.say(raft.Message{Type: raft.MsgHeartbeat, From: "n3", Term: 1, Commit: 5})
		},
		"it replaces the tail": func(h *handNode) {
			m, records := h.appended(2, 3, 4, raft.KindEmpty)
			h.say(m, records...)
		},
		"it sends a snapshot that ends in the tail": func(h *handNode) {
			h.imageHere(raft.EntryID{Index: 4, Term: 2}, 2)
		},
		"it confirms a read": func(h *handNode) {
			_, err := (&Group{h.r}).SubmitRead()
			require.NoError(h.t, err)
			h.settle()
			h.say(raft.Message{Type: raft.MsgReadIndexResp, From: "n3", Term: 1, Commit: 3,
				Read: raft.ReadID{Boot: h.Boot, Counter: 1}})
		},
	} {
		t.Run(name, func(t *testing.T) {
			h := followerWithTail(t)
			h.restartAfterKill()
			require.ErrorIs(t, (&Group{h.r}).WaitReplayed(t.Context()), ErrNotReady)
			h.restartCleanly()
			h.settle()
			require.ErrorIs(t, (&Group{h.r}).WaitReplayed(t.Context()), ErrNotReady,
				"a clean stop has added no knowledge")

			h.say(raft.Message{Type: raft.MsgHeartbeat, From: "n3", Term: 1, Commit: 3})
			h.settle()
			require.False(t, h.isReplayed(), "the heartbeat may be older than what was applied before")
			lead(h)
			h.settle()
			require.True(t, h.isReplayed())
		})
	}
}

func TestReplayIgnoresAnOutdatedAppliedFile(t *testing.T) {
	t.Run("more was applied before a crash", func(t *testing.T) {
		h := followerWithTail(t)
		h.restartCleanly()
		h.say(raft.Message{Type: raft.MsgHeartbeat, From: "n3", Term: 1, Commit: 5})
		h.settle()
		h.restartAfterKill()
		require.False(t, h.isReplayed())
	})
	t.Run("an older release has continued the log", func(t *testing.T) {
		h := followerWithTail(t)
		old := h.r.replay.encodeApplied(3)
		m, records := h.appended(1, 5, 6, raft.KindData)
		h.say(m, records...)
		h.settle()
		require.NoError(t, fs.WriteFileAtomic(h.disk, "data", handApplied, old))
		h.restartAfterKill()
		require.False(t, h.isReplayed())
	})
	t.Run("it is damaged", func(t *testing.T) {
		for _, offset := range []int64{0, 8, 16, 24, 28} {
			h := followerWithTail(t)
			require.NoError(t, h.Close())
			require.NoError(t, h.disk.Flip(handApplied, offset, 1))
			h.open(3, handStore(), false)
			h.settle()
			require.False(t, h.isReplayed())
			require.Zero(t, h.r.progress.commit.Load())
		}
	})
}

func TestAFounderWithoutEntriesKeepsAnsweringWhileItInstallsASnapshot(t *testing.T) {
	h := newHandNode(t, 3, handStore())
	h.settle()
	require.True(t, h.isReplayed())
	h.installUntilTheLogIsReplaced()
	require.True(t, h.isReplayed())
	h.settle()
	require.EqualValues(t, 4, h.r.progress.applied.Load())
	require.True(t, h.isReplayed())
}

func TestAJoinerDoesNotAnswerBeforeItsSnapshotIsInstalled(t *testing.T) {
	h := openHandNode(t, 3, handStore(), true)
	require.NoError(t, h.r.Ledger.SetFirstMembers(h.Opts.Members())) // The snapshot takes its members from these.
	h.settle()
	h.installUntilTheLogIsReplaced()
	require.False(t, h.isReplayed())
}

// installUntilTheLogIsReplaced installs a snapshot of entry 4 while the applier is busy, so the machine stays empty.
func (h *handNode) installUntilTheLogIsReplaced() {
	h.turning = []*loop.Loop{h.applier.loop}
	h.imageHere(raft.EntryID{Index: 4, Term: 2}, 2)
	h.settle()
	h.turning = nil
	require.EqualValues(h.t, 4, h.r.Ledger.BaseID().Index)
	require.Zero(h.t, h.r.progress.applied.Load())
}
