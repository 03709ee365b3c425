package message

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"net/netip"
	"slices"
	"time"
)

// A record, big-endian, with IPv4 hosts:
//
//	 0 size u32              28 physical offset i64    64 store host: IP, port u32
//	 4 magic                 36 system flag i32        72 reconsume times i32
//	 8 CRC-32 of the body    40 born time, ms i64      76 prepared transaction offset i64
//	12 queue id i32          48 born host: IP, port    84 n u32, body
//	16 flag i32              56 store time, ms i64        n u8, topic
//	20 queue offset i64                                   n u16, properties
const (
	magic            = 0xDAA320A7
	queueOffsetAt    = 20
	positionAt       = 28
	sysFlagAt        = 36
	bodyAt           = 84
	smallestRecord   = bodyAt + 4 + 1 + 2
	maxTopicBytes    = 127
	maxPropertyBytes = 1<<15 - 1
)

// Message is a message as the log holds it.
type Message struct {
	Topic string
	Queue int32
	// Offset is the message's number in its queue.
	Offset int64
	// Position is the record's position in the log, or 0 until it is appended.
	Position int64
	// Flag is the producer's; SysFlag says how the body is compressed, and whether the message belongs
	// to a transaction.
	Flag, SysFlag int32
	Born, Stored  time.Time
	// BornHost sent the message, and StoreHost stored it. Of an IPv6 address, only the port is kept.
	BornHost, StoreHost netip.AddrPort
	// Reconsumed is the number of times that a consumer has sent the message back.
	Reconsumed int32
	Body       []byte
	Properties Properties
}

// ErrTooLong means that a topic or properties do not fit a record.
var ErrTooLong = errors.New("too long for a message")

// layoutFlags are the bits of the system flag that announce IPv6 hosts or a nested batch. Records
// here have neither, and a consumer that saw such a bit would misread the whole response.
const layoutFlags = 0xf0

// ClearLayoutFlags repairs a record that was stored with a producer's layout flags.
func ClearLayoutFlags(record []byte) { record[sysFlagAt+3] &^= layoutFlags }

// Check returns an error that wraps ErrTooLong if the message does not fit a record.
func (m *Message) Check() error {
	if len(m.Topic) == 0 || len(m.Topic) > maxTopicBytes {
		return fmt.Errorf("%w: a topic has 1 to %d bytes, found %d", ErrTooLong, maxTopicBytes, len(m.Topic))
	}
	if len(m.Properties) > maxPropertyBytes {
		return fmt.Errorf("%w: the properties of a message take %d bytes at most, found %d",
			ErrTooLong, maxPropertyBytes, len(m.Properties))
	}
	return nil
}

// Append appends the record to dst. It fails with ErrTooLong.
func (m *Message) Append(dst []byte) ([]byte, error) {
	if err := m.Check(); err != nil {
		return nil, err
	}
	size := smallestRecord + len(m.Body) + len(m.Topic) + len(m.Properties)
	be := binary.BigEndian
	dst = be.AppendUint32(slices.Grow(dst, size), uint32(size))
	dst = be.AppendUint32(dst, magic)
	dst = be.AppendUint32(dst, crc32.ChecksumIEEE(m.Body)&0x7fffffff)
	dst = be.AppendUint32(dst, uint32(m.Queue))
	dst = be.AppendUint32(dst, uint32(m.Flag))
	dst = be.AppendUint64(dst, uint64(m.Offset))
	dst = be.AppendUint64(dst, uint64(m.Position))
	dst = be.AppendUint32(dst, uint32(m.SysFlag&^layoutFlags))
	dst = be.AppendUint64(dst, uint64(m.Born.UnixMilli()))
	dst = appendHost(dst, m.BornHost)
	dst = be.AppendUint64(dst, uint64(m.Stored.UnixMilli()))
	dst = appendHost(dst, m.StoreHost)
	dst = be.AppendUint32(dst, uint32(m.Reconsumed))
	dst = be.AppendUint64(dst, 0)
	dst = be.AppendUint32(dst, uint32(len(m.Body)))
	dst = append(dst, m.Body...)
	dst = append(dst, byte(len(m.Topic)))
	dst = append(dst, m.Topic...)
	dst = be.AppendUint16(dst, uint16(len(m.Properties)))
	return append(dst, m.Properties...), nil
}

