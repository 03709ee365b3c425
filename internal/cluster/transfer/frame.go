package transfer

import (
	"encoding/binary"
	"fmt"

	"github.com/ledgerkv/ledgerkv/internal/cluster/raftwire"
	"github.com/ledgerkv/ledgerkv/raft"
	"github.com/ledgerkv/ledgerkv/snapshot"
)

// Frame is a message of the transfer protocol (docs/internals/format/snapshots.md, "Snapshot transfer"). The
// caller owns the slices of a returned Frame.
type Frame struct {
	To   raft.NodeID
	Head []byte
	// Body is the chunk's data if the frame carries a chunk of a snapshot. Otherwise Body is nil.
	Body []byte
}

type frameType uint8

const (
	frameOffer frameType = 1
	frameFetch frameType = 2
	frameChunk frameType = 3
	frameSent  frameType = 4
	frameDone  frameType = 5
	frameAbort frameType = 6
	frameAsk   frameType = 7
	// frameOfferWithLog is on the wire only. It decodes to a frameOffer with a logBase.
	frameOfferWithLog frameType = 8
)

const (
	frameVersion    = 1
	frameFixedBytes = 1 + 1 + 8 + 8
	termBytes       = 8
	fetchBytes      = 4 + 4 + 1
	chunkFrameBytes = 4 + 4
	sentBytes       = 4
	askBytes        = 8
	maxReasonBytes  = 256

	fetchRewind = 1
	fetchPoll   = 2
)

// outcome is how a transfer ended for the receiver.
type outcome uint8

const (
	outcomeArrived outcome = 0
	outcomeRefused outcome = 1
	outcomeFailed  outcome = 2
	outcomeBusy    outcome = 3
)

// message is a decoded frame. Its type determines which fields are used.
type message struct {
	kind     frameType
	group    raft.GroupID
	transfer uint64

	term    raft.Term     // offer
	meta    snapshot.Meta // offer
	logBase *raft.Base    // offer: where the log begins, if before the snapshot's end
	from    uint32        // fetch: the receiver has all chunks below
	until   uint32        // fetch: send the chunks below
	rewind  bool          // fetch: resend, starting at from
	poll    bool          // fetch: reply with a sent frame
	number  uint32        // chunk: its number; sent: all below were sent
	crc     uint32        // chunk
	result  outcome       // done
	reason  string        // done, abort
	least   raft.Index    // ask: the lowest index at which the snapshot may end
}

func appendFrame(dst []byte, m message) []byte {
	le := binary.LittleEndian
	kind := m.kind
	if m.logBase != nil {
		kind = frameOfferWithLog
	}
	dst = append(dst, frameVersion, byte(kind))
	dst = le.AppendUint64(dst, uint64(m.group))
	dst = le.AppendUint64(dst, m.transfer)
	switch m.kind {
	case frameOffer:
		if m.logBase != nil {
			base := raftwire.AppendBase(nil, *m.logBase)
			dst = append(le.AppendUint32(dst, uint32(len(base))), base...)
		}
		dst = le.AppendUint64(dst, uint64(m.term))
		return snapshot.AppendMeta(dst, m.meta)
	case frameFetch:
		dst = le.AppendUint32(dst, m.from)
		dst = le.AppendUint32(dst, m.until)
		var flags byte
		if m.rewind {
			flags |= fetchRewind
		}
		if m.poll {
			flags |= fetchPoll
		}
		return append(dst, flags)
	case frameChunk:
		dst = le.AppendUint32(dst, m.number)
		return le.AppendUint32(dst, m.crc)
	case frameSent:
		return le.AppendUint32(dst, m.number)
	case frameAsk:
		return le.AppendUint64(dst, uint64(m.least))
	case frameDone:
		dst = append(dst, byte(m.result))
	}
	return append(dst, m.reason[:min(len(m.reason), maxReasonBytes)]...)
}

