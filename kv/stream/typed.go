package stream

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/streams/consumerkeys"
	"github.com/ledgerkv/ledgerkv/internal/table/rowcodec"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/kv/table"
	"github.com/ledgerkv/ledgerkv/kv/txn"
)

// Typed declares a stream whose messages are values of type T. It is not bound to a store, and is safe
// for concurrent use.
type Typed[T any] struct {
	name string
	// At most one codec is set. Without one, T is []byte.
	builtin *rowcodec.Codec
	custom  table.Codec
	// optional returns the value of consumerkeys.OptionalHeader for the builtin codec.
	optional func() string
}

// maxOptionalBytes limits the value of consumerkeys.OptionalHeader, because every message has a copy.
const maxOptionalBytes = 1 << 10

// New declares a stream whose values are encoded like the rows of a table, as MessagePack. If T is
// []byte, a value is the message's body as it is. Append and Work report an invalid name.
func New[T any](name string) *Typed[T] { return NewWith[T](name, nil) }

// NewWith is New with a codec, such as table.JSON{}. A nil codec means the default.
func NewWith[T any](name string, codec table.Codec) *Typed[T] {
	s := &Typed[T]{name: name}
	t := reflect.TypeFor[T]()
	switch codec.(type) {
	case nil:
		if t != reflect.TypeFor[[]byte]() {
			s.builtin = rowcodec.Msgpack(t)
		}
	case table.JSON, *table.JSON:
		s.builtin = rowcodec.JSON(t)
	default:
		s.custom = codec
	}
	s.optional = sync.OnceValue(func() string { return optionalHeader(s.builtin) })
	return s
}

// optionalHeader returns the value of consumerkeys.OptionalHeader, or as much of it as is within the limit.
// Release 0.12 reads only the names.
func optionalHeader(codec *rowcodec.Codec) string {
	names := codec.OptionalNames()
	withPaths := slices.Concat(names, codec.OptionalPaths())
	for _, list := range [][]string{slices.Concat(withPaths, codec.EnclosedPaths()), withPaths, names} {
		if value := strings.Join(list, ","); len(value) <= maxOptionalBytes {
			return value
		}
	}
	return ""
}

// Append appends a value when tx commits. A value that could not be decoded again makes tx fail.
// If T has fields with omitempty or omitzero, pointers to structs, or fields that MarshalBinary or MarshalText stores
// by name, the header "@ledgerkv/optional" lists those fields for [Typed.Decode].
func (s *Typed[T]) Append(tx *txn.Tx, value T, opts ...AppendOption) {
	tx.AppendMessage(s.name, s.withOptional(s.message(tx, value, opts)))
}

// message returns the message for a value, or makes tx fail.
func (s *Typed[T]) message(tx *txn.Tx, value T, opts []AppendOption) Message {
	body, err := s.encode(value)
	if err != nil {
		tx.Fail(fmt.Errorf("stream %q: encoding a %T: %w", s.name, value, err))
	}
	msg := Message{Body: body}
	for _, o := range opts {
		tx.Fail(o.err)
		if o.key != "" {
			msg.Key = []byte(o.key)
		}
		if o.header != nil {
			msg.Headers = append(msg.Headers, *o.header)
		}
	}
	return msg
}

// withOptional adds the header with which Decode tells a renamed field from an omitted one, if there is room for it.
func (s *Typed[T]) withOptional(msg Message) Message {
	if s.builtin == nil || s.optional() == "" {
		return msg
	}
	return s.withHeader(msg, consumerkeys.OptionalHeader, s.optional())
}

// withHeader adds a header, unless that makes the message too large.
func (s *Typed[T]) withHeader(msg Message, name, value string) Message {
	larger := msg
	larger.Headers = append(larger.Headers, model.Header{Name: name, Value: value})
	if op := model.AppendMessage(s.name, larger); op.Validate() != nil {
		return msg
	}
	return larger
}