func appendHost(dst []byte, host netip.AddrPort) []byte {
	ip := [4]byte{}
	if a := host.Addr().Unmap(); a.Is4() {
		ip = a.As4()
	}
	dst = append(dst, ip[:]...)
	return binary.BigEndian.AppendUint32(dst, uint32(host.Port()))
}

// SetOffset writes a message's offset in its queue into its record.
func SetOffset(record []byte, offset int64) {
	binary.BigEndian.PutUint64(record[queueOffsetAt:], uint64(offset))
}

// SetPosition writes a message's physical offset into its record.
func SetPosition(record []byte, position int64) {
	binary.BigEndian.PutUint64(record[positionAt:], uint64(position))
}

// A physical offset has the position in the log in its low 52 bits (4 PiB), and an era in the next 10.
const (
	positionBits = 52
	eraMask      = (1<<10 - 1) << positionBits
)

// SetEra writes an era, modulo 1,024, into a record that is about to be stored. Clients identify a
// message only by its physical offset. A log that has lost its end uses positions again, and a new
// era keeps a lost message from being mistaken for a new one.
func SetEra(record []byte, era int64) { SetPosition(record, era<<positionBits&eraMask) }

// PhysicalOffset returns the number by which clients identify the record stored at a position.
func PhysicalOffset(record []byte, position int64) int64 {
	return int64(binary.BigEndian.Uint64(record[positionAt:]))&eraMask | position
}

// LogPosition returns the position in the log that a physical offset refers to.
func LogPosition(physicalOffset int64) int64 { return physicalOffset &^ eraMask }

// Decode reads the first record of b and returns its size. The message shares b's memory.
func Decode(b []byte) (m Message, size int, err error) {
	v, size, err := Look(b)
	if err != nil {
		return m, 0, err
	}
	be := binary.BigEndian
	return Message{
		Queue: v.Queue, Flag: int32(be.Uint32(b[16:])), Offset: v.Offset, Position: int64(be.Uint64(b[positionAt:])),
		SysFlag: int32(be.Uint32(b[sysFlagAt:])),
		Born:    time.UnixMilli(int64(be.Uint64(b[40:]))), BornHost: host(b[48:]),
		Stored: time.UnixMilli(int64(be.Uint64(b[56:]))), StoreHost: host(b[64:]), Reconsumed: int32(be.Uint32(b[72:])),
		Body: v.Body, Topic: string(v.Topic), Properties: Properties(v.Properties),
	}, size, nil
}

// View has the fields of a record that an index needs. Its slices point into the record.
type View struct {
	Topic, Body, Properties []byte
	Queue                   int32
	Offset                  int64
}

// Look reads the first record of b as Decode does, and allocates nothing.
func Look(b []byte) (v View, size int, err error) {
	be := binary.BigEndian
	if len(b) < smallestRecord || be.Uint32(b[4:]) != magic {
		return v, 0, fmt.Errorf("expected a message's record, found %d other bytes", len(b))
	}
	size = int(be.Uint32(b))
	body := int(be.Uint32(b[bodyAt:]))
	if size > len(b) || size < smallestRecord || body < 0 || body > size-smallestRecord {
		return v, 0, fmt.Errorf("a message's record declares %d bytes with a body of %d, but %d are available",
			size, body, len(b))
	}
	rest := b[bodyAt+4+body : size]
	topic := int(rest[0])
	if len(rest) < 1+topic+2 || len(rest) != 1+topic+2+int(be.Uint16(rest[1+topic:])) {
		return v, 0, fmt.Errorf(
			"a message's record of %d bytes has inconsistent lengths for its topic and properties", size)
	}
	return View{
		Topic: rest[1 : 1+topic], Body: b[bodyAt+4 : bodyAt+4+body], Properties: rest[1+topic+2:],
		Queue: int32(be.Uint32(b[12:])), Offset: int64(be.Uint64(b[queueOffsetAt:])),
	}, size, nil
}

func host(b []byte) netip.AddrPort {
	return netip.AddrPortFrom(netip.AddrFrom4([4]byte(b)), uint16(binary.BigEndian.Uint32(b[4:])))
}

// ID returns the ID by which a message can be looked up. It encodes the broker that stored the
// message and its position in the log.
func ID(storeHost netip.AddrPort, position int64) string {
	const digits = "0123456789ABCDEF"
	id, text := make([]byte, 0, 16), make([]byte, 0, 32)
	for _, b := range binary.BigEndian.AppendUint64(appendHost(id, storeHost), uint64(position)) {
		text = append(text, digits[b>>4], digits[b&15])
	}
	return string(text)
}
