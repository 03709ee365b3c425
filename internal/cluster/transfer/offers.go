package transfer

import (
	"errors"
	"fmt"
	"time"

	"github.com/ledgerkv/ledgerkv/raft"
	"github.com/ledgerkv/ledgerkv/snapshot"
)

// These errors appear in Sent.Err and Failure.Err, and say why a transfer failed. Those fields can
// also hold errors from reading or storing the snapshot.
var (
	// ErrQuiet means that a transfer timed out because the peer sent nothing. See QuietTimeout in
	// [OffersOptions] and [FetchesOptions].
	ErrQuiet = errors.New("snapshot: the peer stopped responding")
	// ErrRefused means that the peer declined the snapshot.
	ErrRefused = errors.New("snapshot: the peer refused it")
	// ErrPeerFailed in Sent.Err means that the peer could not store the snapshot, for example
	// because its disk is full. In Failure.Err, it means that the sender aborted the transfer.
	ErrPeerFailed = errors.New("snapshot: the peer failed to store it")
	// ErrUnreachable means that the connection to the peer broke.
	ErrUnreachable = errors.New("snapshot: the peer is unreachable")
	// ErrSuperseded in Sent.Err means that the offer was replaced by an offer with a different Raft
	// term. In Failure.Err, it means that a different snapshot was offered for the group.
	ErrSuperseded = errors.New("snapshot: superseded by an offer from another term")
)

// ChunkReader provides random access to the chunks of a snapshot. *Reader implements it.
type ChunkReader interface {
	// Chunk returns one chunk. The caller owns the chunk's data.
	Chunk(number uint32) (snapshot.Chunk, error)
	// Close releases the reader's resources.
	Close() error
}

// OffersOptions are the settings for sending snapshots. Zero values mean the defaults.
type OffersOptions struct {
	// Boot is the starting point for the IDs of this node's transfers, which count up from Boot+1.
	// Choose Boot so that the node does not reuse an ID after a restart.
	Boot uint64
	// BytesPerSecond limits the combined rate at which chunks are sent to all peers. 0 means no
	// limit.
	BytesPerSecond uint64
	// MaxTransfers limits the concurrent transfers in total (default 4). MaxPerPeer limits the
	// concurrent transfers to one peer (default 1). Further transfers are queued.
	MaxTransfers int
	MaxPerPeer   int
	// MaxTurnBytes limits the chunk data that one call of [Offers.Turn] returns. The total may
	// exceed the limit by up to one chunk. Default 1 MiB.
	MaxTurnBytes int
	// RetryAfter is how long to wait for the peer's response before repeating an offer. Default 2
	// s.
	RetryAfter time.Duration
	// QuietTimeout is how long a peer may be silent before the transfer fails. Default 20 s.
	QuietTimeout time.Duration
	// Busy reports whether the caller still has unsent frames queued for a peer. Leave Busy nil if
	// frames are sent immediately. While Busy returns true for a peer, Turn returns no chunks for
	// that peer, and the peer's transfers do not time out. Offers to a busy peer are not repeated
	// either, because the peer would then request the queued chunks again. Call Turn once the
	// queued frames have been sent.
	Busy func(peer raft.NodeID) bool
}

func (o OffersOptions) withDefaults() OffersOptions {
	orInt(&o.MaxTransfers, 4)
	orInt(&o.MaxPerPeer, 1)
	orInt(&o.MaxTurnBytes, 1<<20)
	orDuration(&o.RetryAfter, 2*time.Second)
	orDuration(&o.QuietTimeout, 20*time.Second)
	if o.Busy == nil {
		o.Busy = func(raft.NodeID) bool { return false }
	}
	return o
}

func orInt(v *int, def int) {
	if *v <= 0 {
		*v = def
	}
}

func orDuration(v *time.Duration, def time.Duration) {
	if *v <= 0 {
		*v = def
	}
}

// Offer is a snapshot to be sent to a peer.
type Offer struct {
	Peer raft.NodeID
	// Term is the leader's term, which is passed to the peer's Raft core with the snapshot.
	Term raft.Term
	Meta snapshot.Meta
	// LogBase, if not nil, describes the entry after which the peer's log must begin. The peer
	// needs the log entries after LogBase because the snapshot's state refers to them (see
	// statemachine.Retainer). LogBase must be before the snapshot's last entry, and must not be
	// modified. Only peers that support entry format 6 accept an offer with a LogBase.
	LogBase *raft.Base
	// Source provides the chunks. [Offers] takes ownership of Source and closes it. Leave Source
	// nil if there is no snapshot data (see [snapshot.BaseOnly]).
	Source ChunkReader
}

