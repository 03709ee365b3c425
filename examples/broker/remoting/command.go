package remoting

import (
	"bufio"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"io"
)

const (
	// maxFrameBytes is the largest frame that the official clients accept.
	maxFrameBytes = 16 << 20
	// maxHeaderBytes bounds the header of a frame that is read. Parsing multiplies its size.
	maxHeaderBytes = 1 << 20
	// smallFrame is the size up to which a frame's memory is allocated before its bytes arrive.
	smallFrame = 64 << 10
	// fieldCost is the memory that a parsed field takes besides its text.
	fieldCost = 64
)

// The bits of a command's flag.
const (
	flagAnswer = 1 << iota
	flagOneWay
)

// Command is a request or its answer.
type Command struct {
	Code   Code
	Remark string
	Body   []byte

	fields fields
	// opaque is the ID that matches a response to its request.
	opaque int32
	flag   int32
	// binary is set if the header is in RocketMQ's binary form instead of JSON. A response uses the
	// form of its request.
	binary bool
	// language and version identify the sender of a received command.
	language uint8
	version  int16
	// relayed is set if the command is written with them, instead of this package's own.
	relayed bool
	// size is the approximate memory that a received command takes.
	size int
	// reserved is set between Conn.Reserve and Conn.Release.
	reserved bool
}

// Answer returns a response with a code and a remark. A successful response needs no remark.
func Answer(code Code, remark string) *Command {
	return &Command{Code: code, Remark: remark}
}

// OneWay reports whether the sender expects no response.
func (c *Command) OneWay() bool { return c.flag&flagOneWay != 0 }

// jsonHeader is a header in the default wire format. Clients require extFields in every response.
type jsonHeader struct {
	Code     Code   `json:"code"`
	Language string `json:"language"`
	Version  int    `json:"version"`
	Opaque   int32  `json:"opaque"`
	Flag     int32  `json:"flag"`
	Remark   string `json:"remark"`
	Fields   fields `json:"extFields"`
}

// protocolVersion is the number of RocketMQ 5.3.3, which the broker emulates. It is from the table
// in org.apache.rocketmq.common.MQVersion.
const protocolVersion = 479

// append appends the command as a frame:
//
//	size u32 | codec u8 | header size u24 | header | body
func (c *Command) append(dst []byte) ([]byte, error) {
	begin := len(dst)
	dst = append(dst, 0, 0, 0, 0, 0, 0, 0, 0)
	codec := uint32(0)
	if c.binary {
		codec = 1
		dst = c.appendBinary(dst)
	} else {
		header := jsonHeader{c.Code, "GO", protocolVersion, c.opaque, c.flag, c.Remark, c.fields}
		if c.relayed {
			header.Language, header.Version = c.Sender()
		}
		dst = header.append(dst)
	}
	header := len(dst) - begin - 8
	dst = append(dst, c.Body...)
	size := len(dst) - begin - 4
	if size > maxFrameBytes || header >= 1<<24 {
		return nil, fmt.Errorf("a command of %d bytes does not fit a frame, which takes %d", size, maxFrameBytes)
	}
	binary.BigEndian.PutUint32(dst[begin:], uint32(size))
	binary.BigEndian.PutUint32(dst[begin+4:], codec<<24|uint32(header))
	return dst, nil
}

// readCommand reads a frame. The caller owns its body. charge is called with the memory that a
// large frame takes while it is being read.
func readCommand(r *bufio.Reader, charge func(bytes int)) (*Command, error) {
	var head [8]byte
	if _, err := io.ReadFull(r, head[:]); err != nil {
		return nil, err
	}
	size, codec, header := binary.BigEndian.Uint32(head[:]), head[4], binary.BigEndian.Uint32(head[4:])&0xffffff
	if size < 4 || size > maxFrameBytes || header > size-4 {
		return nil, fmt.Errorf("expected a frame of RocketMQ's protocol, found size %d and header size %d: "+
			"does the other side use another protocol?", size, header)
	}
	if header > maxHeaderBytes {
		return nil, fmt.Errorf("a header has at most %d bytes, found %d", maxHeaderBytes, header)
	}
	b, err := readFrame(r, int(size-4), charge)
	if err != nil {
		return nil, err
	}
	c := &Command{Body: b[header:]}
	switch codec {
	case 0:
		err = c.decodeJSON(b[:header])
	case 1:
		c.binary = true
		err = c.decodeBinary(b[:header])
	default:
		err = fmt.Errorf("expected 0 (JSON) or 1 (binary), found %d", codec)
	}
	if err != nil {
		return nil, fmt.Errorf("the header of a command: %w", err)
	}
	// The header counts twice: for its copy, into which most strings point, and for the buffers of
	// strings with escapes, which are allocated at their encoded size. Decoding can also grow a string.
	c.size = len(b) + 2*int(header) + len(c.Remark)
	for _, f := range c.fields {
		c.size += fieldCost + len(f.name) + len(f.value)
	}
	return c, nil
}

// readFrame reads size bytes. The buffer grows as they arrive, so that announcing a large frame
// takes little memory.
func readFrame(r io.Reader, size int, charge func(bytes int)) ([]byte, error) {
	const growth = 4
	first := size
	for first > smallFrame {
		first = (first + growth - 1) / growth
	}
	b := make([]byte, first)
	_, err := io.ReadFull(r, b)
	for err == nil && len(b) < size {
		filled, next := len(b), min(size, len(b)*growth)
		charge(next - filled)
		b = append(make([]byte, 0, next), b...)[:next]
		_, err = io.ReadFull(r, b[filled:])
	}
	charge(first - len(b))
	return b, err
}

func (c *Command) decodeJSON(b []byte) error {
	h, ok := readHeader(string(b))
	if !ok {
		h = jsonHeader{}
		if err := json.Unmarshal(b, &h); err != nil {
			return err
		}
	}
	c.Code, c.opaque, c.flag, c.Remark, c.fields = h.Code, h.Opaque, h.Flag, h.Remark, h.Fields
	c.language, c.version = languageCode(h.Language), int16(h.Version)
	return nil
}
