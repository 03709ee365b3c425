package snapshot

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	iofs "io/fs"
	"os"
	"path"
	"syscall"

	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/statemachine"
)

// checkpointCursor is a position in the chunks of a checkpoint, which can only be produced in order.
type checkpointCursor struct {
	// source is nil before the first read, and after a failed one.
	source statemachine.Image
	next   uint32
}

func (c *checkpointCursor) close() {
	if c.source != nil {
		_ = c.source.Close() // It was only read.
	}
	*c = checkpointCursor{}
}

// openCheckpoint is Reader.open for a checkpoint. The engine's files are opened by the first read.
func (r *Reader) openCheckpoint() (err error) {
	if r.store.checkpointer == nil {
		return fmt.Errorf("snapshot: opening %s: %w", r.path, errNoCheckpointer)
	}
	r.layout, err = r.store.checkpointLayout(r.image.name)
	return err
}

// rewind moves a cursor to the first chunk.
func (r *Reader) rewind(c *checkpointCursor) error {
	c.close()
	source, err := r.store.checkpointer.OpenCheckpoint(r.path)
	if err != nil {
		return r.checkpointError(err)
	}
	c.source = source
	found := source.Applied()
	if found != r.image.index { // An engine may take a truncated file for an earlier state.
		c.close()
		return r.checkpointError(fmt.Errorf("expected the state at entry %d, found entry %d", r.image.index, found))
	}
	return nil
}

// readCheckpoint returns a chunk that is valid until the cursor's next use, or io.EOF.
func (r *Reader) readCheckpoint(c *checkpointCursor, number uint32) (data []byte, err error) {
	if r.closed {
		return nil, fmt.Errorf("snapshot: reading %s: %w", r.path, os.ErrClosed)
	}
	if c.source == nil || c.next > number {
		if err := r.rewind(c); err != nil {
			return nil, err
		}
	}
	for ; c.next <= number; c.next++ {
		data, err = c.source.Next()
		if err == io.EOF {
			return nil, err
		}
		if err != nil {
			c.close()
			return nil, r.checkpointError(err)
		}
	}
	return data, nil
}

func (r *Reader) nextOfCheckpoint() ([]byte, error) {
	data, err := r.readCheckpoint(&r.inOrder, r.next)
	if err == nil {
		r.next++
	}
	return data, err
}

func (r *Reader) chunkOfCheckpoint(number uint32) (Chunk, error) {
	data, err := r.readCheckpoint(&r.byNumber, number)
	if err == io.EOF {
		return Chunk{}, fmt.Errorf("snapshot: %s has no chunk %d", r.path, number)
	}
	if err != nil {
		return Chunk{}, err
	}
	return newChunk(number, bytes.Clone(data)), nil
}

// measureCheckpoint counts the chunks and their bytes. A chunk that can't be read is the last that
// counts, so that the caller meets the error.
func (r *Reader) measureCheckpoint() {
	m := &r.layout.meta
	m.Bytes = 0
	for {
		data, err := r.readCheckpoint(&r.byNumber, m.Chunks)
		if err == io.EOF {
			return
		}
		m.Chunks++
		m.Bytes += uint64(len(data))
		if err != nil {
			return
		}
	}
}

// checkpointError converts an engine's error, and marks the checkpoint as damaged unless the error is
// temporary. The result does not wrap err, which would be taken for a failure of the running engine.
func (r *Reader) checkpointError(err error) error {
	if err == nil {
		return nil
	}
	if errors.Is(err, statemachine.ErrNoSpace) || errors.Is(err, ErrNoSpace) {
		return fmt.Errorf("snapshot: reading %s: %w: %v", r.path, ErrNoSpace, err)
	}
	fault := corrupt(r.path, 0, "%v", err)
	// After an error of the system the files may be intact, so a recovery must not give them up.
	if errno, ok := errors.AsType[syscall.Errno](err); ok && !errors.Is(errno, iofs.ErrNotExist) {
		fault = fmt.Errorf("snapshot: reading %s: %w: %v", r.path, errno, err)
	} else if errors.Is(err, iofs.ErrPermission) {
		fault = fmt.Errorf("snapshot: reading %s: %w: %v", r.path, iofs.ErrPermission, err)
	}
	if _, err := r.store.fsys.Stat(path.Join(r.path, baseFileName)); errors.Is(err, fs.ErrNotExist) {
		fault = fmt.Errorf("snapshot: reading: %w", err) // A running node has removed it from under a View.
	}
	r.store.markDamaged(r.image, fault)
	return fault
}