// Sent is the outcome of an [Offer], whether the transfer succeeded or failed. The caller reports
// the outcome to [raft.Core.SnapshotSent].
type Sent struct {
	Peer  raft.NodeID
	Group raft.GroupID
	ID    raft.EntryID
	// Began is the time at which the transfer started. It is 0 if the offer failed before the
	// transfer could start.
	Began raft.Monotonic
	// Err is nil if the peer has the whole snapshot. A *CorruptionError means that this node's
	// snapshot is damaged.
	Err error
}

// OffersOutput is the result of [Offers.Turn]: the frames to send, and the outcomes of finished
// offers. The caller owns all of its slices.
type OffersOutput struct {
	// Frames must be sent in this order.
	Frames []Frame
	Sent   []Sent
	// Wake is the time at which to call Turn again, even if no frame has arrived by then. Wake is 0
	// if no such call is needed.
	Wake raft.Monotonic
}

// Offers is the sending side of snapshot transfers, for all groups and peers of a node. It is not
// safe for concurrent use. Only Turn reads chunks from the snapshots.
type Offers struct {
	opts  OffersOptions
	pace  pace
	last  uint64
	queue []*sending // in order of arrival; the first ones are in progress
	turn  int        // index in queue of the transfer that sends next, round robin
	out   OffersOutput
}

// sending is the state of an offer, from when it is queued until it ends.
type sending struct {
	Offer
	transfer uint64
	started  bool
	began    raft.Monotonic
	// repeats counts the later offers to the peer that share this outcome. Each produces a Sent.
	repeats int
	// next is the next chunk to send and limit the one to stop before, as the peer asked.
	next, limit uint32
	// heard is when the peer last sent a frame, or was last unable to. offered is when the offer
	// was last sent.
	heard, offered raft.Monotonic
}

// NewOffers returns an [Offers], which sends snapshots for all groups of a node.
func NewOffers(opts OffersOptions) *Offers {
	opts = opts.withDefaults()
	return &Offers{opts: opts, pace: pace{bytesPerSecond: opts.BytesPerSecond}, last: opts.Boot}
}

// SetRate changes OffersOptions.BytesPerSecond, from the next chunk on.
func (o *Offers) SetRate(bytesPerSecond uint64) { o.pace.bytesPerSecond = bytesPerSecond }

// Offer queues a snapshot to be sent to a peer. Turn starts the transfer once the limits in
// OffersOptions allow. Each call of Offer eventually produces one [Sent] in Turn's output, unless
// Cancel or Close is called.
//
// If there is already an offer for the same peer, group and term, the new offer is not sent, and
// shares the outcome of the existing offer. The existing offer is kept even if the new offer has a
// newer snapshot. Otherwise no transfer would finish while snapshots are created faster than they
// are sent. If an existing offer has the same peer and group but a different term, the existing
// offer fails with ErrSuperseded.
func (o *Offers) Offer(offer Offer) {
	for i, s := range o.queue {
		if s.Peer != offer.Peer || s.group() != offer.Meta.Identity.Group {
			continue
		}
		if s.Term == offer.Term {
			closeSource(offer.Source)
			s.repeats++
			return
		}
		o.end(i, ErrSuperseded)
		break
	}
	if offer.Source == nil && offer.Meta.Chunks > 0 {
		err := fmt.Errorf("%w: %v was offered without a source", snapshot.ErrNotFound, offer.Meta)
		o.out.Sent = append(o.out.Sent, Sent{
			Peer: offer.Peer, Group: offer.Meta.Identity.Group, ID: offer.Meta.Base.ID, Err: err,
		})
		return
	}
	o.last++
	offer.Meta.Base.Configuration = offer.Meta.Base.Configuration.Clone()
	o.queue = append(o.queue, &sending{Offer: offer, transfer: o.last})
}

func closeSource(c ChunkReader) {
	if c != nil {
		c.Close() // Reading is over; there is nothing to lose.
	}
}

