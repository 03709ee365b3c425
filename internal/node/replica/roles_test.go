package replica

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/internal/node/nodetest"
	"github.com/ledgerkv/ledgerkv/internal/node/process"
	"github.com/ledgerkv/ledgerkv/node/model"
	"github.com/ledgerkv/ledgerkv/raft"
)

// The Raft loop may be about to say that the replica leads when another loop stops it.
func TestAStoppedReplicaLeadsNoMore(t *testing.T) {
	r := newRoles()
	cause := errors.New("the flush has failed")
	r.fail(cause)
	_, changed := r.publish(raft.Leader, 2, "n1", 5, 4)
	require.False(t, changed)
	_, changed = r.applied(5)
	require.False(t, changed)
	require.Equal(t, model.RoleState{Seq: 1, Role: raft.Follower, Err: cause}, r.load())
}

// The applier may make a leader ready between the Raft loop's look at how far it is and the Raft loop's
// publishing of that.
func TestReadinessIsNotTakenBack(t *testing.T) {
	r := newRoles()
	r.publish(raft.Leader, 2, "n1", 5, 3)
	require.False(t, r.load().Ready)
	r.applied(5)
	require.True(t, r.load().Ready)
	_, changed := r.publish(raft.Leader, 2, "n1", 5, 4)
	require.False(t, changed)
	s, _ := r.publish(raft.Leader, 4, "n1", 9, 8)
	require.False(t, s.Ready, "in a later term it has to become ready again")
}

func TestAwaitRoleEndsWithTheNode(t *testing.T) {
	h := newHandNode(t, 1, nodetest.Log())
	h.lead()
	g := &Group{h.r}
	require.NoError(t, h.Close())
	_, err := g.AwaitRole(context.Background(), g.Role().Seq)
	require.ErrorIs(t, err, config.ErrClosed)
}

// A follower that knew no leader when it was closed says that it is closed; to try again would be
// in vain.
func TestAClosedReplicaSaysSo(t *testing.T) {
	h := newHandNode(t, 3, nodetest.Log())
	require.NoError(t, h.Close())
	g := &Group{h.r}
	_, err := startAppend(g, AppendOptions{}, nil)
	require.ErrorIs(t, err, config.ErrClosed)
	_, err = g.SubmitRead()
	require.ErrorIs(t, err, config.ErrClosed)
	require.ErrorIs(t, g.WaitApplied(context.Background(), 1), config.ErrClosed)
}

// A request to a replica's Raft loop is answered even if the replica stops before the Raft loop runs it.
func TestQuestionsToAStoppingReplicaAreAnswered(t *testing.T) {
	h := newHandNode(t, 1, nodetest.Log())
	h.lead()
	answer := h.r.askRaftLoop(func(*driver) error { return nil })
	h.r.fail(errors.New("the flush has failed"))
	h.raftLoops[0].loop.Turn()
	var failed *model.FailedError
	require.ErrorAs(t, <-answer, &failed)
}

// awaitLeader calls AwaitLeader on another goroutine.
func awaitLeader(t *testing.T, g *Group, after uint64) <-chan model.RoleState {
	found := make(chan model.RoleState, 1)
	go func() {
		s, err := g.AwaitLeader(t.Context(), after)
		assert.NoError(t, err)
		found <- s
	}()
	return found
}

// A caller whom a leader has refused is not sent back to it while the group elects another.
func TestAwaitLeaderFindsTheNextOne(t *testing.T) {
	h := newHandNode(t, 3, nodetest.Log())
	h.Opts.HeartbeatInterval = time.Hour // after which n2 would be tried again
	h.r.roles.publish(raft.Follower, 1, "n2", 0, 0)
	g := &Group{h.r}
	failed := <-awaitLeader(t, g, 0)
	require.Equal(t, raft.NodeID("n2"), failed.Leader)
	next := awaitLeader(t, g, failed.Seq)
	h.r.roles.publish(raft.Candidate, 2, raft.None, 0, 0)
	h.r.roles.publish(raft.Follower, 2, "n3", 0, 0)
	require.Equal(t, raft.NodeID("n3"), (<-next).Leader)
}

// A leader may refuse for a moment only, as when it has too much to do.
func TestAwaitLeaderComesBackToOneThatStays(t *testing.T) {
	h := newHandNode(t, 3, nodetest.Log())
	h.r.roles.publish(raft.Follower, 1, "n2", 0, 0)
	require.Equal(t, raft.NodeID("n2"), (<-awaitLeader(t, &Group{h.r}, h.r.roles.load().Seq)).Leader)
}

func TestAwaitLeaderSaysWhyThereIsNone(t *testing.T) {
	h := newHandNode(t, 3, nodetest.Log())
	g := &Group{h.r}
	done, cancel := context.WithCancel(t.Context())
	cancel()
	_, err := g.AwaitLeader(done, 0)
	var leaderless *raft.NotLeaderError
	require.ErrorAs(t, err, &leaderless)
	require.ErrorIs(t, err, context.Canceled)

	h.Self.SetState(process.StateUndecided)
	_, err = g.AwaitLeader(done, 0)
	require.ErrorIs(t, err, config.ErrNotAdmitted)
	require.ErrorIs(t, err, context.Canceled)

	cause := errors.New("the flush has failed")
	h.r.roles.fail(cause)
	_, err = g.AwaitLeader(t.Context(), 0)
	require.ErrorIs(t, err, cause)
}

func TestAwaitLeaderEndsWithTheNode(t *testing.T) {
	h := newHandNode(t, 3, nodetest.Log())
	require.NoError(t, h.Close())
	_, err := (&Group{h.r}).AwaitLeader(t.Context(), 0)
	require.ErrorIs(t, err, config.ErrClosed)
}
