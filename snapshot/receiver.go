package snapshot

import (
	"errors"
	"fmt"
	"os"
	"path"

	"github.com/ledgerkv/ledgerkv/internal/base/fs"
)

// Receiver stores a snapshot from a peer, chunk by chunk, in a file that survives restarts. Finish
// with Commit or Abort, or call Close to resume later. A Receiver is not safe for concurrent use.
type Receiver struct {
	sink *sink
	meta Meta
	done bool
	// left is the data that an earlier receiver left in the file after the sink's end, or nil once
	// all of it has been checked.
	left *leftover
}

// leftover is the unchecked rest of a file of size bytes. buf is the buffer for its chunks.
type leftover struct {
	size int64
	buf  []byte
}

// BeginReceive starts or resumes receiving a snapshot. [Receiver.Check] must finish before Put or Commit is called.
// It verifies the stored chunks, and rewrites them, because a process that crashed may not have flushed them.
// BeginReceive returns ErrBusy if another Receiver is receiving the same snapshot, and fails if the snapshot belongs
// to another group. It blocks on the disk.
func (s *Store) BeginReceive(m Meta) (*Receiver, error) {
	m = m.clone()
	if m.Identity != s.identity {
		return nil, fmt.Errorf("%w: expected %v, found %v", errIdentity, s.identity, m.Identity)
	}
	if err := m.check(); err != nil || !m.HasImage() {
		return nil, fmt.Errorf("snapshot: %v can't be received: %w", m, errors.Join(ErrFrame, err))
	}
	name := fileName(m.Base.ID.Index, m.Digest, partSuffix)
	if err := s.reserve(name); err != nil {
		return nil, fmt.Errorf("snapshot: receiving %v: %w", m, err)
	}
	r := &Receiver{meta: m}
	if err := r.open(s, name); err != nil {
		s.release(name)
		return nil, fmt.Errorf("snapshot: receiving %v: %w", m, err)
	}
	return r, nil
}

// checkBytes is roughly how many bytes of existing chunks one call of Check verifies.
const checkBytes = 1 << 20

// Checking reports whether Check has more to do. No chunk can be put until it is done.
func (r *Receiver) Checking() bool { return r.left != nil }

// Check verifies a piece of the data that an earlier receiver left, and reports whether there is
// more. After an error, call Close and then BeginReceive again. It blocks on the disk.
func (r *Receiver) Check() (more bool, err error) {
	if r.left == nil {
		return false, nil
	}
	k := r.sink
	for from := k.off; r.Have() < r.meta.Chunks; {
		if k.off-from >= checkBytes {
			return true, nil
		}
		var c Chunk
		if c, r.left.buf, err = readChunk(k.f, k.path(), r.left.size, k.off, k.seed, r.Have(), r.left.buf); errors.Is(err, ErrNoSpace) {
			return false, err
		} else if err != nil {
			break // The rest is missing or torn, so it is fetched again.
		}
		if err := k.put(c); err != nil {
			return false, r.startOver(err)
		}
	}
	// The rest is unusable. Growing the file again makes its length part of the next flush.
	r.left = nil
	if err := k.f.Truncate(k.off); err != nil {
		return false, r.startOver(err)
	}
	return false, nil
}

// startOver starts over with an empty file if the existing one can't be overwritten, unless the
// cause is a lack of space.
func (r *Receiver) startOver(err error) error {
	if errors.Is(err, ErrNoSpace) {
		return err
	}
	k := r.sink
	k.f.Close()
	if rerr := k.discard(); rerr != nil {
		return errors.Join(err, rerr)
	}
	next, err := k.store.create(k.name, r.meta)
	if err != nil {
		return err
	}
	r.sink, r.left = next, nil
	return nil
}

// reserve reserves a part file for one receiver, and protects it from Retain, which holds
// Store.names while it removes files. Parts of older snapshots, and of other replicas' snapshots at
// the same entry, are removed unless they are being received. So a node that is offered one
// snapshot after another keeps only one part.
func (s *Store) reserve(name string) error {
	s.names.Lock()
	defer s.names.Unlock()
	if !s.mark(name) {
		return ErrBusy
	}
	stale, err := s.staleParts(indexInName(name))
	if err == nil {
		err = s.remove(stale)
	}
	if err != nil {
		s.release(name)
	}
	return err
}

func (s *Store) mark(name string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.receiving[name] {
		return false
	}
	s.receiving[name] = true
	return true
}

func (s *Store) release(name string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.receiving, name)
}

// open opens or creates the snapshot's part file.
func (r *Receiver) open(s *Store, name string) error {
	full := path.Join(s.dir, name)
	f, err := s.fsys.Open(full)
	if errors.Is(err, fs.ErrNotExist) {
		r.sink, err = s.create(name, r.meta)
		return err
	}
	if err != nil {
		return err
	}
	err = r.find(s, f, name)
	if err == nil {
		return nil
	}
	f.Close()
	if errors.Is(err, ErrNoSpace) {
		return err
	}
	if rerr := s.fsys.Remove(full); rerr != nil {
		return errors.Join(err, rerr)
	}
	r.sink, err = s.create(name, r.meta)
	return err
}

