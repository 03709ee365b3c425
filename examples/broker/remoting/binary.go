package remoting

import (
	"encoding/binary"
	"errors"
)

// The binary header, big-endian:
//
//	code i16 | language u8 | version i16 | opaque i32 | flag i32
//	n u32, remark | n u32, fields: { k u16, key, v u32, value }*

// languageGo is the header's language code for Go.
const languageGo = 9

func (c *Command) appendBinary(dst []byte) []byte {
	dst = binary.BigEndian.AppendUint16(dst, uint16(c.Code))
	if c.relayed {
		dst = binary.BigEndian.AppendUint16(append(dst, c.language), uint16(c.version))
	} else {
		dst = binary.BigEndian.AppendUint16(append(dst, languageGo), protocolVersion)
	}
	dst = binary.BigEndian.AppendUint32(dst, uint32(c.opaque))
	dst = binary.BigEndian.AppendUint32(dst, uint32(c.flag))
	dst = binary.BigEndian.AppendUint32(dst, uint32(len(c.Remark)))
	dst = append(dst, c.Remark...)
	size := len(dst)
	dst = append(dst, 0, 0, 0, 0)
	for _, f := range c.fields {
		dst = binary.BigEndian.AppendUint16(dst, uint16(len(f.name)))
		dst = append(dst, f.name...)
		dst = binary.BigEndian.AppendUint32(dst, uint32(len(f.value)))
		dst = append(dst, f.value...)
	}
	binary.BigEndian.PutUint32(dst[size:], uint32(len(dst)-size-4))
	return dst
}

func (c *Command) decodeBinary(b []byte) error {
	in := input{b: b}
	c.Code = Code(int16(in.number(2)))
	c.language, c.version = uint8(in.number(1)), int16(in.number(2))
	c.opaque, c.flag = int32(in.number(4)), int32(in.number(4))
	c.Remark = string(in.bytes(in.number(4)))
	list := input{b: in.bytes(in.number(4))}
	for len(list.b) > 0 && !list.short {
		name := string(list.bytes(list.number(2)))
		c.fields = append(c.fields, field{name, string(list.bytes(list.number(4)))})
	}
	if in.short || list.short {
		return errors.New("it is truncated")
	}
	return nil
}

// input consumes bytes from the front. short is set once a read goes past the end.
type input struct {
	b     []byte
	short bool
}

func (in *input) bytes(n uint64) []byte {
	if n > uint64(len(in.b)) {
		in.b, in.short = nil, true
		return nil
	}
	taken := in.b[:n]
	in.b = in.b[n:]
	return taken
}

func (in *input) number(size uint64) (n uint64) {
	for _, b := range in.bytes(size) {
		n = n<<8 | uint64(b)
	}
	return n
}