func decodeFrame(head []byte) (message, error) {
	if len(head) < frameFixedBytes {
		return message{}, fmt.Errorf("%w: expected at least %d bytes, found %d",
			snapshot.ErrFrame, frameFixedBytes, len(head))
	}
	if head[0] != frameVersion {
		return message{}, fmt.Errorf("%w: expected version %d, found %d", snapshot.ErrFrame, frameVersion, head[0])
	}
	le := binary.LittleEndian
	m := message{kind: frameType(head[1]), group: raft.GroupID(le.Uint64(head[2:])), transfer: le.Uint64(head[10:])}
	rest := head[frameFixedBytes:]
	switch m.kind {
	case frameOffer:
		return m, m.decodeOffer(rest)
	case frameOfferWithLog:
		m.kind = frameOffer
		return m, m.decodeOfferWithLog(rest)
	case frameFetch:
		return m, m.decodeFetch(rest)
	case frameChunk:
		if len(rest) != chunkFrameBytes {
			return m, lengthError("chunk", chunkFrameBytes, len(rest))
		}
		m.number, m.crc = le.Uint32(rest), le.Uint32(rest[4:])
		return m, nil
	case frameSent:
		if len(rest) != sentBytes {
			return m, lengthError("sent", sentBytes, len(rest))
		}
		m.number = le.Uint32(rest)
		return m, nil
	case frameDone:
		if len(rest) < 1 || rest[0] > byte(outcomeBusy) {
			return m, fmt.Errorf("%w: expected an outcome of 0 to %d", snapshot.ErrFrame, outcomeBusy)
		}
		m.result = outcome(rest[0])
		return m, m.decodeReason(rest[1:])
	case frameAbort:
		return m, m.decodeReason(rest)
	case frameAsk:
		if len(rest) != askBytes {
			return m, lengthError("ask", askBytes, len(rest))
		}
		m.least = raft.Index(le.Uint64(rest))
		return m, nil
	}
	return m, fmt.Errorf("%w: unknown type %d", snapshot.ErrFrame, head[1])
}

func lengthError(what string, expected, found int) error {
	return fmt.Errorf("%w: expected %d bytes of a %s frame, found %d", snapshot.ErrFrame, expected, what, found)
}

func (m *message) decodeOffer(rest []byte) error {
	if len(rest) < termBytes {
		return lengthError("offer", termBytes, len(rest))
	}
	m.term = raft.Term(binary.LittleEndian.Uint64(rest))
	var err error
	m.meta, err = snapshot.DecodeMeta(rest[termBytes:])
	if err == nil && m.meta.Identity.Group != m.group {
		err = fmt.Errorf("the frame is about group %x, the snapshot about %x",
			uint64(m.group), uint64(m.meta.Identity.Group))
	}
	if err != nil {
		return fmt.Errorf("%w: an offer: %w", snapshot.ErrFrame, err)
	}
	return nil
}

func (m *message) decodeOfferWithLog(rest []byte) error {
	if len(rest) < 4 || uint64(binary.LittleEndian.Uint32(rest)) > uint64(min(len(rest)-4, raftwire.MaxBaseBytes)) {
		return fmt.Errorf("%w: the log's base does not fit an offer of %d bytes", snapshot.ErrFrame, len(rest))
	}
	end := 4 + int(binary.LittleEndian.Uint32(rest))
	base, err := raftwire.DecodeBase(rest[4:end])
	if err != nil {
		return fmt.Errorf("%w: an offer: %w", snapshot.ErrFrame, err)
	}
	if err := m.decodeOffer(rest[end:]); err != nil {
		return err
	}
	if !m.meta.HasImage() || base.ID.Index >= m.meta.Base.ID.Index {
		return fmt.Errorf("%w: expected a snapshot that ends after the log's base %v, found %v",
			snapshot.ErrFrame, base.ID, m.meta)
	}
	m.logBase = &base
	return nil
}

func (m *message) decodeFetch(rest []byte) error {
	if len(rest) != fetchBytes {
		return lengthError("fetch", fetchBytes, len(rest))
	}
	m.from, m.until = binary.LittleEndian.Uint32(rest), binary.LittleEndian.Uint32(rest[4:])
	if rest[8] > fetchRewind|fetchPoll || m.until < m.from {
		return fmt.Errorf("%w: a fetch of chunks %d to %d with flags %x", snapshot.ErrFrame, m.from, m.until, rest[8])
	}
	m.rewind, m.poll = rest[8]&fetchRewind != 0, rest[8]&fetchPoll != 0
	return nil
}

func (m *message) decodeReason(rest []byte) error {
	if len(rest) > maxReasonBytes {
		return fmt.Errorf("%w: a reason takes at most %d bytes, found %d", snapshot.ErrFrame, maxReasonBytes, len(rest))
	}
	m.reason = string(rest)
	return nil
}
