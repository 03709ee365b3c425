package snapshot

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path"

	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/raft"
)

// Reader reads a snapshot. Store.Retain does not remove the snapshot while the Reader is open.
// Reader implements statemachine.ChunkSource. It is not safe for concurrent use.
type Reader struct {
	store  *Store
	image  *image
	f      fs.File
	path   string
	layout *layout
	next   uint32
	buf    []byte
	digest digester
	// skipDigest: see SkipDigest.
	skipDigest bool
	closed     bool
	// In a checkpoint, inOrder serves Next, and byNumber serves Chunk.
	inOrder, byNumber checkpointCursor
}

// Open opens a snapshot for reading. It fails with ErrNotFound if the snapshot is not in the
// snapshot store, or is known to be damaged. It blocks on the disk.
func (s *Store) Open(m Meta) (*Reader, error) {
	s.mu.Lock()
	img := s.find(m)
	if img != nil {
		img.pins++
	}
	s.mu.Unlock()
	if img == nil {
		return nil, fmt.Errorf("%w: %v", ErrNotFound, m)
	}
	r := &Reader{store: s, image: img, path: path.Join(s.dir, img.name)}
	if err := r.open(); err != nil {
		r.Close()
		// A shortage, such as of file descriptors, is temporary. A damaged or missing file is not.
		if errors.As(err, new(*CorruptionError)) || errors.Is(err, errIdentity) || errors.Is(err, fs.ErrNotExist) {
			s.markDamaged(img, err)
			return nil, fmt.Errorf("%w: %w", ErrNotFound, err)
		}
		return nil, err
	}
	return r, nil
}

func (r *Reader) open() (err error) {
	if r.image.meta.Checkpoint {
		return r.openCheckpoint()
	}
	if r.f, err = r.store.fsys.Open(r.path); err != nil {
		return fmt.Errorf("snapshot: opening: %w", err)
	}
	if r.layout, err = r.store.checkedLayout(r.f, r.image.name); err != nil {
		return err
	}
	r.digest = newDigester(r.layout.header.raw)
	return nil
}

// Meta describes the snapshot. For a checkpoint, the first call reads all chunks to count them.
func (r *Reader) Meta() Meta {
	if r.layout.meta.Checkpoint && r.layout.meta.Chunks == 0 && !r.closed {
		r.measureCheckpoint()
	}
	return r.layout.meta.clone()
}

// Base returns Meta().Base without reading the disk.
func (r *Reader) Base() raft.Base { return r.layout.meta.clone().Base }

// Chunk reads and verifies one chunk. The caller owns the data. If reading or verifying the chunk
// fails, Chunk marks the snapshot as damaged; see [Store.Problems]. ErrNoSpace, os.ErrClosed and an
// out-of-range chunk number do not count as damage. Chunk blocks on the disk. In a checkpoint, it is fast
// only in ascending order.
func (r *Reader) Chunk(number uint32) (Chunk, error) {
	if r.layout.meta.Checkpoint {
		return r.chunkOfCheckpoint(number)
	}
	c, _, err := r.read(number, nil)
	return c, err
}

func (r *Reader) read(number uint32, buf []byte) (Chunk, []byte, error) {
	if r.closed {
		return Chunk{}, buf, fmt.Errorf("snapshot: reading %s: %w", r.path, os.ErrClosed)
	}
	if number >= r.layout.meta.Chunks {
		return Chunk{}, buf, fmt.Errorf("snapshot: %s has chunks 0 to %d, not %d",
			r.path, int64(r.layout.meta.Chunks)-1, number)
	}
	at, want := r.layout.offsets[number], r.layout.table[number]
	c, buf, err := readChunk(r.f, r.path, r.layout.size, at, r.layout.header.seed(), number, buf)
	if err == nil && (c.CRC != want.crc || len(c.Data) != int(want.length)) {
		err = corrupt(r.path, at,
			"expected chunk %d of %d bytes with CRC %08x as the trailer has it, found %d bytes with %08x",
			number, want.length, want.crc, len(c.Data), c.CRC)
	}
	if err != nil {
		if !errors.Is(err, ErrNoSpace) {
			r.store.markDamaged(r.image, err)
		}
		return Chunk{}, buf, err
	}
	return c, buf, nil
}

// SkipDigest makes Next faster: Next then verifies each chunk's checksum, but not the snapshot's
// digest. Use SkipDigest only if you verify your own hash of all chunks, as the engines
// do. SkipDigest has no effect once Next has returned a chunk.
func (r *Reader) SkipDigest() {
	if r.next == 0 {
		r.skipDigest = true
	}
}

// Next returns the chunks in order, and then io.EOF. A chunk is valid until the next call. Unless
// SkipDigest was called, Next verifies the digest of the whole snapshot before it returns io.EOF.
// Next blocks on the disk.
func (r *Reader) Next() ([]byte, error) {
	if r.layout.meta.Checkpoint {
		return r.nextOfCheckpoint()
	}
	if !r.closed && r.next == r.layout.meta.Chunks {
		if got := r.digest.digest(); got != r.layout.meta.Digest && !r.skipDigest {
			err := corrupt(r.path, 0, "expected digest %v, found %v", r.layout.meta.Digest, got)
			r.store.markDamaged(r.image, err)
			return nil, err
		}
		return nil, io.EOF
	}
	c, buf, err := r.read(r.next, r.buf)
	r.buf = buf
	if err != nil {
		return nil, err
	}
	r.next++
	if !r.skipDigest {
		r.digest.add(c)
	}
	return c.Data, nil
}

// Close releases the snapshot. It is idempotent.
func (r *Reader) Close() error {
	if r.closed {
		return nil
	}
	r.closed = true
	r.inOrder.close()
	r.byNumber.close()
	r.store.mu.Lock()
	r.image.pins--
	r.store.mu.Unlock()
	if r.f == nil {
		return nil
	}
	return r.f.Close()
}