// checkRenamed fails if a field of a message may have been renamed or moved. unknown is the result of decoding it.
func (s *Typed[T]) checkRenamed(msg Message, unknown bool) error {
	var header string
	for _, h := range msg.Headers {
		if h.Name == consumerkeys.OptionalHeader {
			header = h.Value
		}
	}
	if header != "" && header != s.optional() {
		if err := s.builtin.CheckEnclosed(strings.Split(header, ",")); err != nil {
			return err
		}
	}
	if !unknown {
		return nil
	}
	return s.builtin.CheckRenamed(msg.Body, strings.Split(header, ","))
}

func (s *Typed[T]) encode(value T) ([]byte, error) {
	switch {
	case s.builtin != nil:
		if err := s.builtin.StoresNothing(); err != nil {
			return nil, err
		}
		return s.builtin.Marshal(&value)
	case s.custom != nil:
		body, err := s.custom.Marshal(value)
		if err != nil {
			return nil, err
		}
		return body, s.custom.Unmarshal(body, new(T))
	}
	return any(value).([]byte), nil
}

// Decode returns the value of a message that came from Consume, DeadLetters or a read of the stream.
//
// Decode fails if a field may have been renamed or moved: the message has a value in a field that T lacks, and its
// writer lacked a field of T, in any struct. Keep the stored name in the field's tag, or declare that the struct no
// longer has it with a field such as
//
//	_ struct{} `table:"removed=Owner"`
//
// The check doesn't apply to a custom Codec. It notices a new name with omitempty or omitzero, or in the result of
// MarshalBinary or MarshalText, only if the message has the header that Append describes.
func (s *Typed[T]) Decode(msg Message) (value T, err error) {
	switch {
	case s.builtin != nil:
		var unknown bool
		unknown, err = s.builtin.Unmarshal(msg.Body, &value)
		if err == nil {
			err = s.checkRenamed(msg, unknown)
		}
	case s.custom != nil:
		err = s.custom.Unmarshal(msg.Body, &value)
	default:
		value = any(msg.Body).(T)
	}
	if err != nil {
		err = fmt.Errorf("stream %q: decoding offset %d as %T: %w", s.name, msg.Offset, value, err)
	}
	return value, err
}

// AppendOption is an option of [Typed.Append]. The zero value has no effect.
type AppendOption struct {
	key    string
	header *model.Header
	err    error
}

// Key sets the message's key. Workers handle the messages of one key in order, one at a time. Messages
// without a key, or with an empty one, have no order.
func Key(key string) AppendOption { return AppendOption{key: key} }

// Header adds a header to the message.
func Header(name, value string) AppendOption {
	return AppendOption{header: &model.Header{Name: name, Value: value}}
}

// After keeps workers from handling the message until delay has passed since its Message.Time. [Consume] fails at
// such a message, unless [Options.IgnoreDelays] is set. Plain reads of the stream return it at once.
//
// Until it is due, a delayed message does not hold up later messages of its key. It never overtakes earlier
// ones that have no delay. It runs before those appended after it was due, unless a quota refuses its copy.
// So a backlog of overdue messages goes ahead of newer messages with any key.
//
// Workers copy a delayed message out of the stream when they reach it. KeepFor and KeepBytes remove
// neither it nor later messages until the stream has workers, and all of them have done so. Meanwhile,
// appends fail with ErrQuota once the stream has twice what those limits allow, and 64 MiB more than they allow.
//
// The delay ends by the clocks of both the store's leader and the instance that ConsumerInfo.Active
// names. If no message has arrived lately, that instance reads the leader's clock through a temporary
// stream under its consumer's prefix. If a quota refuses that, or the name would be too long, it logs a
// warning and uses its own clock. If a wrong clock has put Message.Time in the future, the
// delay counts from when that instance reads the message.
func After(delay time.Duration) AppendOption {
	if delay <= 0 {
		return AppendOption{}
	}
	return Header(consumerkeys.AfterHeader, delay.String())
}

// At is like After, but delays the message until t, which must be in the years 0 to 9999. Of several
// delays, the one that ends last counts.
func At(t time.Time) AppendOption {
	text, err := t.UTC().MarshalText()
	if err != nil {
		return AppendOption{err: invalid("At", "expected a year from 0 to 9999, found %d", t.Year())}
	}
	return Header(consumerkeys.AtHeader, string(text))
}
