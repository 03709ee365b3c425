package importer

import (
	"bufio"
	"container/heap"
	"encoding/binary"
	"fmt"
	"io"
	"iter"
	"os"
	"slices"
)

// spool is a temporary file that is appended to, and read after flush.
type spool struct {
	file *os.File
	w    *bufio.Writer
	size int64
	// unlinked is set if the file has no name, so that it disappears even if the process is killed.
	unlinked bool
}

func newSpool() (*spool, error) {
	f, err := os.CreateTemp("", "ledgerkv-import-")
	if err != nil {
		return nil, spoolError(err)
	}
	return &spool{file: f, w: bufio.NewWriterSize(f, 256<<10), unlinked: os.Remove(f.Name()) == nil}, nil
}

func spoolError(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("a temporary file in %s ($TMPDIR), which needs space for etcd's data: %w", os.TempDir(), err)
}

func (s *spool) append(b []byte) error {
	n, err := s.w.Write(b)
	s.size += int64(n)
	return spoolError(err)
}

func (s *spool) flush() error { return spoolError(s.w.Flush()) }

// close discards the file. s may be nil.
func (s *spool) close() {
	if s == nil {
		return
	}
	_ = s.file.Close()
	if !s.unlinked {
		_ = os.Remove(s.file.Name())
	}
}

// change is a put or a delete. The value of a put is in a spool.
type change struct {
	key              []byte
	revision, create int64
	lease            int64
	// sequence numbers the changes in the order in which they were read.
	sequence int64
	// offset and size locate the value. size is -1 for a delete.
	offset, size int64
}

func (c *change) numbers() [6]*int64 {
	return [...]*int64{&c.revision, &c.create, &c.lease, &c.sequence, &c.offset, &c.size}
}

func (c *change) append(b []byte) []byte {
	for _, n := range c.numbers() {
		b = binary.AppendVarint(b, *n)
	}
	return append(binary.AppendUvarint(b, uint64(len(c.key))), c.key...)
}

// read returns io.EOF after the last change.
func (c *change) read(r *bufio.Reader) (err error) {
	for _, n := range c.numbers() {
		if *n, err = binary.ReadVarint(r); err != nil {
			return err
		}
	}
	size, err := binary.ReadUvarint(r)
	if err == nil {
		c.key = make([]byte, size)
		_, err = io.ReadFull(r, c.key)
	}
	return err
}

const (
	// runBytes is how much memory a sorter fills before it writes a sorted run.
	runBytes = 4 << 20
	// changeBytes is the memory of a change besides its key.
	changeBytes = 72
)

// sorter sorts changes that may not fit into memory: it writes sorted runs, and merges them.
type sorter struct {
	compare  func(a, b change) int
	runBytes int

	pending      []change
	pendingBytes int
	// file is nil until the first run is written. ends has the end of each run in it.
	file  *spool
	ends  []int64
	count int
}

func newSorter(compare func(a, b change) int) *sorter {
	return &sorter{compare: compare, runBytes: runBytes}
}

func (s *sorter) close() { s.file.close() }

func (s *sorter) add(c change) error {
	s.pending, s.count = append(s.pending, c), s.count+1
	if s.pendingBytes += changeBytes + len(c.key); s.pendingBytes < s.runBytes {
		return nil
	}
	return s.writeRun()
}

func (s *sorter) writeRun() (err error) {
	if s.file == nil {
		if s.file, err = newSpool(); err != nil {
			return err
		}
	}
	slices.SortFunc(s.pending, s.compare)
	var b []byte
	for i := range s.pending {
		b = s.pending[i].append(b[:0])
		if err := s.file.append(b); err != nil {
			return err
		}
	}
	s.ends, s.pending, s.pendingBytes = append(s.ends, s.file.size), nil, 0
	return s.file.flush()
}

// sorted returns all changes in order. It ends after an error.
func (s *sorter) sorted() iter.Seq2[change, error] {
	return func(yield func(change, error) bool) {
		runs, err := s.openRuns()
		missing := s.count
		for ; err == nil && runs.Len() > 0; missing-- {
			first := runs.all[0]
			if !yield(first.head, nil) {
				return
			}
			if err = first.head.read(first.rest); err == io.EOF {
				heap.Pop(runs)
				err = nil
			} else {
				heap.Fix(runs, 0)
				err = spoolError(err)
			}
		}
		if err == nil && missing > 0 { // A truncated run also ends with io.EOF.
			err = spoolError(io.ErrUnexpectedEOF)
		}
		if err != nil {
			yield(change{}, err)
		}
	}
}

func (s *sorter) openRuns() (*runHeap, error) {
	if len(s.pending) > 0 {
		if err := s.writeRun(); err != nil {
			return nil, err
		}
	}
	runs, start := &runHeap{compare: s.compare}, int64(0)
	for _, end := range s.ends {
		r := &run{rest: bufio.NewReader(io.NewSectionReader(s.file.file, start, end-start))}
		if err := r.head.read(r.rest); err != nil {
			return nil, spoolError(err)
		}
		heap.Push(runs, r)
		start = end
	}
	return runs, nil
}

// run is the unread part of a sorted run.
type run struct {
	head change
	rest *bufio.Reader
}

// runHeap is a heap.Interface of runs, by their first change.
type runHeap struct {
	compare func(a, b change) int
	all     []*run
}

func (h *runHeap) Len() int           { return len(h.all) }
func (h *runHeap) Less(i, j int) bool { return h.compare(h.all[i].head, h.all[j].head) < 0 }
func (h *runHeap) Swap(i, j int)      { h.all[i], h.all[j] = h.all[j], h.all[i] }
func (h *runHeap) Push(r any)         { h.all = append(h.all, r.(*run)) }

func (h *runHeap) Pop() any {
	last := h.all[len(h.all)-1]
	h.all = h.all[:len(h.all)-1]
	return last
}
