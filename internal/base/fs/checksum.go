package fs

import (
	"hash/crc32"
	"math"
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// Checksum returns sum updated with b; start with 0. The lower half is the CRC-32C, and the upper
// half the CRC-32 (IEEE). It is meant for content that may end with a CRC of its own and that
// overwrites older bytes, some of which may survive a power failure
// (docs/internals/adr/0007-two-checksums.md).
func Checksum(sum uint64, b []byte) uint64 {
	return uint64(crc32.Update(uint32(sum>>32), crc32.IEEETable, b))<<32 |
		uint64(crc32.Update(uint32(sum), castagnoli, b))
}

// Intact reports whether sum is b's Checksum. A sum without an upper half is in the older format,
// and only its lower half is compared.
func Intact(b []byte, sum uint64) bool {
	found := Checksum(0, b)
	if sum>>32 == 0 {
		found &= math.MaxUint32
	}
	return found == sum
}
