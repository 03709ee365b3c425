package codec

import (
	"encoding/binary"
	"errors"

	"github.com/ledgerkv/ledgerkv/raft"
)

// ErrMalformed means that the input is not the encoding of the expected record.
var ErrMalformed = errors.New("the record is malformed, or comes from a later release")

// Coder writes fields or reads them. Encoding never modifies a field.
type Coder struct {
	// Format is for records whose fields depend on a version. The Coder only carries it.
	Format uint8

	b        []byte
	decoding bool
	failed   bool
}

// Encode returns the encoding of the fields that code visits.
func Encode(code func(*Coder)) []byte {
	var c Coder
	code(&c)
	return c.b
}

// Decode sets the fields that code visits, which must use up b. They share no memory with b.
func Decode(b []byte, code func(*Coder)) error {
	c := Coder{b: b, decoding: true}
	code(&c)
	if c.failed || len(c.b) > 0 {
		return ErrMalformed
	}
	return nil
}

// Uint codes an integer as a varint.
func Uint[T ~uint8 | ~uint16 | ~uint32 | ~uint64](c *Coder, v *T) {
	if !c.decoding {
		c.b = binary.AppendUvarint(c.b, uint64(*v))
		return
	}
	x, n := binary.Uvarint(c.b)
	if n <= 0 || uint64(T(x)) != x {
		c.failed = true
		return
	}
	c.b = c.b[n:]
	*v = T(x)
}

// Flags codes booleans as the bits of one integer, lowest first.
func Flags(c *Coder, flags ...*bool) {
	var bits uint64
	for i, f := range flags {
		if *f {
			bits |= 1 << i
		}
	}
	Uint(c, &bits)
	if c.decoding {
		c.failed = c.failed || bits>>len(flags) != 0
		for i, f := range flags {
			*f = bits&(1<<i) != 0
		}
	}
}

// length codes the number of items that follow. Each item takes at least one byte.
func (c *Coder) length(n int) int {
	count := uint64(n)
	Uint(c, &count)
	if c.failed || (c.decoding && count > uint64(len(c.b))) {
		c.failed = true
		return 0
	}
	return int(count)
}

// String codes a length and that many bytes.
func String[T ~string](c *Coder, s *T) {
	n := c.length(len(*s))
	if !c.decoding {
		c.b = append(c.b, *s...)
		return
	}
	*s = T(c.b[:n])
	c.b = c.b[n:]
}

// UUID codes 16 bytes.
func UUID[T ~[16]byte](c *Coder, u *T) {
	switch raw := [16]byte(*u); {
	case !c.decoding:
		c.b = append(c.b, raw[:]...)
	case len(c.b) < len(raw):
		c.failed = true
	default:
		*u = T(c.b)
		c.b = c.b[len(raw):]
	}
}

// List codes a length and that many items.
func List[T any](c *Coder, list *[]T, item func(*Coder, *T)) {
	for i, n := 0, c.length(len(*list)); i < n && !c.failed; i++ {
		if c.decoding {
			*list = append(*list, *new(T))
		}
		item(c, &(*list)[i])
	}
}

// Record is a pointer to a struct that codes its fields.
type Record[T any] interface {
	*T
	// Code visits the fields in the order of their encoding.
	Code(*Coder)
}

// Records codes a list of records.
func Records[T any, P Record[T]](c *Coder, list *[]T) {
	List(c, list, func(c *Coder, item *T) { P(item).Code(c) })
}

// Optional codes a flag, and the record if it is not nil.
func Optional[T any, P Record[T]](c *Coder, record **T) {
	present := *record != nil
	Flags(c, &present)
	if !present {
		return
	}
	if c.decoding {
		*record = new(T)
	}
	P(*record).Code(c)
}

// Configuration codes a configuration as a string, which is empty if there are no members.
func Configuration(c *Coder, members *raft.Configuration) {
	var raw string
	if len(members.Members) > 0 {
		raw = string(raft.AppendConfiguration(nil, *members))
	}
	String(c, &raw)
	if c.decoding && raw != "" {
		decoded, err := raft.DecodeConfiguration([]byte(raw))
		c.failed = c.failed || err != nil
		*members = decoded
	}
}