func (s *sending) group() raft.GroupID { return s.Meta.Identity.Group }

// end takes an offer off the queue, with a result.
func (o *Offers) end(i int, err error) {
	s := o.queue[i]
	o.remove(i)
	for range s.repeats + 1 {
		o.out.Sent = append(o.out.Sent, Sent{
			Peer: s.Peer, Group: s.group(), ID: s.Meta.Base.ID, Began: s.began, Err: err,
		})
	}
}

func (o *Offers) remove(i int) {
	closeSource(o.queue[i].Source)
	o.queue = append(o.queue[:i:i], o.queue[i+1:]...)
	if o.turn > i {
		o.turn--
	}
	if o.turn == len(o.queue) {
		o.turn = 0 // Otherwise a transfer that fails and is offered again would take every turn.
	}
}

func (o *Offers) send(s *sending, m message, body []byte) {
	m.group, m.transfer = s.group(), s.transfer
	o.out.Frames = append(o.out.Frames, Frame{To: s.Peer, Head: appendFrame(nil, m), Body: body})
}

// Cancel abandons all offers of a group. Call it when this node stops leading the group. Turn
// reports no outcome ([Sent]) for the abandoned offers.
func (o *Offers) Cancel(group raft.GroupID, reason string) {
	for i := len(o.queue) - 1; i >= 0; i-- {
		if s := o.queue[i]; s.group() == group {
			if s.started {
				o.send(s, message{kind: frameAbort, reason: reason}, nil)
			}
			o.remove(i)
		}
	}
}

// Unreachable fails the offers to a peer whose connection broke. The peer keeps the chunks that it
// has received, so that a transfer can resume when its snapshot is offered again.
func (o *Offers) Unreachable(peer raft.NodeID) {
	for i := len(o.queue) - 1; i >= 0; i-- {
		if o.queue[i].Peer == peer {
			o.end(i, ErrUnreachable)
		}
	}
}

// Close abandons all offers and closes the Source of each.
func (o *Offers) Close() {
	for len(o.queue) > 0 {
		o.remove(len(o.queue) - 1)
	}
}

// Handle processes a frame from a peer that was offered a snapshot. The frame must be a request for
// chunks ("fetch") or the result of a transfer ("done"); see [ForOffers]. If a request belongs to
// an unknown transfer, the peer is told to abort. The result of an unknown transfer is ignored.
// Handle returns ErrFrame for a frame that is malformed or of another type. The next call of Turn
// returns any reply frames and the outcomes of finished transfers.
func (o *Offers) Handle(now raft.Monotonic, from raft.NodeID, head []byte) error {
	m, err := decodeFrame(head)
	if err != nil {
		return err
	}
	if m.kind != frameFetch && m.kind != frameDone {
		return fmt.Errorf("%w: expected a fetch or a done, found type %d", snapshot.ErrFrame, m.kind)
	}
	for i, s := range o.queue {
		if s.Peer == from && s.group() == m.group && s.transfer == m.transfer && s.started {
			s.heard = now
			if m.kind == frameDone {
				o.done(i, m)
			} else {
				o.fetch(s, m)
			}
			return nil
		}
	}
	if m.kind == frameFetch {
		abort := message{kind: frameAbort, group: m.group, transfer: m.transfer, reason: "no such transfer"}
		o.out.Frames = append(o.out.Frames, Frame{To: from, Head: appendFrame(nil, abort)})
	}
	return nil
}

func (o *Offers) done(i int, m message) {
	switch m.result {
	case outcomeArrived:
		o.end(i, nil)
	case outcomeRefused:
		o.end(i, fmt.Errorf("%w: %s", ErrRefused, m.reason))
	case outcomeBusy:
		o.end(i, fmt.Errorf("%w: %w: %s", ErrRefused, snapshot.ErrBusy, m.reason))
	default:
		o.end(i, fmt.Errorf("%w: %s", ErrPeerFailed, m.reason))
	}
}

// maxWindow is the maximum number of chunks that a peer may request beyond those it has.
const maxWindow = 64

