package replica

import (
	"errors"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/internal/node/nodetest"
	"github.com/ledgerkv/ledgerkv/internal/node/request"
	"github.com/ledgerkv/ledgerkv/node/model"
	"github.com/ledgerkv/ledgerkv/node/transport"
	"github.com/ledgerkv/ledgerkv/raft"
)

// callWire is a transport that keeps the frames of calls, or fails to send them.
type callWire struct {
	nodetest.Transport
	sent []transport.Frame
	err  error
}

func (w *callWire) Send(_ raft.NodeID, _ transport.Class, frames []transport.Frame) error {
	for _, f := range frames {
		if f.Kind == transport.KindCall && w.err != nil {
			return w.err
		}
		if f.Kind == transport.KindCall {
			w.sent = append(w.sent, f)
		}
	}
	return nil
}

func (w *callWire) Disconnect(raft.NodeID, transport.Class, error) {}

// follows makes a node of a log group that follows n3.
func follows(t *testing.T) (*handNode, *callWire, *Group) {
	h := newHandNode(t, 3, nodetest.Log())
	w := &callWire{}
	h.Links.Transport = w
	m, records := h.appended(1, 0, 0, raft.KindEmpty, raft.KindData)
	h.say(m, records...)
	h.settle()
	h.link("n3")
	return h, w, &Group{h.r}
}

// answer has the leader answer the last call.
func (w *callWire) answer(t *testing.T, h *handNode, change func(*callHead), body string) {
	asked, err := decodeCallHead(w.sent[len(w.sent)-1].Head)
	require.NoError(t, err)
	change(&asked)
	h.receiver.Receive("n3", transport.Bulk, transport.KindCall, asked.append(nil), []byte(body))
	h.settle()
}

func TestAWriteReturnsWhereItWasMadeOnceItIsAppliedThere(t *testing.T) {
	h, w, g := follows(t)
	p, err := startAppend(g, AppendOptions{Forward: true}, []byte("x"))
	require.NoError(t, err)
	h.settle()
	require.Len(t, w.sent, 1)
	require.Equal(t, [][]byte{[]byte("x")}, w.sent[0].Body)

	w.answer(t, h, func(a *callHead) { a.kind, a.boot = callBusy, a.boot+1 }, "") // to an earlier process with this id
	done := model.Proposed{Index: 2, Term: 1, Position: 9, Length: 8}
	w.answer(t, h, func(a *callHead) { a.kind, a.done = callDone, done }, "")
	_, known, _ := p.Poll()
	require.False(t, known, "entry 2 is not applied here yet")
	h.say(raft.Message{Type: raft.MsgHeartbeat, From: "n3", Term: 1, Commit: 2})
	h.settle()
	out, known, err := p.Poll()
	require.True(t, known && err == nil)
	require.Equal(t, done, out)
}

// A call that was refused or never sent had no effect. One that was sent and not answered is uncertain.
func TestWhatBecameOfAHandedOnWrite(t *testing.T) {
	answered := func(kind uint8, body string) func(*testing.T, *handNode, *callWire) {
		return func(t *testing.T, h *handNode, w *callWire) {
			w.answer(t, h, func(a *callHead) { a.kind = kind }, body)
		}
	}
	for name, c := range map[string]struct {
		sendErr error
		then    func(*testing.T, *handNode, *callWire)
		want    error
	}{
		"no connection":        {sendErr: transport.ErrNotConnected, want: &raft.NotLeaderError{}},
		"broken while sending": {sendErr: errors.New("broken"), want: config.ErrUncertain},
		"broken after sending": {want: config.ErrUncertain, then: func(_ *testing.T, h *handNode, _ *callWire) {
			h.receiver.Disconnected("n3", transport.Bulk, true, errors.New("broken"))
		}},
		"the replica stops": {want: config.ErrUncertain, then: func(_ *testing.T, h *handNode, _ *callWire) {
			h.r.fail(errDiverged)
		}},
		"another leads":          {want: &raft.NotLeaderError{Leader: "n2"}, then: answered(callNotLeader, "n2")},
		"the leader is busy":     {want: config.ErrBusy, then: answered(callBusy, "")},
		"its disk is full":       {want: config.ErrDiskFull, then: answered(callNoSpace, "the disk is full")},
		"it does not know":       {want: config.ErrUncertain, then: answered(callUncertain, "deposed")},
		"an answer of the later": {want: config.ErrUncertain, then: answered(77, "")},
	} {
		t.Run(name, func(t *testing.T) {
			h, w, g := follows(t)
			w.err = c.sendErr
			p, err := startAppend(g, AppendOptions{Forward: true}, []byte("x"))
			require.NoError(t, err)
			h.settle()
			if c.then != nil {
				c.then(t, h, w)
			}
			_, known, err := p.Poll()
			require.True(t, known)
			if elsewhere := (*raft.NotLeaderError)(nil); errors.As(c.want, &elsewhere) {
				require.Equal(t, c.want, err)
			} else {
				require.ErrorIs(t, err, c.want)
			}
			require.Zero(t, h.r.calls.bytes)
		})
	}
}

