package raftwire

import (
	"encoding/binary"
	"errors"
	"fmt"
	"time"

	"github.com/ledgerkv/ledgerkv/raft"
)

// messageBytes is the length of a message without its optional parts.
const messageBytes = 96

// imageFixedBytes is the length of a snapshot's description without the configuration.
const imageFixedBytes = 8 + 8 + 8 + 4 + 4 + 8 + 4

const (
	messageReject = 1 << 0
	messageForce  = 1 << 1
	messageImage  = 1 << 2
	messageQuiet  = 1 << 3
	messageLease  = 1 << 4
	messageRead   = 1 << 5
	messageFlags  = messageReject | messageForce | messageImage | messageQuiet | messageLease | messageRead
)

// ErrMessage means that a frame of messages is malformed. The receiver must close the connection.
var ErrMessage = errors.New("transport: bad message frame")

// AppendMessage appends the encoding of m, a message of group g, to dst, and returns the extended
// slice. dst is the head of a frame (docs/internals/format/peer-protocol.md, "Messages"). fingerprint is a
// hash that distinguishes the group from another group with the same ID. recordBytes is the total
// size of the records (encoded log entries) that m carries. The caller puts those records in the
// frame's body, after the records of earlier messages. m.From and m.To are not encoded, because the
// connection implies them.
func AppendMessage(dst []byte, g raft.GroupID, fingerprint uint16, m *raft.Message, recordBytes uint32) []byte {
	var flags byte
	for i, set := range [...]bool{m.Reject, m.Force, m.Image != nil, m.Quiet, m.Lease != 0, m.Read != raft.ReadID{}} {
		if set {
			flags |= 1 << i
		}
	}
	dst = append(dst, byte(m.Type), flags)
	dst = binary.LittleEndian.AppendUint16(dst, fingerprint)
	dst = binary.LittleEndian.AppendUint32(dst, recordBytes)
	for _, v := range [...]uint64{
		uint64(g), uint64(m.Term),
		uint64(m.Prev.Index), uint64(m.Prev.Term), uint64(m.Last.Index), uint64(m.Last.Term),
		uint64(m.Hint.Index), uint64(m.Hint.Term), uint64(m.Commit), m.Round, uint64(m.SentAt),
	} {
		dst = binary.LittleEndian.AppendUint64(dst, v)
	}
	if m.Lease != 0 {
		dst = binary.LittleEndian.AppendUint64(dst, uint64(m.Lease))
	}
	if m.Read != (raft.ReadID{}) {
		dst = binary.LittleEndian.AppendUint64(dst, m.Read.Boot)
		dst = binary.LittleEndian.AppendUint64(dst, m.Read.Counter)
	}
	if m.Image != nil {
		dst = appendImage(dst, &m.Image.Base)
	}
	return dst
}

func appendImage(dst []byte, b *raft.Base) []byte {
	dst = binary.LittleEndian.AppendUint64(dst, uint64(b.ID.Index))
	dst = binary.LittleEndian.AppendUint64(dst, uint64(b.ID.Term))
	dst = binary.LittleEndian.AppendUint64(dst, uint64(b.Position))
	dst = binary.LittleEndian.AppendUint32(dst, b.Checksum)
	dst = binary.LittleEndian.AppendUint32(dst, b.Format)
	dst = binary.LittleEndian.AppendUint64(dst, uint64(b.LogTime))
	lengthAt := len(dst)
	dst = append(dst, 0, 0, 0, 0)
	dst = raft.AppendConfiguration(dst, b.Configuration)
	binary.LittleEndian.PutUint32(dst[lengthAt:], uint32(len(dst)-lengthAt-4))
	return dst
}

// MessageReader iterates over the messages in a frame of transport.KindMessages, in order:
//
//	for r := NewMessageReader(from, to, head, body); r.Next(); {
//		… r.Group(), r.Message(), r.Records() …
//	}
//	… r.Err() …
//
// The reader checks the encoding of each message. It also checks that the frame's body is exactly
// as large as the log records that the messages declare. It does not check the meaning of a
// message. It allocates memory only for snapshot metadata (raft.Message.Image) and for errors.
type MessageReader struct {
	head, body  []byte
	offset      int
	group       raft.GroupID
	fingerprint uint16
	message     raft.Message
	records     []byte
	err         error
}

// NewMessageReader returns a reader for a received frame. The arguments from and to become the From
// and To fields of each message. The reader retains head and body.
func NewMessageReader(from, to raft.NodeID, head, body []byte) MessageReader {
	return MessageReader{head: head, body: body, message: raft.Message{From: from, To: to}}
}

// Next advances to the next message. It returns false at the end or after an error; see Err.
func (r *MessageReader) Next() bool {
	if r.err != nil {
		return false
	}
	if r.offset == len(r.head) {
		if len(r.body) > 0 {
			r.fail("expected the end of the body, found %d bytes that no message names", len(r.body))
		}
		return false
	}
	b := r.head[r.offset:]
	if len(b) < messageBytes {
		return r.fail("expected a message of %d bytes, found %d", messageBytes, len(b))
	}
	recordBytes, imageFollows, ok := r.fixed(b)
	if !ok {
		return false
	}
	used, ok := r.optional(b)
	if !ok {
		return false
	}
	r.message.Image = nil
	if imageFollows {
		image, n, err := decodeImage(b[used:])
		if err != nil {
			return r.fail("%w", err)
		}
		r.message.Image = image
		used += n
	}
	if uint64(recordBytes) > uint64(len(r.body)) {
		return r.fail("expected %d bytes of records, found %d left of the body", recordBytes, len(r.body))
	}
	r.records, r.body = r.body[:recordBytes:recordBytes], r.body[recordBytes:]
	r.offset += used
	return true
}

