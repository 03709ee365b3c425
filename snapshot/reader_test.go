package snapshot

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/base/disk"
)

// openWithWrongDigest opens a snapshot whose chunks match their checksums, but not the digest.
func openWithWrongDigest(t *testing.T) *Reader {
	s, err := Open(disk.New(1), "d", sampleMeta().Identity)
	require.NoError(t, err)
	w, err := s.Create(sampleMeta().Base)
	require.NoError(t, err)
	require.NoError(t, w.Chunk([]byte("first")))
	require.NoError(t, w.Chunk([]byte("second")))
	w.sink.digest.add(newChunk(2, []byte("not written")))
	m, err := w.Commit()
	require.NoError(t, err)
	r, err := s.Open(m)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, r.Close()) })
	return r
}

func TestSkipDigest(t *testing.T) {
	t.Run("skips the digest", func(t *testing.T) {
		r := openWithWrongDigest(t)
		r.SkipDigest()
		require.NoError(t, r.drain())
	})
	t.Run("does not skip the checksums", func(t *testing.T) {
		r := openWithWrongDigest(t)
		_, err := r.f.WriteAt([]byte("S"), r.layout.offsets[1]+chunkHeaderBytes)
		require.NoError(t, err)
		r.SkipDigest()
		require.ErrorContains(t, r.drain(), "expected CRC")
		require.Len(t, r.store.Damaged(), 1)
	})
	t.Run("is ignored after a chunk that the caller's hash may not cover", func(t *testing.T) {
		r := openWithWrongDigest(t)
		_, err := r.Next()
		require.NoError(t, err)
		r.SkipDigest()
		require.ErrorContains(t, r.drain(), "expected digest")
	})
}
