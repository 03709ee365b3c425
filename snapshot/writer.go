package snapshot

import (
	"fmt"
	"os"
	"path"

	"github.com/ledgerkv/ledgerkv/raft"
)

// Writer writes a snapshot. Finish with Commit or Abort. A Writer is not safe for concurrent use.
type Writer struct {
	sink *sink
	meta Meta
	done bool
}

// Create starts a snapshot of the state as of the log entry base.ID. The snapshot is not added to
// the snapshot store until you call [Writer.Commit]. Create blocks on the disk.
func (s *Store) Create(base raft.Base) (*Writer, error) {
	m := Meta{Identity: s.identity, Base: base}.clone()
	if err := m.check(); err != nil {
		return nil, fmt.Errorf("snapshot: creating: %w", err)
	}
	s.mu.Lock()
	s.asides++
	name := fmt.Sprintf("%016x-%d%s", uint64(base.ID.Index), s.asides, tmpSuffix)
	s.mu.Unlock()
	f, err := s.fsys.Create(path.Join(s.dir, name))
	if err != nil {
		return nil, fmt.Errorf("snapshot: creating: %w", err)
	}
	k, err := s.start(f, name, s.identity, m)
	if err != nil {
		f.Close()
		(&sink{store: s, name: name}).discard()
		return nil, err
	}
	return &Writer{sink: k, meta: m}, nil
}

// Chunk writes the next chunk, which must have 1 byte to 64 MiB. It blocks on the disk, and
// does not retain data. It returns ErrNoSpace if the disk is full. After any error, call Abort.
func (w *Writer) Chunk(data []byte) error {
	if w.done {
		return fmt.Errorf("snapshot: writing a chunk: %w", os.ErrClosed)
	}
	if len(data) == 0 || len(data) > maxChunkBytes {
		return fmt.Errorf("snapshot: a chunk takes 1 to %d bytes, found %d", maxChunkBytes, len(data))
	}
	if err := w.sink.put(newChunk(uint32(len(w.sink.table)), data)); err != nil {
		w.sink.failed = err
		return err
	}
	// Most snapshots are never read. In the page cache, they would evict the log and the engine's
	// tables.
	if flushed := w.sink.unsynced == 0; flushed {
		w.sink.f.DropCache()
	}
	return nil
}

// Commit makes the snapshot durable and adds it to the snapshot store. If an identical snapshot is
// already stored, Commit keeps that copy instead. After an error the snapshot has not been added.
// However, if the error came from flushing the directory, the snapshot may appear when the snapshot
// store is reopened. Commit blocks on the disk.
func (w *Writer) Commit() (Meta, error) {
	if w.done {
		return Meta{}, fmt.Errorf("snapshot: committing: %w", os.ErrClosed)
	}
	w.done = true
	m := w.sink.meta(w.meta)
	if err := w.sink.finish(m); err != nil {
		w.sink.discard()
		return Meta{}, err
	}
	return m.clone(), nil
}

// Abort discards the snapshot. It does nothing after Commit, so it can be deferred.
func (w *Writer) Abort() {
	if w.done {
		return
	}
	w.done = true
	w.sink.f.Close()
	w.sink.discard()
}
