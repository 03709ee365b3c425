package msgpackscan

import (
	"errors"
	"fmt"
)

// MaxDepth is how deep arrays and maps may be nested.
const MaxDepth = 100

var errTruncated = errors.New("it ends in the middle of a value")

type kind uint8

const (
	kindInvalid kind = iota
	kindNil
	kindBool
	kindUint
	kindInt
	kindFloat32
	kindFloat64
	kindString
	kindBinary
	kindExtension
	kindArray
	kindMap
)

// token is a scalar, or the header of an array or a map.
type token struct {
	kind kind
	// number has the bits of a scalar, or the number of elements or pairs.
	number uint64
	// bytes is the content of a string or a binary, or an extension's type and content.
	bytes []byte
}

// layouts describes the codes 0xc0 to 0xdf. A big-endian number of width bytes follows the code.
// With a width of 0, the number is implied.
var layouts = [32]struct {
	kind           kind
	width, implied uint8
}{
	{kindNil, 0, 0}, {kindInvalid, 0, 0}, {kindBool, 0, 0}, {kindBool, 0, 1},
	{kindBinary, 1, 0}, {kindBinary, 2, 0}, {kindBinary, 4, 0},
	{kindExtension, 1, 0}, {kindExtension, 2, 0}, {kindExtension, 4, 0},
	{kindFloat32, 4, 0}, {kindFloat64, 8, 0},
	{kindUint, 1, 0}, {kindUint, 2, 0}, {kindUint, 4, 0}, {kindUint, 8, 0},
	{kindInt, 1, 0}, {kindInt, 2, 0}, {kindInt, 4, 0}, {kindInt, 8, 0},
	{kindExtension, 0, 1}, {kindExtension, 0, 2}, {kindExtension, 0, 4}, {kindExtension, 0, 8}, {kindExtension, 0, 16},
	{kindString, 1, 0}, {kindString, 2, 0}, {kindString, 4, 0},
	{kindArray, 2, 0}, {kindArray, 4, 0}, {kindMap, 2, 0}, {kindMap, 4, 0},
}

// read sets t to the first token of data, and returns what follows it.
func (t *token) read(data []byte) ([]byte, error) {
	if len(data) == 0 {
		return nil, errTruncated
	}
	code, data := data[0], data[1:]
	switch {
	case code < 0x80:
		t.kind, t.number = kindUint, uint64(code)
	case code < 0x90:
		t.kind, t.number = kindMap, uint64(code&0x0f)
	case code < 0xa0:
		t.kind, t.number = kindArray, uint64(code&0x0f)
	case code < 0xc0:
		t.kind, t.number = kindString, uint64(code&0x1f)
	case code >= 0xe0:
		t.kind, t.number = kindInt, uint64(int8(code))
	default:
		layout := layouts[code-0xc0]
		if layout.kind == kindInvalid {
			return nil, fmt.Errorf("it has the unused code %#x", code)
		}
		if len(data) < int(layout.width) {
			return nil, errTruncated
		}
		t.kind, t.number = layout.kind, uint64(layout.implied)
		for _, b := range data[:layout.width] {
			t.number = t.number<<8 | uint64(b)
		}
		if shift := 64 - 8*layout.width; t.kind == kindInt {
			t.number = uint64(int64(t.number<<shift) >> shift)
		}
		data = data[layout.width:]
	}
	if t.kind != kindString && t.kind != kindBinary && t.kind != kindExtension {
		return data, nil
	}
	size := t.number
	if t.kind == kindExtension {
		size++
	}
	if size > uint64(len(data)) {
		return nil, errTruncated
	}
	t.bytes = data[:size]
	return data[size:], nil
}

// Check returns an error unless data is exactly one MessagePack value, nested at most MaxDepth
// deep. If it is, no array or map claims more elements than data has bytes.
func Check(data []byte) error {
	rest, err := skip(data, 1, MaxDepth)
	if err == nil && len(rest) > 0 {
		err = fmt.Errorf("%d bytes follow the first value", len(rest))
	}
	if err != nil {
		return fmt.Errorf("invalid msgpack: %w", err)
	}
	return nil
}

// skip returns what follows the first count values, in which containers may nest depth deep.
func skip(data []byte, count uint64, depth int) (_ []byte, err error) {
	var t token
	for range count {
		if data, err = t.read(data); err != nil {
			return nil, err
		}
		switch t.kind {
		case kindMap:
			t.number *= 2
		case kindArray:
		default:
			continue
		}
		if depth == 0 {
			return nil, fmt.Errorf("it is nested more than %d deep", MaxDepth)
		}
		if data, err = skip(data, t.number, depth-1); err != nil {
			return nil, err
		}
	}
	return data, nil
}
