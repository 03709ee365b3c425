package replica

import (
	"context"
	"errors"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/base/disk"
	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/internal/node/nodetest"
	"github.com/ledgerkv/ledgerkv/internal/node/request"
	"github.com/ledgerkv/ledgerkv/node/model"
	"github.com/ledgerkv/ledgerkv/raft"
)

// append submits an entry by a level.
func (h *handNode) append(body string, ack model.Ack) *request.Pending {
	h.t.Helper()
	p, err := startAppend(&Group{h.r}, AppendOptions{Ack: ack}, []byte(body))
	require.NoError(h.t, err)
	return p
}

// ackedBy is a voter's answer that it has the whole log.
func (h *handNode) ackedBy(id raft.NodeID) {
	h.say(raft.Message{Type: raft.MsgAppendResp, From: id, Term: h.r.roles.load().Term, Last: h.r.Ledger.Last()})
	h.settle()
}

// undecided demands that nothing is known of a proposal.
func (h *handNode) undecided(p *request.Pending) {
	h.t.Helper()
	out, known, err := p.Poll()
	require.False(h.t, known, "%+v %v", out, err)
}

// reached returns the level that a proposal reached.
func (h *handNode) reached(p *request.Pending) model.Ack {
	h.t.Helper()
	out, known, err := p.Poll()
	require.NoError(h.t, err)
	require.True(h.t, known)
	return out.Ack
}

// waitingForN3 returns a leader with an AckAll proposal whose entry n3 lacks.
func waitingForN3(t *testing.T) (*handNode, *request.Pending) {
	h := newHandNode(t, 3, nodetest.Log())
	h.lead()
	p := h.append("a", model.AckAll)
	h.settle()
	h.ackedBy("n2")
	h.undecided(p)
	return h, p
}

func TestTheLeadersDiskIsEnoughForWhoAsksForNoMore(t *testing.T) {
	h := newHandNode(t, 3, nodetest.Log())
	h.lead()
	quorum, leader := h.append("a", model.AckQuorum), h.append("b", model.AckLeader)
	h.raftLoops[0].loop.Turn()
	h.undecided(leader) // it is in memory
	h.settle()
	out, known, err := leader.Poll()
	require.True(t, known && err == nil)
	record, err := h.r.Ledger.Record(3)
	require.NoError(t, err)
	require.Equal(t, model.Proposed{Index: 3, Term: 1, Position: record.Position, Length: uint32(len(record.Raw)),
		Ack: model.AckLeader}, out)
	h.undecided(quorum)
	_, err = (&Group{h.r}).Record(3)
	require.ErrorIs(t, err, config.ErrNotCommitted)
	h.ackedBy("n2")
	require.Equal(t, model.AckQuorum, h.reached(quorum))
	_, err = (&Group{h.r}).Record(3)
	require.NoError(t, err)
}

// A leader that is deposed before its disk has an entry says what becomes of it, as without the
// option.
func TestADeposedLeaderAnswersByQuorum(t *testing.T) {
	for _, kept := range []bool{true, false} {
		h := newHandNode(t, 3, nodetest.Log())
		h.lead()
		p := h.append("a", model.AckLeader)
		h.raftLoops[0].loop.Turn()
		prev := raft.Index(1)
		if kept {
			prev = 2
		}
		m, records := h.appended(2, prev, 0, raft.KindEmpty)
		h.say(m, records...)
		h.settle()
		h.undecided(p)
		h.say(raft.Message{Type: raft.MsgHeartbeat, From: "n3", Term: 2, Commit: m.Last.Index})
		h.settle()
		if kept {
			require.Equal(t, model.AckQuorum, h.reached(p))
			continue
		}
		_, known, err := p.Poll()
		require.True(t, known)
		require.ErrorIs(t, err, config.ErrNotLeader)
	}
}