// fixed decodes the part of a message that is always there.
func (r *MessageReader) fixed(b []byte) (recordBytes uint32, imageFollows, ok bool) {
	m := &r.message
	m.Type = raft.MessageType(b[0])
	flags := b[1]
	if !m.Type.Valid() {
		return 0, false, r.fail("expected a message type from %d to %d, found %d",
			raft.MsgPreVote, raft.MsgStateResp, b[0])
	}
	if flags&^messageFlags != 0 {
		return 0, false, r.fail("expected flags of %#x, found %#x", messageFlags, flags)
	}
	r.fingerprint = binary.LittleEndian.Uint16(b[2:])
	m.Reject, m.Force, m.Quiet = flags&messageReject != 0, flags&messageForce != 0, flags&messageQuiet != 0
	if imageFollows = flags&messageImage != 0; imageFollows &&
		m.Type != raft.MsgSnapshot && m.Type != raft.MsgStateResp {
		return 0, false, r.fail("expected a snapshot with %s only, found one with %s", raft.MsgSnapshot, m.Type)
	}
	recordBytes = binary.LittleEndian.Uint32(b[4:])
	if recordBytes != 0 && m.Type != raft.MsgAppend {
		return 0, false, r.fail("expected records with %s only, found %d bytes with %s",
			raft.MsgAppend, recordBytes, m.Type)
	}
	word := func(i int) uint64 { return binary.LittleEndian.Uint64(b[8+8*i:]) }
	if r.group = raft.GroupID(word(0)); r.group == 0 {
		return 0, false, r.fail("expected a group, found 0")
	}
	m.Term = raft.Term(word(1))
	m.Prev = raft.EntryID{Index: raft.Index(word(2)), Term: raft.Term(word(3))}
	m.Last = raft.EntryID{Index: raft.Index(word(4)), Term: raft.Term(word(5))}
	m.Hint = raft.EntryID{Index: raft.Index(word(6)), Term: raft.Term(word(7))}
	m.Commit = raft.Index(word(8))
	m.Round = word(9)
	m.SentAt = raft.Monotonic(word(10))
	return recordBytes, imageFollows, true
}

// optional decodes the lease and the read round, if present, and returns where they end. It rejects
// a zero value, so that every message has one encoding.
func (r *MessageReader) optional(b []byte) (used int, ok bool) {
	m, flags := &r.message, b[1]
	used, m.Lease, m.Read = messageBytes, 0, raft.ReadID{}
	take := func() uint64 {
		v := binary.LittleEndian.Uint64(b[used:])
		used += 8
		return v
	}
	need := messageBytes
	if flags&messageLease != 0 {
		need += 8
	}
	if flags&messageRead != 0 {
		need += 16
	}
	if len(b) < need {
		return 0, r.fail("expected a message of at least %d bytes, found %d", need, len(b))
	}
	if flags&messageLease != 0 {
		m.Lease = time.Duration(take())
	}
	if flags&messageRead != 0 {
		m.Read = raft.ReadID{Boot: take(), Counter: take()}
	}
	if m.Lease == 0 && flags&messageLease != 0 || m.Read == (raft.ReadID{}) && flags&messageRead != 0 {
		return 0, r.fail("expected a lease or a read round other than 0 where flags %#x announce one", flags)
	}
	return used, true
}

// decodeImage decodes a snapshot's description and returns it with its encoded length.
func decodeImage(b []byte) (*raft.SnapshotMeta, int, error) {
	if len(b) < imageFixedBytes {
		return nil, 0, fmt.Errorf("expected a snapshot of at least %d bytes, found %d", imageFixedBytes, len(b))
	}
	base := raft.Base{
		ID: raft.EntryID{
			Index: raft.Index(binary.LittleEndian.Uint64(b)),
			Term:  raft.Term(binary.LittleEndian.Uint64(b[8:])),
		},
		Position: raft.Position(binary.LittleEndian.Uint64(b[16:])),
		Checksum: binary.LittleEndian.Uint32(b[24:]),
		Format:   binary.LittleEndian.Uint32(b[28:]),
		LogTime:  int64(binary.LittleEndian.Uint64(b[32:])),
	}
	length := binary.LittleEndian.Uint32(b[40:])
	b = b[imageFixedBytes:]
	if uint64(length) > uint64(len(b)) {
		return nil, 0, fmt.Errorf("expected a configuration of %d bytes, found %d", length, len(b))
	}
	configuration, err := raft.DecodeConfiguration(b[:length])
	if err != nil {
		return nil, 0, fmt.Errorf("configuration of a snapshot: %w", err)
	}
	base.Configuration = configuration
	return &raft.SnapshotMeta{Base: base}, imageFixedBytes + int(length), nil
}

// Group returns the group of the current message.
func (r *MessageReader) Group() raft.GroupID { return r.group }

// Mark returns the current message's group fingerprint, a hash that distinguishes groups with the
// same ID (see [AppendMessage]). It is unrelated to transport.Mark.
func (r *MessageReader) Mark() uint16 { return r.fingerprint }

// Message returns the current message, which is valid until the next call of Next. The snapshot
// metadata that the message's Image field points to stays valid even after Next is called.
func (r *MessageReader) Message() *raft.Message { return &r.message }

// Records returns the encoded log records that the current message carries. The result is a
// subslice of the frame's body, and may be empty.
func (r *MessageReader) Records() []byte { return r.records }

// Err returns an error that wraps ErrMessage if Next has found the frame to be malformed.
func (r *MessageReader) Err() error { return r.err }

func (r *MessageReader) fail(format string, args ...any) bool {
	r.err = fmt.Errorf("%w: at byte %d of the head: %w", ErrMessage, r.offset, fmt.Errorf(format, args...))
	return false
}
