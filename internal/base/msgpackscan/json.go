package msgpackscan

import (
	"encoding/base64"
	"encoding/binary"
	"fmt"
	"math"
	"strconv"
	"time"
	"unicode/utf16"
)

// MaxJSONBytes limits the output of JSON.
const MaxJSONBytes = 32 << 20

// JSON converts one MessagePack value to one line of JSON. It fails if Check does, or if the result
// exceeds MaxJSONBytes.
//
// Unprintable characters are escaped, so the result is safe to print on a terminal, and invalid
// UTF-8 becomes U+FFFD. Binary data becomes a base64 string, a timestamp an RFC 3339 string in UTC,
// and another extension {"extension":TYPE,"data":BASE64}. NaN and the infinities become strings. A
// map key that is not a string becomes a string that holds its JSON.
func JSON(data []byte) ([]byte, error) { return JSONWithin(data, MaxJSONBytes) }

// JSONWithin is JSON with another limit, in bytes.
func JSONWithin(data []byte, limit int) ([]byte, error) {
	if err := Check(data); err != nil {
		return nil, err
	}
	c := converter{in: data, limit: limit}
	c.value()
	if c.full() {
		return nil, fmt.Errorf("its JSON form exceeds %.3g MiB", float64(limit)/(1<<20))
	}
	return c.out, nil
}

// converter converts input that has passed Check. It stops when the output is full.
type converter struct {
	in, out []byte
	limit   int
}

func (c *converter) full() bool { return len(c.out) > c.limit }

func (c *converter) value() {
	var t Token
	c.in, _ = t.Read(c.in)
	switch t.Kind {
	case Nil:
		c.out = append(c.out, "null"...)
	case Bool:
		c.out = strconv.AppendBool(c.out, t.Number == 1)
	case Uint:
		c.out = strconv.AppendUint(c.out, t.Number, 10)
	case Int:
		c.out = strconv.AppendInt(c.out, int64(t.Number), 10)
	case Float32:
		c.float(float64(math.Float32frombits(uint32(t.Number))), 32)
	case Float64:
		c.float(math.Float64frombits(t.Number), 64)
	case String:
		c.string(string(t.Bytes))
	case Binary:
		c.string(base64.StdEncoding.EncodeToString(t.Bytes))
	case Extension:
		c.extension(int8(t.Bytes[0]), t.Bytes[1:])
	case Array:
		c.list('[', ']', t.Number, c.value)
	case Map:
		c.list('{', '}', t.Number, c.pair)
	}
}

func (c *converter) list(opening, closing byte, count uint64, element func()) {
	c.out = append(c.out, opening)
	for i := uint64(0); i < count && !c.full(); i++ {
		if i > 0 {
			c.out = append(c.out, ',')
		}
		element()
	}
	c.out = append(c.out, closing)
}

func (c *converter) pair() {
	start := len(c.out)
	c.value()
	if !c.full() && c.out[start] != '"' {
		key := string(c.out[start:])
		c.out = c.out[:start]
		c.string(key)
	}
	c.out = append(c.out, ':')
	if !c.full() {
		c.value()
	}
}

func (c *converter) float(f float64, bits int) {
	if math.IsNaN(f) || math.IsInf(f, 0) {
		c.string(fmt.Sprint(f))
		return
	}
	c.out = strconv.AppendFloat(c.out, f, 'g', -1, bits)
}

func (c *converter) string(s string) {
	c.out = append(c.out, '"')
	for _, r := range s {
		switch {
		case c.full():
			return
		case r == '"' || r == '\\':
			c.out = append(c.out, '\\', byte(r))
		case r == '\n':
			c.out = append(c.out, `\n`...)
		case strconv.IsPrint(r):
			c.out = append(c.out, string(r)...)
		default:
			for _, unit := range utf16.AppendRune(nil, r) {
				c.out = fmt.Appendf(c.out, `\u%04x`, unit)
			}
		}
	}
	c.out = append(c.out, '"')
}

func (c *converter) extension(id int8, data []byte) {
	const timestamp = -1
	var at time.Time
	switch {
	case id == timestamp && len(data) == 4:
		at = time.Unix(int64(binary.BigEndian.Uint32(data)), 0)
	case id == timestamp && len(data) == 8:
		bits := binary.BigEndian.Uint64(data)
		at = time.Unix(int64(bits&(1<<34-1)), int64(bits>>34))
	case id == timestamp && len(data) == 12:
		at = time.Unix(int64(binary.BigEndian.Uint64(data[4:])), int64(binary.BigEndian.Uint32(data)))
	default:
		c.out = fmt.Appendf(c.out, `{"extension":%d,"data":"%s"}`, id, base64.StdEncoding.EncodeToString(data))
		return
	}
	c.string(at.UTC().Format(time.RFC3339Nano))
}
