package rpc

import (
	"encoding/binary"
	"fmt"

	"github.com/ledgerkv/ledgerkv/internal/api/limits/kvlimit"
)

// shape bounds what a msgpack message may look like, before it is decoded.
type shape struct {
	// maxArray bounds the elements of one array, which is what decoding allocates for.
	maxArray uint32
}

// maxDepth is the deepest nesting of arrays: the results of a range in a transaction take 6, and
// each transaction around that one 3.
const maxDepth = 6 + 3*kvlimit.MaxTxnDepth

// MaxList is how many elements a list in a request may have.
const MaxList = 1 << 15

var (
	// requestShape holds a transaction of kvlimit.MaxOps (16,384) operations.
	requestShape = shape{maxArray: MaxList}
	// answerShape holds what a client asked for.
	answerShape = shape{maxArray: 1 << 24}
)

// check validates a message without decoding it. It accepts nil, booleans, integers, strings, bytes
// and arrays. There must be exactly one value, no deeper than maxDepth, and no array may be longer
// than the shape or the message's size allows. So decoding can't recurse without limit, or allocate
// for a false length.
func (s shape) check(data []byte) error {
	_, err := s.count(data)
	return err
}

// count is like check, and also returns the total number of elements in the message's lists. Each
// of them becomes a struct when it is decoded, however short its encoding is. The lists of a nested
// transaction are 3 levels deeper than those of the enclosing one.
func (s shape) count(data []byte) (listed int, err error) {
	var left [maxDepth]uint32 // elements still to come at each depth
	depth := 0
	for at := 0; ; {
		skip, elements, err := 0, uint32(0), error(nil)
		if at < len(data) {
			if t := valueTypes[data[at]]; t.kind == kindPlain && t.header == 0 && at+int(t.size) < len(data) {
				skip = 1 + int(t.size) // most values
			}
		}
		if skip == 0 {
			skip, elements, err = s.token(data[at:])
		}
		if err != nil {
			return 0, fmt.Errorf("%w: at byte %d: %w", ErrMalformed, at, err)
		}
		at += skip
		if elements > 0 {
			if depth == maxDepth {
				return 0, fmt.Errorf("%w: at byte %d: nested deeper than %d", ErrMalformed, at, maxDepth)
			}
			if depth%3 == 1 {
				listed += int(elements)
			}
			left[depth] = elements
			depth++
			continue
		}
		for depth > 0 {
			if left[depth-1]--; left[depth-1] > 0 {
				break
			}
			depth--
		}
		if depth == 0 {
			if at != len(data) {
				return 0, fmt.Errorf("%w: %d bytes after its end", ErrMalformed, len(data)-at)
			}
			return listed, nil
		}
	}
}

// token returns the length of the next value. For an array, it returns the length of the header and
// the number of elements.
func (s shape) token(b []byte) (skip int, elements uint32, err error) {
	if len(b) == 0 {
		return 0, 0, fmt.Errorf("it ends early")
	}
	t := valueTypes[b[0]]
	head, size := int(t.header), uint64(t.size)
	if t.kind == kindOther {
		return 0, 0, fmt.Errorf("expected nil, a boolean, an integer, text, bytes or an array, found type %02x", b[0])
	}
	if len(b) < 1+head {
		return 0, 0, fmt.Errorf("it ends early")
	}
	switch head {
	case 1:
		size = uint64(b[1])
	case 2:
		size = uint64(binary.BigEndian.Uint16(b[1:]))
	case 4:
		size = uint64(binary.BigEndian.Uint32(b[1:]))
	}
	rest := uint64(len(b) - 1 - head)
	if size > rest {
		return 0, 0, fmt.Errorf("a length of %d with %d bytes left", size, rest)
	}
	if t.kind == kindArray {
		if size > uint64(s.maxArray) {
			return 0, 0, fmt.Errorf("an array of %d elements, at most %d are allowed", size, s.maxArray)
		}
		return 1 + head, uint32(size), nil
	}
	return 1 + head + int(size), 0, nil
}

type kind uint8

const (
	kindOther kind = iota
	kindPlain
	kindArray
)

// valueType is the meaning of a value's first byte. header is the size of the length field that
// follows. If that is 0, size is the length.
type valueType struct {
	header, size uint8
	kind         kind
}

var valueTypes = func() (types [256]valueType) {
	for c := range types {
		switch {
		case c <= 0x7f || c >= 0xe0: // fixint
			types[c] = valueType{0, 0, kindPlain}
		case c >= 0x90 && c <= 0x9f: // fixarray
			types[c] = valueType{0, uint8(c & 0xf), kindArray}
		case c >= 0xa0 && c <= 0xbf: // fixstr
			types[c] = valueType{0, uint8(c & 0x1f), kindPlain}
		}
	}
	for c, t := range map[uint8]valueType{
		0xc0: {0, 0, kindPlain}, 0xc2: {0, 0, kindPlain}, 0xc3: {0, 0, kindPlain}, // nil, false, true
		0xc4: {1, 0, kindPlain}, 0xc5: {2, 0, kindPlain}, 0xc6: {4, 0, kindPlain}, // bin8, bin16, bin32
		0xd9: {1, 0, kindPlain}, 0xda: {2, 0, kindPlain}, 0xdb: {4, 0, kindPlain}, // str8, str16, str32
		0xcc: {0, 1, kindPlain}, 0xcd: {0, 2, kindPlain}, 0xce: {0, 4, kindPlain}, 0xcf: {0, 8, kindPlain}, // uint8 to uint64
		0xd0: {0, 1, kindPlain}, 0xd1: {0, 2, kindPlain}, 0xd2: {0, 4, kindPlain}, 0xd3: {0, 8, kindPlain}, // int8 to int64
		0xdc: {2, 0, kindArray}, 0xdd: {4, 0, kindArray}, // array16, array32
	} {
		types[c] = t
	}
	return types
}()
