package pending

import (
	"encoding/binary"
	"fmt"
	"strconv"
	"time"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/mirror"
)

// The keys of the store. docs/internals/format.md describes their values.
const (
	headerKeys = "pending/"
	partKeys   = "pending-parts/"
)

const (
	// partBytes is the size of the parts of a record. An entry of the store is smaller than the
	// largest message.
	partBytes = 1 << 20
	// maxRecordBytes is more than any record that fits a frame.
	maxRecordBytes = 16 << 20
	// MaxName is the maximum length of a header's strings.
	MaxName = 255
	// overheadBytes is about the memory that a message takes besides its record.
	overheadBytes = 1 << 10
)

type state byte

const (
	// incomplete means that parts are missing. The message is removed when it is due.
	incomplete state = 'i'
	// half means that the transaction is undecided. It is first checked when it is due.
	half state = 'h'
	// scheduled means that the message is delivered when it is due.
	scheduled state = 'd'
	// abandoned means that the producer could not decide, and the message is to be set aside.
	abandoned state = 'a'
)

// Header describes a pending message.
type Header struct {
	Topic string
	// Group is the producer group of a transaction, and empty for a timer.
	Group string
	// Transaction is the producer's ID for the transaction. It may be empty.
	Transaction string

	state state
	// due is in milliseconds since 1970.
	due  int64
	size int
}

func (h Header) cost() int64 { return int64(h.size + overheadBytes) }

func (h Header) parts() int { return (h.size + partBytes - 1) / partBytes }

func (h Header) encode() []byte {
	b := binary.BigEndian.AppendUint64([]byte{byte(h.state)}, uint64(h.due))
	b = binary.BigEndian.AppendUint32(b, uint32(h.size))
	for _, name := range []string{h.Topic, h.Group, h.Transaction} {
		b = append(append(b, byte(len(name))), name...)
	}
	return b
}

func decodeHeader(b []byte) (h Header, err error) {
	const fixed = 13
	invalid := func() (Header, error) {
		return Header{}, fmt.Errorf("expected the header of a pending message, found %.40q", b)
	}
	if len(b) < fixed {
		return invalid()
	}
	h.state, h.due, h.size = state(b[0]), int64(binary.BigEndian.Uint64(b[1:])), int(binary.BigEndian.Uint32(b[9:]))
	rest := b[fixed:]
	for _, name := range []*string{&h.Topic, &h.Group, &h.Transaction} {
		if len(rest) == 0 || len(rest) <= int(rest[0]) {
			return invalid()
		}
		end := 1 + int(rest[0])
		*name, rest = string(rest[1:end]), rest[end:]
	}
	known := h.state == incomplete || h.state == half || h.state == scheduled || h.state == abandoned
	if !known || h.size <= 0 || h.size > maxRecordBytes {
		return invalid()
	}
	return h, nil
}

// milliseconds rounds up, so that nothing is early.
func milliseconds(t time.Time) int64 { return t.Add(time.Millisecond - 1).UnixMilli() }

func headerKey(id int64) []byte { return fmt.Appendf(nil, "%s%016x", headerKeys, id) }

func partKey(id int64, part int) []byte { return fmt.Appendf(nil, "%s%016x/%x", partKeys, id, part) }

// headerCodec mirrors the headers by their IDs.
var headerCodec = mirror.Codec[int64, Header]{
	EncodeKey: func(id int64) ([]byte, error) { return headerKey(id), nil },
	Decode: func(item kv.Item) (int64, Header, error) {
		id, err := strconv.ParseInt(string(item.Key[len(headerKeys):]), 16, 64)
		if err != nil {
			return -1, Header{}, err
		}
		h, err := decodeHeader(item.Value)
		return id, h, err
	},
}

// appendDeletes appends the operations that remove a message.
func appendDeletes(ops []kv.Op, id int64, h Header) []kv.Op {
	for part := range h.parts() {
		ops = append(ops, kv.Delete(partKey(id, part)))
	}
	return append(ops, kv.Delete(headerKey(id)))
}
