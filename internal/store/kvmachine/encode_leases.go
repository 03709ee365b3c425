package kvmachine

import (
	"encoding/binary"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/session"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// appendNumbers appends the entry of a command that consists of numbers.
func appendNumbers(dst []byte, kind uint8, numbers ...uint64) []byte {
	dst = appendEnvelope(dst, 8+8*len(numbers))
	dst = append(dst, kind, 0, 0, 0, 0, 0, 0, 0)
	for _, n := range numbers {
		dst = binary.LittleEndian.AppendUint64(dst, n)
	}
	return dst
}

// AppendGrant appends the log entry that grants a lease to dst.
// REQUIRES: id is not 0, and session.ValidateTTL(ttl) returns nil.
func AppendGrant(dst []byte, id model.LeaseID, ttl time.Duration) []byte {
	return appendNumbers(dst, commandGrant, uint64(id), uint64(ttl/time.Millisecond))
}

// AppendOwnedGrant is AppendGrant for a lease that belongs to a user. It needs FormatOwners.
// REQUIRES: owner.User has 1 to kvlimit.MaxAccessNameBytes bytes.
func AppendOwnedGrant(dst []byte, id model.LeaseID, ttl time.Duration, owner session.Owner) []byte {
	dst = appendEnvelope(dst, grantSize+len(owner.User))
	dst = append(dst, commandOwnedGrant, uint8(len(owner.User)), 0, 0)
	dst = binary.LittleEndian.AppendUint32(dst, owner.MaxLeases)
	dst = binary.LittleEndian.AppendUint64(dst, uint64(id))
	dst = binary.LittleEndian.AppendUint64(dst, uint64(ttl/time.Millisecond))
	return append(dst, owner.User...)
}

// AppendRevival is AppendOwnedGrant for session.Grant.Revival. owner may be zero. It needs FormatExactLeases.
func AppendRevival(dst []byte, id model.LeaseID, ttl time.Duration, owner session.Owner) []byte {
	kind := len(dst) + envelopeHeaderSize
	dst = AppendOwnedGrant(dst, id, ttl, owner)
	dst[kind] = commandRevival
	return dst
}

// AppendRenew appends the log entry that renews leases for their full TTL to dst.
// REQUIRES: 1 to kvlimit.MaxRenewals ids, none of them 0.
func AppendRenew(dst []byte, ids ...model.LeaseID) []byte {
	dst = appendEnvelope(dst, renewHeaderSize+8*len(ids))
	dst = append(dst, commandRenew, 0, 0, 0)
	dst = binary.LittleEndian.AppendUint32(dst, uint32(len(ids)))
	for _, id := range ids {
		dst = binary.LittleEndian.AppendUint64(dst, uint64(id))
	}
	return dst
}

// AppendRevoke appends the log entry that ends a lease and deletes its keys to dst.
// REQUIRES: id is not 0.
func AppendRevoke(dst []byte, id model.LeaseID) []byte {
	return appendNumbers(dst, commandRevoke, uint64(id))
}

// AppendClock appends the log entry that advances the lease clock to a reading, in milliseconds, to
// dst. Applying it ends the expired leases. Only the leader proposes it.
func AppendClock(dst []byte, reading uint64) []byte { return appendNumbers(dst, commandClock, reading) }
