package model

import (
	"errors"
	"fmt"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/ledgerkv/ledgerkv/internal/api/kvcode"
	"github.com/ledgerkv/ledgerkv/internal/api/limits/kvlimit"
)

var (
	// ErrNoStream means that the store has no stream with the requested name.
	ErrNoStream = errors.New("the stream does not exist")
	// ErrStreamDeleted means that the stream has been deleted since the caller began to read it. A
	// stream that now has the same name is a new stream, whose offsets start at 0.
	ErrStreamDeleted = errors.New("the stream was deleted")
)

// Message is a message of a stream. The store sets Store, Stream, Offset, Revision and Time; an
// append ignores any values that you put in those fields, and in Consumer.
type Message struct {
	// Store is the name of the store from which the message was read.
	Store  string
	Stream string
	// Consumer is the consumer that [Message.IdempotencyKey] includes. Package kv/stream sets it. It is empty after a
	// plain read, and for a consumer that has the keys of release 0.12.
	Consumer string
	// Offset is the message's position in its stream. Offsets start at 0 and have no gaps.
	Offset uint64
	// Revision is the revision of the transaction that appended the message.
	Revision Revision
	// Time is when the leader appended the transaction to its log, by the leader's clock. Within a
	// stream, Time never decreases.
	Time time.Time
	// Key is optional, and has at most 4,096 bytes. The store does not interpret it.
	Key     []byte
	Headers []Header
	Body    []byte
}

// Header is a header of a message. Headers keep their order, and names may repeat. Name must not be
// empty. Name and Value may hold any bytes.
type Header struct{ Name, Value string }

// Size returns the message's size for retention and quotas: the length of its key, headers and
// body, plus 64 bytes, plus 4 for each header.
func (m Message) Size() int {
	return kvlimit.ItemOverheadBytes + len(m.Key) + 4*len(m.Headers) + headerBytes(m.Headers) + len(m.Body)
}

func headerBytes(headers []Header) (n int) {
	for _, h := range headers {
		n += len(h.Name) + len(h.Value)
	}
	return n
}

// Retention determines when the oldest messages of a stream are removed. A message can be removed
// once it is older than KeepFor. It can also be removed once the newer messages add up to KeepBytes
// bytes. The zero value keeps all messages. Messages are removed in batches, so a stream can hold
// somewhat more than its limits allow. With both limits, a stream keeps the smaller amount, whereas a log keeps the
// larger.
type Retention struct {
	// KeepFor is how long a message is kept; 0 means no limit. A message ages only while the store
	// has a leader, and changes of the wall clock have no effect.
	KeepFor time.Duration
	// KeepBytes is how many bytes of the newest messages are kept, as counted by Message.Size; 0
	// means no limit.
	KeepBytes uint64
	// RemoveConsumed also removes a message once all consumers of the stream (package kv/stream) have
	// handled it. It has no effect on a stream without consumers.
	RemoveConsumed bool
}

// StreamInfo describes a stream.
type StreamInfo struct {
	Name string
	// Generation distinguishes a stream from deleted ones of the same name. It is never 0, and a
	// stream that is created later has a higher generation.
	Generation uint64
	// The stream holds the messages with offsets in [First, Next).
	First, Next uint64
	// Bytes is the total Message.Size of the messages that the stream holds.
	Bytes     uint64
	Retention Retention
}

// OffsetError reports that retention has removed the message at an offset. It matches ErrCompacted.
type OffsetError struct {
	Stream string
	// Asked is the offset in the request. First is the lowest offset that can still be read.
	Asked, First uint64
}

// Error returns a message with Asked and First.
func (e *OffsetError) Error() string {
	return fmt.Sprintf("kv: stream %q: offset %d was removed by retention; the first offset is %d",
		e.Stream, e.Asked, e.First)
}

// Is matches ErrCompacted.
func (e *OffsetError) Is(target error) bool { return target == ErrCompacted }

// Append returns an operation that appends a message to a stream, and creates the stream if it does
// not exist. A transaction's branch may append to a stream many times. OpResult.Offset has the
// message's offset.
func Append(stream string, body []byte) Op { return Op{Kind: OpAppend, Stream: stream, Value: body} }

// AppendMessage is like Append, but takes the key, headers and body from m.
func AppendMessage(stream string, m Message) Op {
	return Op{Kind: OpAppend, Stream: stream, Key: m.Key, Headers: m.Headers, Value: m.Body}
}

// SetRetention returns an operation that sets the retention of a stream, and creates the stream if
// it does not exist.
func SetRetention(stream string, r Retention) Op {
	return Op{Kind: OpSetRetention, Stream: stream, Retention: r}
}