func TestAWriteThatIsGivenUpBeforeItLeavesIsNotSent(t *testing.T) {
	h, w, g := follows(t)
	early, err := startAppend(g, AppendOptions{Forward: true}, []byte("early"))
	require.NoError(t, err)
	require.True(t, early.GiveUp(), "nothing was done")
	late, err := startAppend(g, AppendOptions{Forward: true}, []byte("late"))
	require.NoError(t, err)
	h.settle()
	require.Len(t, w.sent, 1)
	require.Equal(t, [][]byte{[]byte("late")}, w.sent[0].Body)
	require.False(t, late.GiveUp())
	w.answer(t, h, func(a *callHead) { a.kind = callBusy }, "") // no caller waits for it
}

func TestALeaderWithoutALinkIsNotCalled(t *testing.T) {
	h, w, g := follows(t)
	h.Roster.LinkLost("n3")
	_, err := g.Append(t.Context(), AppendOptions{Forward: true, Async: true}, []byte("x"))
	require.Equal(t, &raft.NotLeaderError{Leader: "n3"}, err)
	h.settle()
	require.Empty(t, w.sent)
}

func TestCallsAreBounded(t *testing.T) {
	_, _, g := follows(t)
	g.r.calls.limit = 2 * (&request.Pending{Body: []byte("x")}).Cost()
	for range 2 {
		_, err := startAppend(g, AppendOptions{Forward: true}, []byte("x"))
		require.NoError(t, err)
	}
	_, err := startAppend(g, AppendOptions{Forward: true}, []byte("x"))
	require.Equal(t, config.ErrBusy, err)
}

// A leader answers when an entry is applied. A replica that does not lead names the leader.
func TestALeaderAnswersCalls(t *testing.T) {
	h := newHandNode(t, 3, nodetest.Log())
	w := &callWire{}
	h.Links.Transport = w
	ask := func(number uint64) {
		head := callHead{kind: callPropose, group: 1, fingerprint: h.r.fingerprint, boot: 5, number: number}
		h.receiver.Receive("n2", transport.Bulk, transport.KindCall, head.append(nil), []byte("x"))
		h.settle()
	}
	last := func() (callHead, string) {
		t.Helper()
		require.NotEmpty(t, w.sent)
		f := w.sent[len(w.sent)-1]
		a, err := decodeCallHead(f.Head)
		require.NoError(t, err)
		return a, string(f.Body[0])
	}
	ask(1)
	a, leader := last()
	require.Equal(t, callHead{kind: callNotLeader, group: 1, boot: 5, number: 1}, a)
	require.Empty(t, leader)

	h.lead()
	ask(2)
	require.Len(t, w.sent, 1, "it is not committed yet")
	h.acked()
	h.settle()
	a, _ = last()
	require.Equal(t, uint64(2), a.number)
	require.EqualValues(t, callDone, a.kind)
	require.Equal(t, h.r.Ledger.Last(), raft.EntryID{Index: a.done.Index, Term: a.done.Term})

	h.r.proposals.Limit = 1
	h.submit("first in the queue")
	head := callHead{kind: callPropose, group: 1, fingerprint: h.r.fingerprint, number: 3}
	h.receiver.Receive("n2", transport.Bulk, transport.KindCall, head.append(nil), []byte("x"))
	h.settle()
	a, _ = last()
	require.EqualValues(t, callBusy, a.kind)
}

