package rpc

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"fmt"
	"math"
	"reflect"
	"slices"
	"sync"
	"time"
	"unsafe"

	"github.com/vmihailenco/msgpack/v5"
	"github.com/vmihailenco/msgpack/v5/msgpcode"
)

// Message is the content of a head or a body, such as the arguments or the result of a verb.
// Pointers to this package's types implement it.
type Message interface {
	// fields passes each field to the codec, in wire order. Add new fields at the end.
	fields(c *codec)
}

// codec encodes or decodes a message, so that one method of a type describes both directions. A
// message is an array of its fields, with numbers in their shortest encoding.
//
// It decodes in place, after shape.check has validated the data. Nil and missing fields stay zero.
type codec struct {
	// out is nil while reading.
	out *buffer
	// in is what is left to read, of size bytes.
	in   []byte
	size int
	// count is, in the current array, the number of elements that are left to read, or that were
	// written.
	count int
	err   error
}

// buffer is reusable memory, together with the encoder that writes to it.
type buffer struct {
	bytes.Buffer
	encoder *msgpack.Encoder
	codec   codec
}

var buffers = sync.Pool{New: func() any {
	b := new(buffer)
	b.encoder = msgpack.NewEncoder(&b.Buffer)
	b.codec.out = b
	return b
}}

var readers = sync.Pool{New: func() any { return new(codec) }}

// decode overwrites m with exactly one msgpack value. Only the messages of streams alias data, so
// that must never be reused. If a message's array is too short, the missing fields are zero. If it is too long, the
// unknown fields are skipped. So fields may be added at the end. Numbers that overflow their field are rejected.
func decode(data []byte, m Message, s shape) error {
	if err := s.check(data); err != nil {
		return err
	}
	reflect.ValueOf(m).Elem().SetZero()
	c := readers.Get().(*codec)
	*c = codec{in: data, size: len(data), count: 1}
	c.message(m)
	err := c.err
	*c = codec{}
	readers.Put(c)
	if err != nil {
		return fmt.Errorf("%w: %T: %w", ErrMalformed, m, err)
	}
	return nil
}

// message is a field that is a message itself.
func (c *codec) message(m Message) {
	if c.out != nil {
		c.write(m)
	} else if c.next() {
		c.read(m)
	}
}

// messageIf is a message that is sent only if an earlier field says that it is present. One that
// arrives anyway is dropped.
func (c *codec) messageIf(there bool, m Message) {
	if c.out != nil && !there {
		c.null()
		return
	}
	c.message(m)
	if !there {
		reflect.ValueOf(m).Elem().SetZero()
	}
}

// write writes a message, and then fills in the number of fields that precedes it.
func (c *codec) write(m Message) {
	outer, at := c.count, c.out.Len()
	c.count = 0
	c.out.WriteByte(msgpcode.FixedArrayLow)
	m.fields(c)
	if c.count <= int(msgpcode.FixedArrayMask) {
		c.out.Bytes()[at] |= byte(c.count)
	} else {
		c.out.WriteByte(0)
		c.out.WriteByte(0)
		b := c.out.Bytes()[at:]
		copy(b[3:], b[1:])
		b[0] = msgpcode.Array16
		binary.BigEndian.PutUint16(b[1:], uint16(c.count))
	}
	c.count = outer + 1
}

// read reads a message.
func (c *codec) read(m Message) {
	outer := c.count
	c.count = c.array()
	m.fields(c)
	for c.count > 0 && c.err == nil {
		c.skip()
	}
	c.count = outer
}

// next begins to read an element. It returns false if it has no value.
func (c *codec) next() bool {
	if c.count == 0 || c.err != nil {
		return false
	}
	c.count--
	if c.in[0] == msgpcode.Nil {
		c.in = c.in[1:]
		return false
	}
	return true
}

// skip skips an element, which a later version may have added.
func (c *codec) skip() {
	c.count--
	for values := 1; values > 0; values-- {
		length, elements, err := answerShape.token(c.in)
		if err != nil {
			c.err = err
			return
		}
		c.in = c.in[length:]
		values += int(elements)
	}
}

// unused keeps the place of a field that has no meaning. It writes nil, and reads any value.
func (c *codec) unused() {
	switch {
	case c.out != nil:
		c.null()
	case c.count > 0 && c.err == nil:
		c.skip()
	}
}

