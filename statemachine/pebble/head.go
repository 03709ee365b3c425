package pebble

import (
	"encoding/binary"

	"github.com/ledgerkv/ledgerkv/statemachine"
)

// head holds the fields of a key's latest version that a write or a comparison needs.
type head struct {
	// name identifies the key by 88 bits of an unpredictable hash, of which some also select its sets.
	// A collision is as unlikely as damage that no checksum detects.
	name headName
	// body has varints: 1 more than the version count, the revision, its distance from the key's creation, the size and
	// the lease. If they don't fit, they continue in a second head, so that other keys pay nothing for large numbers.
	body [headBodyBytes]byte
}

type headName [11]byte

const (
	headBodyBytes = 13
	// headBytes is the size of a head in memory.
	headBytes = len(headName{}) + headBodyBytes
	// joinedBodyBytes is what two heads can hold. The second one's first byte is secondHead.
	joinedBodyBytes = 2*headBodyBytes - 1
)

// The first byte of a body. Any higher value also belongs to a live key.
const (
	freeHead = iota
	deletedHead
	secondHead
)

// appendHeadBody appends the varints of head.body. Only deletes and quotas need the size, so it is left out
// if it would cost another head.
func appendHeadBody(dst []byte, h *keyHead) []byte {
	if h.deleted {
		return binary.AppendUvarint(append(dst, deletedHead), uint64(h.mod))
	}
	for _, n := range [...]uint64{h.version + 1, uint64(h.mod), uint64(h.mod - h.create)} {
		dst = binary.AppendUvarint(dst, n)
	}
	with := len(appendSizeAndLease(dst, h.size, h.lease))
	without := appendSizeAndLease(dst, 0, h.lease)
	costsAHead := with > headBodyBytes && len(without) <= headBodyBytes
	if costsAHead || with > joinedBodyBytes {
		return without
	}
	return appendSizeAndLease(dst, h.size, h.lease)
}

// appendSizeAndLease appends twice the size, plus 1 if a lease follows.
func appendSizeAndLease(dst []byte, size uint32, lease uint64) []byte {
	if lease == 0 {
		return binary.AppendUvarint(dst, 2*uint64(size))
	}
	return binary.AppendUvarint(binary.AppendUvarint(dst, 2*uint64(size)+1), lease)
}

// readHeadBody decodes what appendHeadBody has encoded. ok is false if the end is missing.
func readHeadBody(body []byte) (h keyHead, ok bool) {
	ok = true
	next := func() uint64 {
		n, size := binary.Uvarint(body)
		ok = ok && size > 0
		body = body[max(size, 0):]
		return n
	}
	h.version = next() - 1
	h.mod = statemachine.Revision(next())
	if h.version == 0 {
		return keyHead{mod: h.mod, deleted: true}, ok
	}
	h.create = h.mod - statemachine.Revision(next())
	size := next()
	h.size = uint32(size / 2)
	if size%2 == 1 {
		h.lease = next()
	}
	return h, ok
}

// continues reports whether the rest of the body is in a second head.
func (h *head) continues() bool {
	_, ok := readHeadBody(h.body[:])
	return !ok
}