// create creates an empty part file.
func (s *Store) create(name string, m Meta) (*sink, error) {
	full := path.Join(s.dir, name)
	f, err := s.fsys.Create(full)
	if err != nil {
		return nil, err
	}
	k, err := s.start(f, name, m.Identity, m)
	if err == nil {
		err = s.fsys.SyncDir(s.dir)
	}
	if err != nil {
		f.Close()
		s.fsys.Remove(full)
		return nil, err
	}
	return k, nil
}

// find resumes an existing part file after its header. It fails if the file is unusable.
func (r *Receiver) find(s *Store, f fs.File, name string) error {
	full := path.Join(s.dir, name)
	size, err := f.Size()
	if err != nil {
		return err
	}
	h, err := readHeader(f, full, size)
	if err != nil {
		return err
	}
	want := encodeHeader(r.meta.Identity, r.meta.Base)
	if string(h.raw) != string(want) {
		return corrupt(full, 0, "expected the header of %v", r.meta)
	}
	if _, err := f.WriteAt(want, 0); err != nil {
		return err
	}
	r.sink, r.left = s.sinkAfter(f, name, want), &leftover{size: size}
	return nil
}

// Meta describes the snapshot.
func (r *Receiver) Meta() Meta { return r.meta.clone() }

// Have returns the number of chunks received. Chunks are numbered from 0, so the result is also the
// Chunk.Number that Put expects next.
func (r *Receiver) Have() uint32 { return uint32(len(r.sink.table)) }

// Put stores the next chunk, and does not retain its data. It returns ErrOrder if c is not the next
// chunk, and ErrChecksum if c is damaged. If writing the chunk fails with ErrNoSpace, you can call
// Put with that chunk again later. Put also flushes the file periodically. After a failed flush, or
// an error not listed here, call Close, and then call Store.BeginReceive again. Put blocks on the disk.
func (r *Receiver) Put(c Chunk) error {
	switch {
	case r.done:
		return fmt.Errorf("snapshot: putting chunk %d: %w", c.Number, os.ErrClosed)
	case c.Number != r.Have() || c.Number >= r.meta.Chunks:
		return fmt.Errorf("%w: expected chunk %d of %d, found %d", ErrOrder, r.Have(), r.meta.Chunks, c.Number)
	case len(c.Data) == 0 || len(c.Data) > maxChunkBytes || r.sink.bytes+uint64(len(c.Data)) > r.meta.Bytes:
		return fmt.Errorf("%w: chunk %d has %d bytes, %d were left of the snapshot", ErrFrame, c.Number, len(c.Data),
			r.meta.Bytes-r.sink.bytes)
	case crcOf(c.Data) != c.CRC:
		return fmt.Errorf("%w: chunk %d: expected CRC %08x, found %08x", ErrChecksum, c.Number, c.CRC, crcOf(c.Data))
	}
	err := r.sink.put(c)
	r.store().setReceiving(r.sink.bytes, r.meta.Bytes)
	return err
}

// Receiving returns how many bytes of a snapshot have arrived, and its size. Both are 0 unless a [Receiver] has
// stored a chunk and is still open. Receiving does not block.
func (s *Store) Receiving() (done, total uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.received, s.expected
}

func (s *Store) setReceiving(done, total uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.received, s.expected = done, total
}

// release lets the snapshot be received again.
func (r *Receiver) release() {
	r.store().setReceiving(0, 0)
	r.store().release(r.sink.name)
}

// Commit verifies the snapshot against its digest, makes it durable and adds it to the snapshot
// store. If chunks are missing, Commit returns ErrOrder and changes nothing. If the digest does not
// match, Commit removes the chunks and returns a *CorruptionError. Commit also removes the chunks
// if flushing them to disk fails. After any other error, call Store.BeginReceive to try again. Commit
// blocks on the disk.
func (r *Receiver) Commit() error {
	switch {
	case r.done:
		return fmt.Errorf("snapshot: committing %v: %w", r.meta, os.ErrClosed)
	case r.Have() < r.meta.Chunks:
		return fmt.Errorf("%w: committing %v: only %d chunks are here", ErrOrder, r.meta, r.Have())
	}
	if got := r.sink.meta(r.meta); !got.same(r.meta) {
		r.Abort()
		return corrupt(r.sink.path(), 0, "expected %v, found %v", r.meta, got)
	}
	r.done = true
	defer r.release()
	if err := r.sink.finish(r.meta); err != nil {
		return r.removeAfterFailedFlush(err)
	}
	return nil
}

// removeAfterFailedFlush removes the file after a failed flush, because reads may then return data that
// is not on disk.
func (r *Receiver) removeAfterFailedFlush(err error) error {
	if r.sink.failed == nil {
		return err
	}
	return errors.Join(err, r.sink.discard())
}

func (r *Receiver) store() *Store { return r.sink.store }

// Close stops receiving. It keeps the received chunks, so that Store.BeginReceive can resume even after
// a restart. However, Close removes the chunks if an earlier attempt to flush them to disk failed.
// Close does nothing after Commit or Abort.
func (r *Receiver) Close() error {
	if r.done {
		return nil
	}
	r.done = true
	defer r.release()
	return r.removeAfterFailedFlush(r.sink.f.Close())
}

// Abort stops receiving and removes the chunks. It does nothing after Commit or Close.
func (r *Receiver) Abort() {
	if r.done {
		return
	}
	r.done = true
	defer r.release()
	r.sink.f.Close()
	r.sink.discard()
}