func TestARefusedFormatIsToldWhole(t *testing.T) {
	want := &model.FormatRefusedError{Asked: 3, InForce: 1, Laggards: []model.Laggard{{ID: "n2", Knows: 2}, {ID: "n3"}}}
	kind, text := encodeOutcome(want)
	_, err := (&callHead{kind: kind}).decodeOutcome([]byte(text))
	require.Equal(t, want, err)
	_, err = (&callHead{kind: kind}).decodeOutcome([]byte("short"))
	require.ErrorIs(t, err, config.ErrUncertain)
}

// A leader reports an unknown outcome as uncertain, whatever error it wraps.
func TestALeadersDoubtIsToldAsSuch(t *testing.T) {
	reasons := []error{&raft.NotLeaderError{Leader: "n2"}, config.ErrBusy, config.ErrClosed, config.ErrDiskFull}
	for _, reason := range reasons {
		kind, text := encodeOutcome(config.Uncertain(reason))
		_, err := (&callHead{kind: kind}).decodeOutcome([]byte(text))
		require.ErrorIs(t, err, config.ErrUncertain)
	}
}

// A batch goes to the leader as one call, and comes back with the place of each entry.
func TestABatchIsHandedOn(t *testing.T) {
	h, w, g := follows(t)
	bodies := [][]byte{[]byte("x"), {}, []byte("yz")}
	_, err := startBatch(g, AppendOptions{}, bodies)
	require.ErrorIs(t, err, config.ErrNotLeader)
	require.Empty(t, w.sent)

	p, err := startBatch(g, AppendOptions{Ack: model.AckLeader, Forward: true}, bodies)
	require.NoError(t, err)
	h.settle()
	require.Len(t, w.sent, 1)
	served, err := request.DecodeBodies(w.sent[0].Body[0])
	require.NoError(t, err)
	require.Equal(t, bodies, served)
	_, err = request.DecodeBodies(w.sent[0].Body[0][:len(w.sent[0].Body[0])-1])
	require.Error(t, err)

	placed := &request.Pending{Batch: &request.Batch{}}
	placed.NotePlace(request.Place{Position: 100, Length: 72})
	placed.NotePlace(request.Place{Position: 172, Length: 64})
	placed.NotePlace(request.Place{Position: 300, Length: 72})
	places := placed.Batch.AppendPlaces(nil)
	last := model.Proposed{Index: 9, Term: 1, Position: 300, Length: 72}
	w.answer(t, h, func(a *callHead) {
		require.Equal(t, model.AckLeader, a.ack)
		a.kind, a.done = callDone, last
	}, string(places))
	all, known, err := pollBatch(p)
	require.True(t, known && err == nil, "it does not wait until the entries are committed")
	require.Equal(t, []model.Proposed{
		{Index: 7, Term: 1, Position: 100, Length: 72, Ack: model.AckLeader},
		{Index: 8, Term: 1, Position: 172, Length: 64, Ack: model.AckLeader},
		{Index: 9, Term: 1, Position: 300, Length: 72, Ack: model.AckLeader}}, all)

	p, err = startBatch(g, AppendOptions{Forward: true}, bodies)
	require.NoError(t, err)
	h.settle()
	w.answer(t, h, func(a *callHead) { a.kind, a.done = callDone, last }, "too little")
	_, known, err = pollBatch(p)
	require.True(t, known)
	require.ErrorIs(t, err, config.ErrUncertain)
}