func TestAllVotersHaveTheEntry(t *testing.T) {
	h := newHandNode(t, 3, nodetest.Log())
	h.lead()
	h.ackedBy("n3")
	p := h.append("a", model.AckAll)
	h.settle()
	h.ackedBy("n2")
	h.undecided(p)
	require.EqualValues(t, 2, h.r.progress.commit.Load())
	h.ackedBy("n3")
	require.Equal(t, model.AckAll, h.reached(p))
}

// An AckAll proposal completes in time with AckQuorum if a voter lags. Later ones do not wait for
// that voter until it has caught up.
func TestAQuorumHasToDoWhileAVoterLags(t *testing.T) {
	h, first := waitingForN3(t)
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	given := h.append("b", model.AckAll)
	h.settle()
	_, err := given.Wait(ctx)
	require.ErrorIs(t, err, config.ErrUncertain)
	h.ackedBy("n2")
	out, err := given.Wait(ctx)
	require.NoError(t, err)
	require.Equal(t, model.AckQuorum, out.Ack, "a quorum had it when the context was done")

	for waited := h.clock.Now; h.clock.Now < waited+h.Opts.ElectionTimeout; {
		h.undecided(first)
		h.tick()
		h.ackedBy("n2") // it still leads
	}
	h.tick()
	require.Equal(t, model.AckQuorum, h.reached(first))
	second := h.append("c", model.AckAll)
	h.settle()
	h.undecided(second)
	h.ackedBy("n2")
	require.Equal(t, model.AckQuorum, h.reached(second))

	h.ackedBy("n3")
	third := h.append("d", model.AckAll)
	h.settle()
	h.ackedBy("n2")
	h.undecided(third)
	h.ackedBy("n3")
	require.Equal(t, model.AckAll, h.reached(third))
}

// A voter that is removed is not waited for any more.
func TestAllAreThoseOfTheConfigurationInForce(t *testing.T) {
	h, p := waitingForN3(t)
	change, err := (&Group{h.r}).SubmitChange(
		[]raft.MemberChange{{Kind: raft.RemoveMember, ID: "n3", Force: true}}, nil)
	require.NoError(t, err)
	h.settle()
	require.Equal(t, model.AckAll, h.reached(p))
	h.ackedBy("n2")
	_, known, err := change.Poll()
	require.True(t, known && err == nil)
}

func TestWhoWaitsForAllIsTold(t *testing.T) {
	for name, end := range map[string]func(h *handNode){
		"when another leads": func(h *handNode) {
			m, records := h.appended(2, 2, 2, raft.KindEmpty)
			h.say(m, records...)
			h.settle()
		},
		"when the replica stops":  func(h *handNode) { h.r.fail(errors.New("the flush has failed")) },
		"when the node is closed": func(h *handNode) { require.NoError(h.t, h.Close()) },
	} {
		t.Run(name, func(t *testing.T) {
			h, p := waitingForN3(t)
			end(h)
			require.Equal(t, model.AckQuorum, h.reached(p))
		})
	}
}

// The outcome is unknown for an AckLeader proposal that is waiting when the replica stops.
func TestWhoWaitsForTheLeaderIsToldWhenItStops(t *testing.T) {
	for name, end := range map[string]func(h *handNode){
		"by itself": func(h *handNode) {
			h.r.fail(errors.New("the flush has failed"))
			h.raftLoops[0].loop.Turn()
		},
		"closed": func(h *handNode) { require.NoError(h.t, h.Close()) },
	} {
		t.Run(name, func(t *testing.T) {
			h := newHandNode(t, 3, nodetest.Log())
			h.lead()
			p := h.append("a", model.AckLeader)
			h.raftLoops[0].loop.Turn()
			end(h)
			_, known, err := p.Poll()
			require.True(t, known)
			require.ErrorIs(t, err, config.ErrUncertain)
		})
	}
}

