package msgpackscan

import (
	"errors"
	"fmt"
)

// MaxDepth is how deep arrays and maps may be nested.
const MaxDepth = 100

var errTruncated = errors.New("it ends in the middle of a value")

// Kind is the type of a Token.
type Kind uint8

// The kinds of tokens.
const (
	Invalid Kind = iota
	Nil
	Bool
	Uint
	Int
	Float32
	Float64
	String
	Binary
	Extension
	Array
	Map
)

// String returns the name of the kind, for messages.
func (k Kind) String() string {
	return [...]string{
		Invalid: "invalid code", Nil: "nil", Bool: "boolean", Uint: "integer", Int: "integer", Float32: "float",
		Float64: "float", String: "string", Binary: "binary", Extension: "extension", Array: "array", Map: "map",
	}[k]
}

// Token is a scalar, or the header of an array or a map.
type Token struct {
	Kind Kind
	// Number has the bits of a scalar, or the number of elements or pairs.
	Number uint64
	// Bytes is the content of a string or a binary, or an extension's type and content.
	Bytes []byte
}

// layouts describes the codes 0xc0 to 0xdf. A big-endian number of width bytes follows the code.
// With a width of 0, the number is implied.
var layouts = [32]struct {
	kind           Kind
	width, implied uint8
}{
	{Nil, 0, 0}, {Invalid, 0, 0}, {Bool, 0, 0}, {Bool, 0, 1},
	{Binary, 1, 0}, {Binary, 2, 0}, {Binary, 4, 0},
	{Extension, 1, 0}, {Extension, 2, 0}, {Extension, 4, 0},
	{Float32, 4, 0}, {Float64, 8, 0},
	{Uint, 1, 0}, {Uint, 2, 0}, {Uint, 4, 0}, {Uint, 8, 0},
	{Int, 1, 0}, {Int, 2, 0}, {Int, 4, 0}, {Int, 8, 0},
	{Extension, 0, 1}, {Extension, 0, 2}, {Extension, 0, 4}, {Extension, 0, 8}, {Extension, 0, 16},
	{String, 1, 0}, {String, 2, 0}, {String, 4, 0},
	{Array, 2, 0}, {Array, 4, 0}, {Map, 2, 0}, {Map, 4, 0},
}

// Read sets t to the first token of data, and returns what follows it.
func (t *Token) Read(data []byte) ([]byte, error) {
	if len(data) == 0 {
		return nil, errTruncated
	}
	code, data := data[0], data[1:]
	switch {
	case code < 0x80:
		t.Kind, t.Number = Uint, uint64(code)
	case code < 0x90:
		t.Kind, t.Number = Map, uint64(code&0x0f)
	case code < 0xa0:
		t.Kind, t.Number = Array, uint64(code&0x0f)
	case code < 0xc0:
		t.Kind, t.Number = String, uint64(code&0x1f)
	case code >= 0xe0:
		t.Kind, t.Number = Int, uint64(int8(code))
	default:
		layout := layouts[code-0xc0]
		if layout.kind == Invalid {
			return nil, fmt.Errorf("it has the unused code %#x", code)
		}
		if len(data) < int(layout.width) {
			return nil, errTruncated
		}
		t.Kind, t.Number = layout.kind, uint64(layout.implied)
		for _, b := range data[:layout.width] {
			t.Number = t.Number<<8 | uint64(b)
		}
		if shift := 64 - 8*layout.width; t.Kind == Int {
			t.Number = uint64(int64(t.Number<<shift) >> shift)
		}
		data = data[layout.width:]
	}
	if t.Kind != String && t.Kind != Binary && t.Kind != Extension {
		return data, nil
	}
	size := t.Number
	if t.Kind == Extension {
		size++
	}
	if size > uint64(len(data)) {
		return nil, errTruncated
	}
	t.Bytes = data[:size]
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

// Skip returns what follows the first value of data.
func Skip(data []byte) ([]byte, error) { return skip(data, 1, MaxDepth) }

// skip returns what follows the first count values, in which containers may nest depth deep.
func skip(data []byte, count uint64, depth int) (_ []byte, err error) {
	var t Token
	for range count {
		if data, err = t.Read(data); err != nil {
			return nil, err
		}
		switch t.Kind {
		case Map:
			t.Number *= 2
		case Array:
		default:
			continue
		}
		if depth == 0 {
			return nil, fmt.Errorf("it is nested more than %d deep", MaxDepth)
		}
		if data, err = skip(data, t.Number, depth-1); err != nil {
			return nil, err
		}
	}
	return data, nil
}
