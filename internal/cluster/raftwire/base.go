package raftwire

import (
	"encoding/binary"
	"fmt"

	"github.com/ledgerkv/ledgerkv/raft"
)

// MaxBaseBytes bounds an encoded base, which holds a configuration.
const MaxBaseBytes = 1 << 20

const baseFixedBytes = 8 + 8 + 8 + 4 + 4 + 8

// AppendBase encodes a base. The configuration extends to the end of the encoding, so the caller
// must store the length.
func AppendBase(dst []byte, b raft.Base) []byte {
	dst = binary.LittleEndian.AppendUint64(dst, uint64(b.ID.Index))
	dst = binary.LittleEndian.AppendUint64(dst, uint64(b.ID.Term))
	dst = binary.LittleEndian.AppendUint64(dst, uint64(b.Position))
	dst = binary.LittleEndian.AppendUint32(dst, b.Checksum)
	dst = binary.LittleEndian.AppendUint32(dst, b.Format)
	dst = binary.LittleEndian.AppendUint64(dst, uint64(b.LogTime))
	return raft.AppendConfiguration(dst, b.Configuration)
}

// DecodeBase decodes what AppendBase wrote. Snapshot files store this encoding, so it must not change.
func DecodeBase(src []byte) (raft.Base, error) {
	if len(src) < baseFixedBytes {
		return raft.Base{}, fmt.Errorf("a base takes at least %d bytes, found %d", baseFixedBytes, len(src))
	}
	le := binary.LittleEndian
	b := raft.Base{
		ID:       raft.EntryID{Index: raft.Index(le.Uint64(src)), Term: raft.Term(le.Uint64(src[8:]))},
		Position: raft.Position(le.Uint64(src[16:])),
		Checksum: le.Uint32(src[24:]),
		Format:   le.Uint32(src[28:]),
		LogTime:  int64(le.Uint64(src[32:])),
	}
	var err error
	if b.Configuration, err = raft.DecodeConfiguration(src[baseFixedBytes:]); err != nil {
		return raft.Base{}, fmt.Errorf("the base's configuration: %w", err)
	}
	return b, nil
}