// SetDefaultRetention returns an operation that sets the store's default retention. A stream that
// is created by an append starts with the default retention. Existing streams keep their retention.
// Initially the default keeps all messages.
func SetDefaultRetention(r Retention) Op { return Op{Kind: OpSetDefaultRetention, Retention: r} }

// DeleteStream returns an operation that removes a stream, its messages and its retention settings.
// Deleting a missing stream is not an error; OpResult.Deleted is then 0 instead of 1. A later
// append creates the stream again, starting at offset 0 and with a higher [StreamInfo.Generation].
func DeleteStream(stream string) Op { return Op{Kind: OpDeleteStream, Stream: stream} }

// TrimStream returns an operation that removes a stream's messages before offset. OpResult.Deleted has
// their number, which is 0 if they were removed already. If the stream had not reached offset before the
// transaction, that fails with an *InvalidError.
func TrimStream(stream string, offset uint64) Op {
	return Op{Kind: OpTrimStream, Stream: stream, Offset: offset}
}

// OnStreams reports whether operations of this kind change streams instead of keys.
func (k OpKind) OnStreams() bool { return (k >= OpAppend && k <= OpDeleteStream) || k == OpTrimStream }

// OnStreams reports whether the target is a property of a stream instead of a key.
func (t Target) OnStreams() bool { return t >= kvcode.TargetNextOffset && t <= kvcode.TargetSeen }

// NextOffset returns the left side of a comparison: the offset that a stream's next message will
// get. For a missing stream, that offset is 0.
func NextOffset(stream string) Property[uint64] {
	return Property[uint64]{target: kvcode.TargetNextOffset, key: []byte(stream)}
}

// StreamGeneration returns the left side of a comparison: the stream's [StreamInfo.Generation]. For
// a missing stream, the generation is 0.
func StreamGeneration(stream string) Property[uint64] {
	return Property[uint64]{target: kvcode.TargetGeneration, key: []byte(stream)}
}

// ValidateStream fails with an *InvalidError unless name is 1 to 255 bytes of UTF-8
// without control characters.
func ValidateStream(name string) error {
	switch {
	case name == "":
		return &InvalidError{Field: "stream",
			Problem: fmt.Sprintf("expected a name of 1 to %d bytes, found none", kvlimit.MaxStreamNameBytes)}
	case len(name) > kvlimit.MaxStreamNameBytes:
		return tooLarge("stream", "bytes", kvlimit.MaxStreamNameBytes, len(name))
	case isPrintableASCII(name): // It is much faster to check, and a wait has thousands of names.
	case !utf8.ValidString(name) || strings.ContainsFunc(name, unicode.IsControl):
		return &InvalidError{Field: "stream",
			Problem: fmt.Sprintf("expected a name in UTF-8 without control characters, found %q", name)}
	}
	return nil
}

func isPrintableASCII(s string) bool {
	for i := range len(s) {
		if s[i] < ' ' || s[i] > '~' {
			return false
		}
	}
	return true
}

func tooLarge(field, unit string, most, found int) error {
	return &InvalidError{Field: field, Err: ErrTooLarge, Problem: kvlimit.Excess(unit, most, found)}
}

// validateOnStreams is Validate for an operation on streams.
func (o *Op) validateOnStreams() error {
	if o.Kind == OpSetDefaultRetention && o.Stream != "" {
		return &InvalidError{Field: "stream", Problem: fmt.Sprintf("expected none, found %.255q", o.Stream)}
	}
	if o.Kind != OpSetDefaultRetention {
		if err := ValidateStream(o.Stream); err != nil {
			return err
		}
	}
	switch size := headerBytes(o.Headers); {
	case o.Retention.KeepFor < 0:
		return &InvalidError{Field: "retention",
			Problem: fmt.Sprintf("expected a duration of at least 0, found %v", o.Retention.KeepFor)}
	case len(o.Key) > kvlimit.MaxKeyBytes:
		return tooLarge("message key", "bytes", kvlimit.MaxKeyBytes, len(o.Key))
	case len(o.Headers) > kvlimit.MaxHeaders:
		return tooLarge("headers", "headers", kvlimit.MaxHeaders, len(o.Headers))
	case size > kvlimit.MaxHeaderBytes:
		return tooLarge("headers", "bytes", kvlimit.MaxHeaderBytes, size)
	}
	for i, h := range o.Headers {
		if h.Name == "" {
			return &InvalidError{Field: fmt.Sprintf("header %d", i+1), Problem: "expected a name, found none"}
		}
	}
	return nil
}