func TestAMachineNeedsAQuorum(t *testing.T) {
	h := newHandNode(t, 1, handStore())
	h.lead()
	g := &Group{h.r}
	for _, ack := range []model.Ack{model.AckLeader, model.AckAll} {
		_, err := g.Append(t.Context(), AppendOptions{Ack: ack}, []byte("a"))
		require.ErrorIs(t, err, ErrLogOnly)
		require.ErrorContains(t, err, ack.String())
	}
	_, err := g.Append(t.Context(), AppendOptions{Ack: 3}, []byte("a"))
	require.ErrorContains(t, err, "found 3")
	_, err = startBatch(g, AppendOptions{}, [][]byte{[]byte("a"), []byte("b")})
	require.ErrorIs(t, err, ErrLogOnly)
}

func TestABatchSaysWhereEachEntryIs(t *testing.T) {
	h := newHandNode(t, 3, nodetest.Log())
	h.lead()
	bodies := [][]byte{[]byte("a"), make([]byte, 15000), make([]byte, 15000), make([]byte, 15000),
		make([]byte, 15000), make([]byte, 15000), {}}
	before := h.append("before", model.AckQuorum)
	p, err := startBatch(&Group{h.r}, AppendOptions{Ack: model.AckLeader}, bodies)
	require.NoError(t, err)
	after := h.append("after", model.AckLeader)
	h.settle()
	require.Equal(t, model.AckLeader, h.reached(after))
	all, known, err := pollBatch(p)
	require.True(t, known && err == nil)
	require.Len(t, all, len(bodies))
	h.ackedBy("n2")
	require.Equal(t, model.AckQuorum, h.reached(before))
	for i, at := range all {
		record, err := (&Group{h.r}).Record(raft.Index(3 + i))
		require.NoError(t, err)
		require.Equal(t, model.Proposed{Index: record.ID.Index, Term: 1, Position: record.Position,
			Length: uint32(len(record.Raw)), Ack: model.AckLeader}, at)
		require.Equal(t, string(bodies[i]), string(record.Body))
	}
	require.GreaterOrEqual(t, all[5].Position, raft.Position(h.r.opts.SegmentSize),
		"the batch goes on in the next segment")
}

// A batch whose first entries are committed, and whose others are replaced, has an uncertain
// outcome; one that was replaced as a whole has not.
func TestABatchThatWasReplaced(t *testing.T) {
	for kept, want := range []error{config.ErrNotLeader, config.ErrUncertain, config.ErrUncertain} {
		h := newHandNode(t, 3, nodetest.Log())
		h.lead()
		p, err := startBatch(&Group{h.r}, AppendOptions{}, [][]byte{[]byte("a"), []byte("b"), []byte("c")})
		require.NoError(t, err)
		h.settle()
		m, records := h.appended(2, raft.Index(1+kept), raft.Index(2+kept), raft.KindEmpty)
		h.say(m, records...)
		h.settle()
		_, known, err := pollBatch(p)
		require.True(t, known)
		require.ErrorIs(t, err, want)
	}
}

func TestBatchesThatAreRefused(t *testing.T) {
	const maxBatchBytes = 16 << 20
	h := &handNode{t: t, disk: disk.New(1), clock: &nodetest.Clock{}}
	g := nodetest.Log()
	g.SegmentSize = 1 << 26
	h.open(1, g, false)
	_, err := startBatch(&Group{h.r}, AppendOptions{}, [][]byte{[]byte("a")})
	require.ErrorIs(t, err, config.ErrNotLeader)
	h.lead()
	_, err = startBatch(&Group{h.r}, AppendOptions{}, nil)
	require.ErrorContains(t, err, "found none")
	_, err = startBatch(&Group{h.r}, AppendOptions{}, [][]byte{nil, make([]byte, maxEntryBytes)})
	require.ErrorIs(t, err, config.ErrTooLarge)
	half := make([]byte, maxBatchBytes/2)
	_, err = startBatch(&Group{h.r}, AppendOptions{}, [][]byte{half, half})
	require.ErrorIs(t, err, config.ErrTooLarge)
	p, err := startBatch(&Group{h.r}, AppendOptions{}, [][]byte{half, half[:maxBatchBytes/2-2*raft.RecordHeaderSize]})
	require.NoError(t, err)
	h.settle()
	all, _, err := pollBatch(p)
	require.NoError(t, err)
	require.Len(t, all, 2)
}