func (o *Offers) fetch(s *sending, m message) {
	until := min(m.until, s.Meta.Chunks)
	if m.from < s.Meta.Chunks {
		until = min(until, m.from+min(maxWindow, s.Meta.Chunks-m.from))
	}
	switch {
	case m.rewind:
		s.next, s.limit = min(m.from, s.Meta.Chunks), until
	case m.from <= s.next: // Except with a rewind, a peer can't have chunks that were not sent.
		s.limit = max(s.limit, until)
	}
	if m.poll {
		o.send(s, message{kind: frameSent, number: s.next}, nil)
	}
}

// Turn starts queued transfers, returns the frames to send now, and fails transfers that have timed
// out.
func (o *Offers) Turn(now raft.Monotonic) OffersOutput {
	o.begin(now)
	o.retrySilentPeers(now)
	busyUntil := o.chunks(now)
	out := o.out
	o.out = OffersOutput{}
	out.Wake = busyUntil
	for _, s := range o.queue {
		if s.started {
			out.Wake = earlier(out.Wake, o.deadline(s))
		}
	}
	return out
}

func earlier(a, b raft.Monotonic) raft.Monotonic {
	if a == 0 || b < a {
		return b
	}
	return a
}

// begin starts waiting offers, oldest first, as far as the limits allow.
func (o *Offers) begin(now raft.Monotonic) {
	total := 0
	perPeer := map[raft.NodeID]int{}
	for _, s := range o.queue {
		if s.started {
			total++
			perPeer[s.Peer]++
		}
	}
	for _, s := range o.queue {
		if total >= o.opts.MaxTransfers {
			return
		}
		if s.started || perPeer[s.Peer] >= o.opts.MaxPerPeer {
			continue
		}
		total++
		perPeer[s.Peer]++
		s.started, s.began, s.heard = true, now, now
		o.offer(now, s)
	}
}

func (o *Offers) offer(now raft.Monotonic, s *sending) {
	s.offered = now
	o.send(s, message{kind: frameOffer, term: s.Term, meta: s.Meta, logBase: s.LogBase}, nil)
}

// deadline returns when a silent peer next needs a retry or times out.
func (o *Offers) deadline(s *sending) raft.Monotonic {
	again := max(s.heard, s.offered) + raft.Monotonic(o.opts.RetryAfter)
	return min(again, s.heard+raft.Monotonic(o.opts.QuietTimeout))
}

// retrySilentPeers repeats the offers to silent peers, and fails those that have timed out.
func (o *Offers) retrySilentPeers(now raft.Monotonic) {
	for i := len(o.queue) - 1; i >= 0; i-- {
		s := o.queue[i]
		switch {
		case !s.started || now < o.deadline(s):
		case o.opts.Busy(s.Peer):
			s.heard = now
		case now-s.heard >= raft.Monotonic(o.opts.QuietTimeout):
			o.send(s, message{kind: frameAbort, reason: "fell silent"}, nil)
			o.end(i, fmt.Errorf("%w: %s sent nothing for %v", ErrQuiet, s.Peer, o.opts.QuietTimeout))
		default:
			o.offer(now, s)
		}
	}
}

// chunks sends chunks, one of each transfer in turn, until the rate limit or MaxTurnBytes is
// reached. It returns the time at which more can be sent, or 0.
func (o *Offers) chunks(now raft.Monotonic) raft.Monotonic {
	for spent := 0; ; {
		i := o.pending()
		switch {
		case i < 0:
			return 0
		case !o.pace.ready(now):
			return o.pace.free
		case spent >= o.opts.MaxTurnBytes:
			return now
		}
		s := o.queue[i]
		c, err := s.Source.Chunk(s.next)
		if err != nil {
			o.send(s, message{kind: frameAbort, reason: "the snapshot can't be read here"}, nil)
			o.end(i, err)
			continue
		}
		o.turn = i + 1
		s.next++
		spent += len(c.Data)
		o.pace.spend(now, len(c.Data))
		o.send(s, message{kind: frameChunk, number: c.Number, crc: c.CRC}, c.Data)
	}
}

// pending returns the next transfer, round robin, with chunks to send, or -1.
func (o *Offers) pending() int {
	for n := range o.queue {
		i := (o.turn + n) % len(o.queue)
		if s := o.queue[i]; s.started && s.next < s.limit && !o.opts.Busy(s.Peer) {
			return i
		}
	}
	return -1
}
