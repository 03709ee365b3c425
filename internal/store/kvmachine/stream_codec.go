package kvmachine

import (
	"encoding/binary"
	"errors"
	"fmt"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/limits/kvlimit"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// Operations on streams, and messages (docs/internals/format/streams.md, "Streams").
const (
	streamOpHeaderSize = 8  // kind, name length, 0 (2), argument length 4; then the name and the argument
	retentionSize      = 16 // nanoseconds 8, bytes 8
	messageHeaderSize  = 4  // key length 2, number of headers 2; then the headers, the key and the body
	headerLengthsSize  = 4  // name length 2, value length 2; then the name and the value

	// removesConsumed is a flag in the nanoseconds of a retention.
	removesConsumed = 1 << 63

	// messageOverhead is how much model.Message.Size exceeds the length of the encoded message.
	messageOverhead = kvlimit.ItemOverheadBytes - messageHeaderSize
)

// argumentSize returns the length of what follows the name in an operation on streams.
func argumentSize(op *model.Op) int {
	switch op.Kind {
	case model.OpAppend:
		size := messageHeaderSize + len(op.Key) + len(op.Value)
		for _, h := range op.Headers {
			size += headerLengthsSize + len(h.Name) + len(h.Value)
		}
		return size
	case model.OpDeleteStream:
		return 0
	case model.OpTrimStream:
		return 8 + locationSize
	}
	return retentionSize
}

func appendStreamOp(dst []byte, op *model.Op) []byte {
	dst = append(dst, uint8(op.Kind), uint8(len(op.Stream)), 0, 0)
	dst = append(binary.LittleEndian.AppendUint32(dst, uint32(argumentSize(op))), op.Stream...)
	switch op.Kind {
	case model.OpAppend:
		dst = binary.LittleEndian.AppendUint16(dst, uint16(len(op.Key)))
		dst = binary.LittleEndian.AppendUint16(dst, uint16(len(op.Headers)))
		for _, h := range op.Headers {
			dst = binary.LittleEndian.AppendUint16(dst, uint16(len(h.Name)))
			dst = binary.LittleEndian.AppendUint16(dst, uint16(len(h.Value)))
			dst = append(append(dst, h.Name...), h.Value...)
		}
		return append(append(dst, op.Key...), op.Value...)
	case model.OpDeleteStream:
		return dst
	case model.OpTrimStream:
		var location [locationSize]byte
		copy(location[:], op.Value)
		return append(binary.LittleEndian.AppendUint64(dst, op.Offset), location[:]...)
	}
	return appendRetention(dst, op.Retention)
}

func appendRetention(dst []byte, r model.Retention) []byte {
	age := uint64(r.KeepFor)
	if r.RemoveConsumed {
		age |= removesConsumed
	}
	return binary.LittleEndian.AppendUint64(binary.LittleEndian.AppendUint64(dst, age), r.KeepBytes)
}

func (r *cursor) retention() model.Retention {
	age := r.number()
	return model.Retention{
		KeepFor: time.Duration(age &^ removesConsumed), KeepBytes: r.number(), RemoveConsumed: age&removesConsumed != 0,
	}
}

// streamOp reads an operation on streams. For an append it sets op.Delta to the distance from the
// start of the message to the end of the entry; see encodedMessage.
func (r *cursor) streamOp(op *model.Op) {
	h := r.take("operation", streamOpHeaderSize)
	if h == nil {
		return
	}
	r.zero("operation", h[2:4])
	if name := r.take("stream", int(h[1])); string(name) != r.stream {
		r.stream = string(name)
	}
	op.Stream = r.stream
	distance := len(r.Rest)
	argument := newCursor(r.take("operation", int(binary.LittleEndian.Uint32(h[4:]))))
	switch op.Kind {
	case model.OpAppend:
		op.Key, op.Headers, op.Value = argument.message()
		op.Delta, r.appends = int64(distance), true
	case model.OpSetRetention, model.OpSetDefaultRetention:
		op.Retention = argument.retention()
	case model.OpTrimStream:
		op.Offset = argument.number()
		op.Value = argument.take("location", locationSize)
	}
	if len(argument.Rest) != 0 {
		argument.fail("operation", "expected its end, found %d bytes more", len(argument.Rest))
	}
	if r.Err == nil {
		r.Err = argument.Err
	}
}

// encodedMessage returns the message of an append that was decoded from body, and where it starts.
func encodedMessage(body []byte, op *model.Op) (message []byte, at int) {
	at = len(body) - int(op.Delta)
	return body[at : at+argumentSize(op)], at
}

// message reads a message, which extends to the end.
func (r *cursor) message() (key []byte, headers []model.Header, body []byte) {
	h := r.take("message", messageHeaderSize)
	if h == nil {
		return nil, nil, nil
	}
	if n := int(binary.LittleEndian.Uint16(h[2:])); n > kvlimit.MaxHeaders {
		r.fail("headers", "expected at most %d, found %d", kvlimit.MaxHeaders, n)
	} else if n > 0 {
		headers = make([]model.Header, n)
	}
	for i := range headers {
		if lengths := r.take("header", headerLengthsSize); lengths != nil {
			name, value := int(binary.LittleEndian.Uint16(lengths)), int(binary.LittleEndian.Uint16(lengths[2:]))
			if both := string(r.take("header", name+value)); r.Err == nil {
				headers[i] = model.Header{Name: both[:name], Value: both[name:]}
			}
		}
	}
	if n := int(binary.LittleEndian.Uint16(h)); n > 0 {
		key = r.take("message key", n)
	}
	return key, headers, r.take("body", len(r.Rest))
}

// DecodeMessage returns the key, headers and body of the message that a streamindex.Row locates. The
// key and the body are parts of b.
func DecodeMessage(b []byte) (m model.Message, err error) {
	r := newCursor(b)
	m.Key, m.Headers, m.Body = r.message()
	if r.Err == nil {
		return m, nil
	}
	fault, _ := errors.AsType[*model.InvalidError](r.Err) // The reader's request is not invalid.
	return model.Message{}, fmt.Errorf("kv: a message is malformed: %s: %s", fault.Field, fault.Problem)
}