func (c *codec) null() {
	c.count++
	c.out.encoder.EncodeNil()
}

// fail records a decoding error. The rest of the input is not read.
func (c *codec) fail(expected string) {
	c.err = fmt.Errorf("at byte %d: expected %s, found type %02x", c.size-len(c.in), expected, c.in[0])
}

// array reads the header of an array, and returns the number of its elements.
func (c *codec) array() int {
	length, elements, err := answerShape.token(c.in)
	if valueTypes[c.in[0]].kind != kindArray || err != nil {
		c.fail("an array")
		return 0
	}
	c.in = c.in[length:]
	return int(elements)
}

// text reads text or bytes, in place.
func (c *codec) text() []byte {
	code := c.in[0]
	if !msgpcode.IsString(code) && !msgpcode.IsBin(code) {
		c.fail("text or bytes")
		return nil
	}
	length, _, _ := answerShape.token(c.in)
	text := c.in[1+valueTypes[code].header : length]
	c.in = c.in[length:]
	return text
}

func (c *codec) bytes(v *[]byte) {
	if c.out != nil {
		c.count++
		c.out.encoder.EncodeBytes(*v)
	} else if c.next() {
		if text := c.text(); c.err == nil {
			*v = append(make([]byte, 0, len(text)), text...)
		}
	}
}

// sharedBytes is like bytes, but decodes to a part of the input. Appending to it does not change the input.
func (c *codec) sharedBytes(v *[]byte) {
	if c.out != nil {
		c.bytes(v)
	} else if c.next() {
		*v = slices.Clip(c.text())
	}
}

func (c *codec) string(v *string) {
	if c.out != nil {
		c.count++
		c.out.encoder.EncodeString(*v)
	} else if c.next() {
		*v = string(c.text())
	}
}

// strings is a list of strings.
func (c *codec) strings(v *[]string) {
	switch {
	case c.out != nil && *v == nil:
		c.null()
		return
	case c.out != nil:
		c.count++
		c.out.encoder.EncodeArrayLen(len(*v))
	case c.next():
		*v = make([]string, c.array())
	default:
		return
	}
	outer := c.count
	c.count = len(*v)
	for i := range *v {
		c.string(&(*v)[i])
	}
	c.count = outer
}

func (c *codec) bool(v *bool) {
	switch {
	case c.out != nil:
		c.count++
		c.out.encoder.EncodeBool(*v)
	case !c.next():
	case c.in[0] != msgpcode.True && c.in[0] != msgpcode.False:
		c.fail("a boolean")
	default:
		*v = c.in[0] == msgpcode.True
		c.in = c.in[1:]
	}
}

// integer reads a number, in two's complement if it is negative.
func (c *codec) integer() (n uint64, negative bool) {
	code, rest := c.in[0], c.in[1:]
	size := 0
	switch {
	case code <= msgpcode.PosFixedNumHigh:
		n = uint64(code)
	case code >= msgpcode.NegFixedNumLow:
		n = uint64(int8(code))
	case code >= msgpcode.Uint8 && code <= msgpcode.Int64:
		size = 1 << (code & 3)
		for _, b := range rest[:size] {
			n = n<<8 | uint64(b)
		}
		if code >= msgpcode.Int8 {
			unused := 64 - 8*size
			n = uint64(int64(n<<unused) >> unused)
		}
	default:
		c.fail("a number")
		return 0, false
	}
	c.in = rest[size:]
	return n, int64(n) < 0 && code >= msgpcode.Int8
}

// number is an unsigned field. A value that overflows it is rejected.
func number[T ~uint8 | ~uint16 | ~uint32 | ~uint64](c *codec, v *T) {
	if c.out != nil {
		c.count++
		c.out.encoder.EncodeUint(uint64(*v))
	} else if c.next() {
		n, negative := c.integer()
		if *v = T(n); negative || uint64(*v) != n {
			c.err = fmt.Errorf("%d does not fit %T", n, *v)
		}
	}
}

// flagged is a number with a flag in its highest bit: a program that does not know the flag refuses
// the number.
func flagged[T ~uint8](c *codec, v *T, flag *bool) {
	n := *v
	if *flag {
		n |= flagBit
	}
	number(c, &n)
	if c.out == nil {
		*v, *flag = n&^flagBit, n&flagBit != 0
	}
}

