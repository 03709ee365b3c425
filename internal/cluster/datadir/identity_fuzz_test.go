package datadir

import (
	"bytes"
	"encoding/binary"
	"hash/crc32"
	"testing"

	"github.com/stretchr/testify/require"
)

// FuzzIdentity reads bytes as a node file, as they are and with a right checksum: what is accepted
// is what would be written.
func FuzzIdentity(f *testing.F) {
	id := &Identity{Cluster: [16]byte{7}, Node: "n1", Directory: UUID{1}}
	f.Add(id.encode())
	id.Pins = []Pin{{"n2", UUID{2}}, {"n3", UUID{3}}}
	id.Admitted = true
	id.Groups = []Group{
		{ID: 1, Name: "kv", Machine: true, SegmentSize: 16 << 20},
		{ID: 2, Name: "log", SegmentSize: 64 << 20},
	}
	f.Add(id.encode())
	f.Add([]byte(identityMagic))
	f.Fuzz(func(t *testing.T, b []byte) {
		requireOneEncoding(t, b)
		if body := len(b) - 4; body > 0 {
			sealed := binary.LittleEndian.AppendUint32(bytes.Clone(b[:body]), crc32.Checksum(b[:body], castagnoli))
			requireOneEncoding(t, sealed)
		}
	})
}

func requireOneEncoding(t *testing.T, b []byte) {
	if id, err := decodeIdentity(b); err == nil {
		require.Equal(t, b, id.encode())
	}
}
