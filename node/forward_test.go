package node

import (
	"errors"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/node/transport"
	"github.com/ledgerkv/ledgerkv/raft"
)

// callWire is a transport that keeps the frames of calls, or fails to send them.
type callWire struct {
	silentTransport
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
	h := newHandNode(t, 3, handLog())
	w := &callWire{}
	h.transport = w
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
	receiver{h.Node}.Receive("n3", transport.Bulk, transport.KindCall, asked.append(nil), []byte(body))
	h.settle()
}

func TestAWriteReturnsWhereItWasMadeOnceItIsAppliedThere(t *testing.T) {
	h, w, g := follows(t)
	p, err := StartAppend(g, AppendOptions{Forward: true}, []byte("x"))
	require.NoError(t, err)
	h.settle()
	require.Len(t, w.sent, 1)
	require.Equal(t, [][]byte{[]byte("x")}, w.sent[0].Body)

	w.answer(t, h, func(a *callHead) { a.kind, a.boot = callBusy, a.boot+1 }, "") // to an earlier process with this id
	done := Proposed{Index: 2, Term: 1, Position: 9, Length: 8}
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
		"no connection":        {sendErr: transport.ErrNotConnected, want: &NotLeaderError{}},
		"broken while sending": {sendErr: errors.New("broken"), want: ErrUncertain},
		"broken after sending": {want: ErrUncertain, then: func(_ *testing.T, h *handNode, _ *callWire) {
			receiver{h.Node}.Disconnected("n3", transport.Bulk, true, errors.New("broken"))
		}},
		"the replica stops":      {want: ErrUncertain, then: func(_ *testing.T, h *handNode, _ *callWire) { h.r.fail(errDiverged) }},
		"another leads":          {want: &NotLeaderError{Leader: "n2"}, then: answered(callNotLeader, "n2")},
		"the leader is busy":     {want: ErrBusy, then: answered(callBusy, "")},
		"its disk is full":       {want: ErrDiskFull, then: answered(callNoSpace, "the disk is full")},
		"it does not know":       {want: ErrUncertain, then: answered(callUncertain, "deposed")},
		"an answer of the later": {want: ErrUncertain, then: answered(77, "")},
	} {
		t.Run(name, func(t *testing.T) {
			h, w, g := follows(t)
			w.err = c.sendErr
			p, err := StartAppend(g, AppendOptions{Forward: true}, []byte("x"))
			require.NoError(t, err)
			h.settle()
			if c.then != nil {
				c.then(t, h, w)
			}
			_, known, err := p.Poll()
			require.True(t, known)
			if elsewhere := (*NotLeaderError)(nil); errors.As(c.want, &elsewhere) {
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
	early, err := StartAppend(g, AppendOptions{Forward: true}, []byte("early"))
	require.NoError(t, err)
	require.True(t, early.GiveUp(), "nothing was done")
	late, err := StartAppend(g, AppendOptions{Forward: true}, []byte("late"))
	require.NoError(t, err)
	h.settle()
	require.Len(t, w.sent, 1)
	require.Equal(t, [][]byte{[]byte("late")}, w.sent[0].Body)
	require.False(t, late.GiveUp())
	w.answer(t, h, func(a *callHead) { a.kind = callBusy }, "") // no caller waits for it
}

func TestALeaderWithoutALinkIsNotCalled(t *testing.T) {
	h, w, g := follows(t)
	h.knownNodes.linkLost("n3")
	_, err := g.Append(t.Context(), AppendOptions{Forward: true, Async: true}, []byte("x"))
	require.Equal(t, &NotLeaderError{Leader: "n3"}, err)
	h.settle()
	require.Empty(t, w.sent)
}

func TestCallsAreBounded(t *testing.T) {
	_, _, g := follows(t)
	g.r.calls.limit = 2*pendingCost + 2
	for range 2 {
		_, err := StartAppend(g, AppendOptions{Forward: true}, []byte("x"))
		require.NoError(t, err)
	}
	_, err := StartAppend(g, AppendOptions{Forward: true}, []byte("x"))
	require.Equal(t, ErrBusy, err)
}

// A leader answers when an entry is applied. A replica that does not lead names the leader.
func TestALeaderAnswersCalls(t *testing.T) {
	h := newHandNode(t, 3, handLog())
	w := &callWire{}
	h.transport = w
	ask := func(number uint64) {
		head := callHead{kind: callPropose, group: 1, fingerprint: h.r.fingerprint, boot: 5, number: number}
		receiver{h.Node}.Receive("n2", transport.Bulk, transport.KindCall, head.append(nil), []byte("x"))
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
	require.Equal(t, h.r.ledger.Last(), raft.EntryID{Index: a.done.Index, Term: a.done.Term})

	h.r.proposals.limit = 1
	h.submit("first in the queue")
	head := callHead{kind: callPropose, group: 1, fingerprint: h.r.fingerprint, number: 3}
	receiver{h.Node}.Receive("n2", transport.Bulk, transport.KindCall, head.append(nil), []byte("x"))
	h.settle()
	a, _ = last()
	require.EqualValues(t, callBusy, a.kind)
}

func TestARefusedFormatIsToldWhole(t *testing.T) {
	want := &FormatRefusedError{Asked: 3, InForce: 1, Laggards: []Laggard{{ID: "n2", Knows: 2}, {ID: "n3"}}}
	kind, text := encodeOutcome(want)
	_, err := (&callHead{kind: kind}).decodeOutcome([]byte(text))
	require.Equal(t, want, err)
	_, err = (&callHead{kind: kind}).decodeOutcome([]byte("short"))
	require.ErrorIs(t, err, ErrUncertain)
}

// A leader reports an unknown outcome as uncertain, whatever error it wraps.
func TestALeadersDoubtIsToldAsSuch(t *testing.T) {
	for _, reason := range []error{&NotLeaderError{Leader: "n2"}, ErrBusy, ErrClosed, ErrDiskFull} {
		kind, text := encodeOutcome(uncertain(reason))
		_, err := (&callHead{kind: kind}).decodeOutcome([]byte(text))
		require.ErrorIs(t, err, ErrUncertain)
	}
}

// A batch goes to the leader as one call, and comes back with the place of each entry.
func TestABatchIsHandedOn(t *testing.T) {
	h, w, g := follows(t)
	bodies := [][]byte{[]byte("x"), {}, []byte("yz")}
	_, err := startBatch(g, AppendOptions{}, bodies)
	require.ErrorIs(t, err, ErrNotLeader)
	require.Empty(t, w.sent)

	p, err := startBatch(g, AppendOptions{Ack: AckLeader, Forward: true}, bodies)
	require.NoError(t, err)
	h.settle()
	require.Len(t, w.sent, 1)
	served, err := decodeBodies(w.sent[0].Body[0])
	require.NoError(t, err)
	require.Equal(t, bodies, served)
	_, err = decodeBodies(w.sent[0].Body[0][:len(w.sent[0].Body[0])-1])
	require.Error(t, err)

	places := (&batch{places: []place{{100, 72}, {172, 64}, {300, 72}}}).appendPlaces(nil)
	last := Proposed{Index: 9, Term: 1, Position: 300, Length: 72}
	w.answer(t, h, func(a *callHead) {
		require.Equal(t, AckLeader, a.ack)
		a.kind, a.done = callDone, last
	}, string(places))
	all, known, err := pollBatch(p)
	require.True(t, known && err == nil, "it does not wait until the entries are committed")
	require.Equal(t, []Proposed{
		{Index: 7, Term: 1, Position: 100, Length: 72, Ack: AckLeader},
		{Index: 8, Term: 1, Position: 172, Length: 64, Ack: AckLeader},
		{Index: 9, Term: 1, Position: 300, Length: 72, Ack: AckLeader}}, all)

	p, err = startBatch(g, AppendOptions{Forward: true}, bodies)
	require.NoError(t, err)
	h.settle()
	w.answer(t, h, func(a *callHead) { a.kind, a.done = callDone, last }, "too little")
	_, known, err = pollBatch(p)
	require.True(t, known)
	require.ErrorIs(t, err, ErrUncertain)
}
