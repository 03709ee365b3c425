package transfer

import (
	"bytes"
	"errors"
	"fmt"
	"sort"
	"time"

	"github.com/ledgerkv/ledgerkv/raft"
	"github.com/ledgerkv/ledgerkv/snapshot"
)

// FetchesOptions are the settings for receiving snapshots. Zero values mean the defaults.
type FetchesOptions struct {
	// Window is how many chunks of a snapshot may be requested but not yet received. Values above
	// 64 are treated as 64. Default 8.
	Window int
	// MaxTransfers limits how many snapshots are received concurrently. An offer that would exceed
	// the limit fails with ErrBusy at the sender. Default 8.
	MaxTransfers int
	// RetryAfter is how long to wait for the sender's response before repeating a request. Default
	// 2 s.
	RetryAfter time.Duration
	// QuietTimeout is how long a sender may be silent before the transfer is abandoned. The chunks
	// received so far are kept. Default 20 s.
	QuietTimeout time.Duration
	// Links, if not nil, reports whether a frame from a peer is arriving but not yet complete. The
	// peer's transfers then do not time out, however long a chunk takes.
	Links interface{ Arriving(peer raft.NodeID) bool }
}

func (o FetchesOptions) withDefaults() FetchesOptions {
	orInt(&o.Window, 8)
	orInt(&o.MaxTransfers, 8)
	orDuration(&o.RetryAfter, 2*time.Second)
	orDuration(&o.QuietTimeout, 20*time.Second)
	o.Window = min(o.Window, maxWindow)
	return o
}

// Target tells [Fetches] where to store the snapshots that it receives for a group.
type Target struct {
	Identity snapshot.Identity
	// Store is the group's snapshot store. It is nil for a log group, which has no state machine. A
	// log group receives no snapshot data, and is only told where its log must begin (see
	// [snapshot.BaseOnly]).
	Store *snapshot.Store
}

// Arrival is a received snapshot that is complete and durable in the group's snapshot store. A log
// group has no snapshots, so its Arrival carries only the point at which the group's log must begin
// (see [snapshot.BaseOnly]). The caller reports the Arrival to the group's [raft.Core] in a
// [raft.MsgSnapshot] message.
type Arrival struct {
	Group raft.GroupID
	From  raft.NodeID
	Term  raft.Term
	Meta  snapshot.Meta
	// LogBase, if not nil, means that the log must begin before the snapshot's last entry (see
	// [Offer.LogBase]). In that case, use LogBase instead of Meta.Base in the MsgSnapshot.
	LogBase *raft.Base
}

// Failure is a transfer that failed on the receiving side. The received chunks are kept, unless Err
// is a *CorruptionError, ErrSuperseded, or an error from flushing them to disk.
type Failure struct {
	Group raft.GroupID
	From  raft.NodeID
	Meta  snapshot.Meta
	Err   error
}

// FetchesOutput is the result of [Fetches.Turn]: the frames to send, and the outcomes of finished
// transfers. The caller owns all of its slices.
type FetchesOutput struct {
	// Frames must be sent in this order.
	Frames  []Frame
	Arrived []Arrival
	Failed  []Failure
	// Wake is the time at which to call Turn again, even if no frame has arrived by then. Wake is 0
	// if no such call is needed.
	Wake raft.Monotonic
}

// Fetches is the receiving side of snapshot transfers, for all groups of a node. It is not safe for
// concurrent use.
type Fetches struct {
	opts   FetchesOptions
	lookup func(raft.GroupID) (Target, bool)
	active []*fetch // sorted by group, one each
	out    FetchesOutput
}

// fetch is a snapshot that is being received.
type fetch struct {
	from     raft.NodeID
	transfer uint64
	term     raft.Term
	meta     snapshot.Meta
	logBase  *raft.Base
	recv     *snapshot.Receiver
	// until is the chunk before which the sender was told to stop.
	until uint32
	// rewound is one more than the chunk to which the sender was last rewound. Of many chunks that
	// arrive after a gap, only the first then causes a rewind.
	rewound uint32
	// heard is when the last frame arrived from the sender, and asked when the last request was sent.
	heard, asked raft.Monotonic
}