const flagBit = 1 << 7

func (c *codec) int64(v *int64) {
	if c.out != nil {
		c.count++
		c.out.encoder.EncodeInt(*v)
	} else if c.next() {
		n, negative := c.integer()
		if *v = int64(n); !negative && *v < 0 {
			c.err = fmt.Errorf("%d does not fit %T", n, *v)
		}
	}
}

// int is a field that is never negative.
func (c *codec) int(v *int) {
	n := uint64(*v)
	number(c, &n)
	if c.out != nil {
		return // don't write to the message, which may be in use elsewhere
	}
	*v = int(min(n, math.MaxInt)) // A 64-bit peer may send its own math.MaxInt as a limit.
	if n > math.MaxInt64 {
		c.err = fmt.Errorf("%d does not fit %T", n, *v)
	}
}

// duration is sent in milliseconds.
func (c *codec) duration(v *time.Duration) {
	n := uint64(max(0, v.Milliseconds()))
	number(c, &n)
	if c.out == nil {
		*v = time.Duration(min(n, math.MaxInt64/uint64(time.Millisecond))) * time.Millisecond
	}
}

// signedDuration is sent in milliseconds, and never rounded to 0, which means a default.
func (c *codec) signedDuration(v *time.Duration) {
	const most = math.MaxInt64 / int64(time.Millisecond)
	n := cmp.Or(v.Milliseconds(), int64(cmp.Compare(*v, 0)))
	c.int64(&n)
	if c.out == nil {
		*v = time.Duration(max(-most, min(n, most))) * time.Millisecond
	}
}

// time is sent in nanoseconds since the Unix epoch, and as nil if it is zero. A time that does not
// fit becomes the nearest one that does.
func (c *codec) time(v *time.Time) {
	switch {
	case c.out != nil && v.IsZero():
		c.null()
	case c.out != nil:
		nanos := int64(v.Sub(time.Unix(0, 0)))
		c.int64(&nanos)
	case c.next():
		nanos, negative := c.integer()
		if !negative {
			nanos = min(nanos, math.MaxInt64)
		}
		*v = time.Unix(0, int64(nanos))
	}
}

// maxGrowth limits the ratio of a list's decoded size to its encoded size. A valid sender encodes
// every field, and an empty string takes 1 byte encoded and 16 in memory. Elements with omitted
// fields could grow by a factor of hundreds.
const maxGrowth = 64

// pointerTo is the pointer to a type that is a message.
type pointerTo[T any] interface {
	*T
	Message
}

// list is a field that is a list of messages.
func list[T any, P pointerTo[T]](c *codec, items *[]T) {
	listAs(c, items, func(item *T) Message { return P(item) })
}

// listAs is a list of a type from package kv/model. message converts an element to a Message.
func listAs[T any](c *codec, items *[]T, message func(*T) Message) {
	if c.out != nil {
		if *items == nil {
			c.null()
			return
		}
		outer := c.count
		c.out.encoder.EncodeArrayLen(len(*items))
		for i := range *items {
			c.write(message(&(*items)[i]))
		}
		c.count = outer + 1
		return
	}
	if !c.next() {
		return
	}
	outer, n := c.count, c.array()
	if uint64(n)*uint64(unsafe.Sizeof(*new(T))) > maxGrowth*uint64(len(c.in)) {
		c.err = fmt.Errorf("%d elements in %d bytes", n, len(c.in))
		return
	}
	if c.err != nil {
		return
	}
	*items = make([]T, n)
	c.count = n
	for i := range *items {
		c.message(message(&(*items)[i]))
	}
	c.count = outer
}

// optional is a field that is a message or nil.
func optional[T any, P pointerTo[T]](c *codec, value **T) {
	optionalAs(c, value, func(v *T) Message { return P(v) })
}

// optionalAs is a pointer to a type from package kv/model, or nil. message converts it to a Message.
func optionalAs[T any](c *codec, value **T, message func(*T) Message) {
	switch {
	case c.out != nil && *value == nil:
		c.null()
	case c.out != nil:
		c.write(message(*value))
	case c.next():
		*value = new(T)
		c.read(message(*value))
	}
}
