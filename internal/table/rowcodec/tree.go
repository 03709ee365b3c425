package rowcodec

import (
	"bytes"
	"encoding/json"
	"hash/maphash"

	"github.com/vmihailenco/msgpack/v5"

	"github.com/ledgerkv/ledgerkv/internal/base/msgpackscan"
)

type shape uint8

const (
	shapeScalar shape = iota
	shapeList
	shapeMap
)

// node is an encoded value in either format. It points into the data, which must be valid.
type node struct {
	shape shape
	// raw is the encoding of a scalar.
	raw      []byte
	children []*node
	// key is the encoded key of a value in a map. name is its text, or its encoding if it is not a string.
	key  []byte
	name string
	// inlined is set for a map whose keys are stored in its parent.
	inlined bool
	// hasValue is set if it stands for content that is not empty, whatever raw says.
	hasValue bool
	// sum caches hash.
	sum uint64
}

func (f format) parse(data []byte) (n *node) {
	if f == jsonFormat {
		n, _ = parseJSON(skipSeparators(data))
	} else {
		n, _ = parseMsgpack(data)
	}
	return n
}

func parseMsgpack(data []byte) (n *node, rest []byte) {
	var t msgpackscan.Token
	rest, _ = t.Read(data)
	switch t.Kind {
	case msgpackscan.Array:
		n = &node{shape: shapeList}
	case msgpackscan.Map:
		n = &node{shape: shapeMap}
	default:
		return &node{raw: data[:len(data)-len(rest)]}, rest
	}
	for i := uint64(0); i < t.Number && len(rest) > 0; i++ {
		var key []byte
		if n.shape == shapeMap {
			after, _ := msgpackscan.Skip(rest)
			key = rest[:len(rest)-len(after)]
		}
		var child *node
		child, rest = parseMsgpack(rest[len(key):])
		child.key = key
		child.name = msgpackName(key)
		n.children = append(n.children, child)
	}
	return n, rest
}

func msgpackName(key []byte) string {
	var t msgpackscan.Token
	if _, err := t.Read(key); err == nil && isText(&t) {
		return string(t.Bytes)
	}
	return string(key)
}

func parseJSON(data []byte) (n *node, rest []byte) {
	n = new(node)
	switch data[0] {
	case '[':
		n.shape = shapeList
	case '{':
		n.shape = shapeMap
	default:
		n.raw, rest = cutJSON(data)
		return n, rest
	}
	for rest = skipSeparators(data[1:]); rest[0] != ']' && rest[0] != '}'; {
		var key []byte
		if n.shape == shapeMap {
			key, rest = cutJSON(rest)
		}
		var child *node
		child, rest = parseJSON(rest)
		if key != nil {
			child.key = key
			child.name = unquote(key)
		}
		n.children = append(n.children, child)
	}
	return n, skipSeparators(rest[1:])
}

// cutJSON returns the first value of data, and what follows it and its separators.
func cutJSON(data []byte) (value, rest []byte) {
	depth := 0
	for i := 0; i < len(data); i++ {
		closes := data[i] == ']' || data[i] == '}'
		switch {
		case depth == 0 && (closes || isSeparator(data[i])):
			return data[:i], skipSeparators(data[i:])
		case closes:
			depth--
		case data[i] == '[' || data[i] == '{':
			depth++
		case data[i] == '"':
			for i++; data[i] != '"'; i++ {
				if data[i] == '\\' {
					i++
				}
			}
		}
	}
	return data, nil
}

func isSeparator(b byte) bool { return b <= ' ' || b == ',' || b == ':' }

func skipSeparators(data []byte) []byte {
	for len(data) > 0 && isSeparator(data[0]) {
		data = data[1:]
	}
	return data
}

func unquote(quoted []byte) string {
	if bytes.IndexByte(quoted, '\\') < 0 {
		return string(quoted[1 : len(quoted)-1])
	}
	var text string
	_ = json.Unmarshal(quoted, &text) // It is valid.
	return text
}

func (f format) write(n *node) []byte {
	var out bytes.Buffer
	if f == jsonFormat {
		n.writeJSON(&out)
	} else {
		n.writeMsgpack(&out, msgpack.NewEncoder(&out))
	}
	return out.Bytes()
}

// writeMsgpack writes n to out, which is also the writer of lib and never fails.
func (n *node) writeMsgpack(out *bytes.Buffer, lib *msgpack.Encoder) {
	switch n.shape {
	case shapeScalar:
		out.Write(n.raw)
	case shapeList:
		_ = lib.EncodeArrayLen(len(n.children))
	case shapeMap:
		_ = lib.EncodeMapLen(len(n.children))
	}
	for _, child := range n.children {
		out.Write(child.key)
		child.writeMsgpack(out, lib)
	}
}

func (n *node) writeJSON(out *bytes.Buffer) {
	if n.shape == shapeScalar {
		out.Write(n.raw)
		return
	}
	brackets := "[]"
	if n.shape == shapeMap {
		brackets = "{}"
	}
	out.WriteByte(brackets[0])
	for i, child := range n.children {
		if i > 0 {
			out.WriteByte(',')
		}
		if n.shape == shapeMap {
			out.Write(child.key)
			out.WriteByte(':')
		}
		child.writeJSON(out)
	}
	out.WriteByte(brackets[1])
}

var hashSeed = maphash.MakeSeed()

// hash identifies the content of n at the first call, whatever the order of its maps.
func (n *node) hash() uint64 {
	if n.sum != 0 {
		return n.sum
	}
	n.sum = maphash.Bytes(hashSeed, n.raw) + uint64(n.shape)
	for i, child := range n.children {
		place := uint64(i)
		if n.shape == shapeMap {
			place = maphash.String(hashSeed, child.name)
		}
		n.sum += maphash.Comparable(hashSeed, [2]uint64{place, child.hash()})
	}
	return n.sum
}