// NewFetches returns a [Fetches], which receives snapshots for all groups of a node. The lookup
// function must return where to store a group's snapshots, or false if the node does not host the
// group. The function runs on the goroutine that calls Handle.
func NewFetches(opts FetchesOptions, lookup func(raft.GroupID) (Target, bool)) *Fetches {
	return &Fetches{opts: opts.withDefaults(), lookup: lookup}
}

// search returns the index in active of a group's fetch, and that fetch.
func (f *Fetches) search(g raft.GroupID) (int, *fetch) {
	i := sort.Search(len(f.active), func(i int) bool { return f.active[i].meta.Identity.Group >= g })
	if i < len(f.active) && f.active[i].meta.Identity.Group == g {
		return i, f.active[i]
	}
	return i, nil
}

func (f *Fetches) send(to raft.NodeID, m message) {
	f.out.Frames = append(f.out.Frames, Frame{To: to, Head: appendFrame(nil, m)})
}

// Handle processes a frame from a peer that is sending a snapshot. The frame's type must be
// "offer", "chunk", "sent" or "abort"; see [ForOffers] for how to route frames. The arguments head
// and body are the Head and Body of the peer's [Frame]. Handle does not retain body. Handle ignores
// a frame that belongs to an unknown transfer, unless the frame is an offer. Handle returns
// ErrFrame for a frame that is malformed or of another type. The next call of Turn returns any
// reply frames and the outcomes of finished transfers. Handle blocks on the disk.
func (f *Fetches) Handle(now raft.Monotonic, from raft.NodeID, head, body []byte) error {
	m, err := decodeFrame(head)
	if err != nil {
		return err
	}
	switch {
	case m.kind == frameFetch || m.kind == frameDone || m.kind == frameAsk:
		return fmt.Errorf("%w: expected an offer, chunk, sent or abort, found type %d", snapshot.ErrFrame, m.kind)
	case m.kind != frameChunk && len(body) > 0:
		return fmt.Errorf("%w: a frame of type %d has no body, found %d bytes", snapshot.ErrFrame, m.kind, len(body))
	case m.kind == frameOffer:
		f.offered(now, from, m)
		return nil
	}
	i, t := f.search(m.group)
	if t == nil || t.from != from || t.transfer != m.transfer {
		return nil
	}
	t.heard = now
	switch m.kind {
	case frameChunk:
		f.chunk(now, i, t, snapshot.Chunk{Number: m.number, CRC: m.crc, Data: body})
	case frameSent:
		if m.number != t.recv.Have() { // Chunks were lost, or a rewind was.
			f.rewind(now, t)
		}
	case frameAbort:
		f.stop(i, fmt.Errorf("%w: %s", ErrPeerFailed, m.reason))
	}
	return nil
}

// offered accepts or declines an offer.
func (f *Fetches) offered(now raft.Monotonic, from raft.NodeID, m message) {
	answer := func(result outcome, reason string) {
		f.send(from, message{kind: frameDone, group: m.group, transfer: m.transfer, result: result, reason: reason})
	}
	target, known := f.lookup(m.group)
	switch {
	case !known:
		answer(outcomeRefused, "this node does not host the group")
		return
	case target.Identity != m.meta.Identity:
		answer(outcomeRefused, fmt.Sprintf("expected group %v, found %v", target.Identity, m.meta.Identity))
		return
	case m.meta.HasImage() != (target.Store != nil):
		answer(outcomeRefused, "expected a snapshot if the group has a state machine, and otherwise only a base")
		return
	}
	i, t := f.search(m.group)
	if t != nil && m.term < t.term {
		answer(outcomeRefused, fmt.Sprintf("term %d is over, a transfer of term %d is in progress", m.term, t.term))
		return
	}
	if t != nil && sameBytes(t.meta, m.meta) && t.from == from && t.transfer == m.transfer && !t.recv.Checking() {
		// The sender has heard nothing for a while. On a slow link, more chunks are on their way
		// behind its offer, and a rewind would have them sent twice.
		t.heard = now
		f.ask(now, t, false, true)
		return
	}
	if t != nil && sameBytes(t.meta, m.meta) {
		if t.from != from {
			f.supersede(t)
		}
		t.from, t.transfer, t.term, t.logBase, t.heard = from, m.transfer, m.term, m.logBase, now
		f.rewind(now, t)
		return
	}
	if t != nil {
		f.supersede(t)
		f.fail(t, ErrSuperseded)
		t.recv.Abort()
		f.active = append(f.active[:i:i], f.active[i+1:]...)
	}
	if !m.meta.HasImage() || target.Store.Has(m.meta) {
		f.arrived(m.transfer, Arrival{From: from, Term: m.term, Meta: m.meta, LogBase: m.logBase})
		return
	}
	if len(f.active) >= f.opts.MaxTransfers {
		answer(outcomeBusy, "too many snapshots are being received")
		return
	}
	f.start(now, from, m, target.Store)
}

