package snapshot

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/base/disk"
	"github.com/ledgerkv/ledgerkv/raft"
)

func sampleMeta() Meta {
	return Meta{
		Identity: Identity{Cluster: [16]byte{9, 8}, Group: 7, Incarnation: 2},
		Base: raft.Base{ID: raft.EntryID{Index: 12, Term: 3}, Position: 4096, Checksum: 77, Format: 1, LogTime: -5,
			Configuration: raft.Configuration{Members: []raft.Member{{ID: "n1", Address: "h:1", Voter: true, Priority: 2}}}},
		Chunks: 3, Bytes: 700, Digest: Digest{1, 2, 3},
	}
}

// Any content of a snapshot file is either read as a snapshot or refused. It never causes a panic,
// or an allocation for a false length.
func FuzzImageFile(f *testing.F) {
	d := disk.New(1)
	id := sampleMeta().Identity
	s, err := Open(d, "d", id)
	require.NoError(f, err)
	w, err := s.Create(sampleMeta().Base)
	require.NoError(f, err)
	require.NoError(f, w.Chunk([]byte("chunk")))
	m, err := w.Commit()
	require.NoError(f, err)
	name := "d/" + fileName(12, m.Digest, imageSuffix)
	file, err := d.Open(name)
	require.NoError(f, err)
	size, err := file.Size()
	require.NoError(f, err)
	whole := make([]byte, size)
	_, err = file.ReadAt(whole, 0)
	require.NoError(f, err)
	f.Add(whole)
	f.Add(whole[:len(whole)/2])
	f.Fuzz(func(t *testing.T, b []byte) {
		k := disk.New(2)
		require.NoError(t, k.MkdirAll("d"))
		file, err := k.Create(name)
		require.NoError(t, err)
		_, err = file.WriteAt(b, 0)
		require.NoError(t, err)
		s, err := Open(k, "d", id)
		require.NoError(t, err)
		if newest, ok := s.Newest(); ok && s.Verify(newest) == nil {
			require.Equal(t, m, newest)
		}
		m := m
		m.Chunks++
		require.NoError(t, k.Rename(name, "d/"+fileName(12, m.Digest, partSuffix)))
		r, err := s.Receive(m)
		require.NoError(t, err)
		require.NoError(t, r.Close())
	})
}
