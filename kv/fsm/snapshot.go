package fsm

import (
	"bufio"
	"errors"
	"io"
	"strings"
	"sync/atomic"

	"github.com/ledgerkv/ledgerkv/statemachine"
)

// snapshotMagic precedes the machine's bytes (docs/internals/format/snapshots.md, "State machines of package fsm").
const snapshotMagic = "LKVFSM\x00\x01"

var (
	errAbandoned = errors.New("fsm: the node has abandoned this snapshot")
	errExited    = errors.New("fsm: Snapshot ended its goroutine without returning")
	errForeign   = errors.New("fsm: the group's snapshot was not written by package fsm; check the group's ID and name")
)

// image streams a snapshot. The machine writes it to a pipe, on a goroutine that Close waits for.
type image struct {
	applied   statemachine.Index
	pipe      *io.PipeReader
	chunk     []byte
	abandoned atomic.Bool
	done      chan struct{}
}

// Image begins a snapshot. The applier calls it during its turn.
func (m *adapter) Image() (statemachine.Image, error) {
	if err := m.failed(); err != nil {
		return nil, err
	}
	write, release := m.state.Snapshot, func() {}
	if freezer, ok := m.state.(Freezer); ok {
		err := protect("Freeze", func() error {
			write = freezer.Freeze()
			return nil
		})
		if err != nil {
			return nil, m.fail(err)
		}
	} else {
		m.gate.setSnapshotting(true)
		release = func() { m.gate.setSnapshotting(false) }
	}
	r, w := io.Pipe()
	img := &image{
		applied: m.applied, pipe: r, chunk: make([]byte, statemachine.ImageChunkBytes), done: make(chan struct{}),
	}
	go func() {
		buffered, err := bufio.NewWriterSize(w, statemachine.ImageChunkBytes), errExited
		defer func() {
			if err != nil && !img.abandoned.Load() {
				m.fail(err)
			}
			release() // before the flush, so that a small state does not wait for the disk
			if err == nil {
				err = buffered.Flush()
			}
			w.CloseWithError(err)
			close(img.done)
		}()
		_, _ = buffered.WriteString(snapshotMagic) // it fits into the buffer
		err = protect("Snapshot", func() error { return write(buffered) })
	}()
	return img, nil
}

func (img *image) Applied() statemachine.Index { return img.applied }

func (img *image) Next() ([]byte, error) {
	n, err := io.ReadFull(img.pipe, img.chunk)
	if err == io.ErrUnexpectedEOF { // the last chunk; protect wraps such an error of the machine
		err = nil
	}
	return img.chunk[:n], err
}

func (img *image) Close() error {
	img.abandoned.Store(true)
	img.pipe.CloseWithError(errAbandoned)
	<-img.done
	return nil
}

// Restore returns only the errors of chunks, after which the node tries another snapshot. That would
// not help against a failure of the machine, so such a failure stops the replica at the next TryEnter.
func (m *adapter) Restore(chunks statemachine.ChunkSource) error {
	r := &chunkReader{chunks: chunks}
	var magic strings.Builder
	_, _ = io.CopyN(&magic, r, int64(len(snapshotMagic)))
	if magic.String() != snapshotMagic {
		m.fail(errForeign)
	}
	if m.failed() == nil {
		m.fail(protect("Restore", func() error { return m.state.Restore(r) }))
	}
	// The snapshot is verified only when it has been read to its end.
	_, err := io.Copy(io.Discard, r)
	return err
}

// chunkReader reads chunks as a stream. Its first error is final.
type chunkReader struct {
	chunks statemachine.ChunkSource
	rest   []byte
	err    error
}

func (r *chunkReader) Read(p []byte) (int, error) {
	for len(r.rest) == 0 && r.err == nil {
		r.rest, r.err = r.chunks.Next()
	}
	if r.err != nil {
		return 0, r.err
	}
	n := copy(p, r.rest)
	r.rest = r.rest[n:]
	return n, nil
}