// sameBytes reports whether two metas describe the same bytes.
func sameBytes(a, b snapshot.Meta) bool {
	return bytes.Equal(snapshot.AppendMeta(nil, a), snapshot.AppendMeta(nil, b))
}

// supersede tells a sender that another sender has replaced it.
func (f *Fetches) supersede(t *fetch) {
	f.send(t.from, message{kind: frameDone, group: t.meta.Identity.Group, transfer: t.transfer, result: outcomeRefused,
		reason: ErrSuperseded.Error()})
}

func (f *Fetches) arrived(transfer uint64, a Arrival) {
	a.Group = a.Meta.Identity.Group
	f.out.Arrived = append(f.out.Arrived, a)
	f.send(a.From, message{kind: frameDone, group: a.Group, transfer: transfer, result: outcomeArrived})
}

// start opens the file and requests the missing chunks.
func (f *Fetches) start(now raft.Monotonic, from raft.NodeID, m message, store *snapshot.Store) {
	t := &fetch{from: from, transfer: m.transfer, term: m.term, meta: m.meta, logBase: m.logBase, heard: now}
	var err error
	if t.recv, err = store.BeginReceive(m.meta); err != nil {
		f.refuse(t, err)
		return
	}
	i, _ := f.search(m.group)
	f.active = append(f.active, nil)
	copy(f.active[i+1:], f.active[i:])
	f.active[i] = t
	f.requestOrComplete(now, i, t)
}

// requestOrComplete requests the missing chunks, or completes the transfer if none are missing.
func (f *Fetches) requestOrComplete(now raft.Monotonic, i int, t *fetch) {
	if !t.recv.Checking() && t.recv.Have() == t.meta.Chunks {
		f.complete(i, t)
		return
	}
	f.rewind(now, t)
}

// check verifies a piece of the partial snapshot from an earlier transfer. The sender is idle
// meanwhile, so it is told periodically that this node is alive.
func (f *Fetches) check(now raft.Monotonic, i int, t *fetch) {
	t.heard = now
	more, err := t.recv.Check()
	switch {
	case err != nil:
		f.refuse(t, err)
		f.drop(i)
	case !more:
		f.requestOrComplete(now, i, t)
	case now-t.asked >= raft.Monotonic(f.opts.RetryAfter):
		f.rewind(now, t)
	}
}

// ask tells the sender which chunks are here and how far it may send. While the existing chunks are
// still being verified, it may send nothing.
func (f *Fetches) ask(now raft.Monotonic, t *fetch, rewind, poll bool) {
	have := t.recv.Have()
	t.until = have
	if !t.recv.Checking() {
		t.until += min(uint32(f.opts.Window), t.meta.Chunks-have)
	}
	t.asked = now
	f.send(t.from, message{kind: frameFetch, group: t.meta.Identity.Group, transfer: t.transfer, from: have, until: t.until,
		rewind: rewind, poll: poll})
}

// rewind tells the sender to resend from the first missing chunk.
func (f *Fetches) rewind(now raft.Monotonic, t *fetch) {
	t.rewound = t.recv.Have() + 1
	f.ask(now, t, true, false)
}

func (f *Fetches) chunk(now raft.Monotonic, i int, t *fetch, c snapshot.Chunk) {
	if t.recv.Checking() {
		return // Requested before the sender changed.
	}
	switch err := t.recv.Put(c); {
	case err == nil:
	case errors.Is(err, snapshot.ErrOrder) && c.Number < t.recv.Have():
		return // Sent twice, after a rewind.
	case errors.Is(err, snapshot.ErrOrder) || errors.Is(err, snapshot.ErrChecksum):
		if t.rewound != t.recv.Have()+1 {
			f.rewind(now, t)
		}
		return
	default:
		f.refuse(t, err)
		f.drop(i)
		return
	}
	have := t.recv.Have()
	if have == t.meta.Chunks {
		f.complete(i, t)
	} else if t.until < t.meta.Chunks && t.until-have <= uint32(f.opts.Window)/2 {
		f.ask(now, t, false, false)
	}
}

// complete commits the received chunks as a snapshot.
func (f *Fetches) complete(i int, t *fetch) {
	if err := t.recv.Commit(); err != nil {
		f.refuse(t, err)
		f.drop(i)
		return
	}
	f.arrived(t.transfer, Arrival{From: t.from, Term: t.term, Meta: t.meta, LogBase: t.logBase})
	f.drop(i)
}

// refuse reports to the sender and to the caller that a snapshot can't be stored.
func (f *Fetches) refuse(t *fetch, err error) {
	f.fail(t, err)
	f.send(t.from, message{kind: frameDone, group: t.meta.Identity.Group, transfer: t.transfer, result: outcomeFailed,
		reason: err.Error()})
}

func (f *Fetches) fail(t *fetch, err error) {
	f.out.Failed = append(f.out.Failed, Failure{Group: t.meta.Identity.Group, From: t.from, Meta: t.meta, Err: err})
}

// drop ends a fetch and keeps the received chunks.
func (f *Fetches) drop(i int) {
	t := f.active[i]
	f.active = append(f.active[:i:i], f.active[i+1:]...)
	if err := t.recv.Close(); err != nil {
		f.fail(t, err)
	}
}

// stop ends a failed fetch and keeps the received chunks.
func (f *Fetches) stop(i int, err error) {
	f.fail(f.active[i], err)
	f.drop(i)
}

// Stop abandons the group's snapshot transfer, if there is one. Call Stop before closing the group.
// The received chunks are kept.
func (f *Fetches) Stop(group raft.GroupID) {
	if i, t := f.search(group); t != nil {
		f.send(t.from, message{
			kind: frameDone, group: group, transfer: t.transfer, result: outcomeRefused, reason: "the group is stopping",
		})
		f.drop(i)
	}
}

// Unreachable abandons the transfers from a peer whose connection broke. The received chunks are
// kept, so that a transfer can resume when its snapshot is offered again.
func (f *Fetches) Unreachable(peer raft.NodeID) {
	for i := len(f.active) - 1; i >= 0; i-- {
		if f.active[i].from == peer {
			f.stop(i, ErrUnreachable)
		}
	}
}

// Close abandons all transfers and closes their files. The received chunks are kept, so that the
// transfers can resume after a restart.
func (f *Fetches) Close() {
	for len(f.active) > 0 {
		f.drop(len(f.active) - 1)
	}
}

// Turn returns the frames to send, and the transfers that have completed or failed since the last
// call. It repeats the requests to silent senders, and abandons transfers that have timed out. When
// a transfer resumes, Turn verifies the chunks already stored, about 1 MiB per transfer in each
// call. Turn blocks on the disk while it verifies them.
func (f *Fetches) Turn(now raft.Monotonic) FetchesOutput {
	for i := len(f.active) - 1; i >= 0; i-- {
		t := f.active[i]
		switch {
		case t.recv.Checking():
			f.check(now, i, t)
		case now >= f.deadline(t) && f.opts.Links != nil && f.opts.Links.Arriving(t.from):
			t.heard = now
			f.ask(now, t, false, false) // The sender must not time out either.
		case now-t.heard >= raft.Monotonic(f.opts.QuietTimeout):
			f.stop(i, fmt.Errorf("%w: %s sent nothing for %v", ErrQuiet, t.from, f.opts.QuietTimeout))
		case now >= f.deadline(t):
			f.ask(now, t, false, true)
		}
	}
	out := f.out
	f.out = FetchesOutput{}
	for _, t := range f.active {
		out.Wake = earlier(out.Wake, f.deadline(t))
	}
	return out
}

// deadline returns when a silent sender next needs a retry or times out. It is due immediately if
// there are more chunks to verify.
func (f *Fetches) deadline(t *fetch) raft.Monotonic {
	if t.recv.Checking() {
		return t.heard
	}
	again := max(t.heard, t.asked) + raft.Monotonic(f.opts.RetryAfter)
	return min(again, t.heard+raft.Monotonic(f.opts.QuietTimeout))
}
