package topics

import (
	"errors"
	"path"
	"slices"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/base/fs"
)

// storeInterval is how often storeFiles checks whether the log was trimmed, and retries failed
// work, without being woken.
const storeInterval = time.Second

// recentBytes is how much of the newest files stays in memory.
const recentBytes = 64 << 20

// queuesPerLock is how many queues are changed at a time, so that queries wait for microseconds.
const queuesPerLock = 256

// storeFiles writes the files that are due and removes trimmed ones, until the index is closed.
func (x *Index) storeFiles() {
	t := time.NewTicker(storeInterval)
	defer t.Stop()
	for {
		select {
		case <-x.ctx.Done():
			return
		case <-t.C:
		case <-x.due:
		}
		_ = x.maintainFiles() // reported, and tried again
	}
}

func (x *Index) wakeStorer() {
	select {
	case x.due <- struct{}{}:
	default:
	}
}

// maintainFiles writes a file if one is due, and removes those below the log's beginning.
func (x *Index) maintainFiles() error {
	return errors.Join(x.storeIfFull(1), x.trim())
}

// storeIfFull writes a file if memory holds n times the amount at which one is due.
func (x *Index) storeIfFull(n int) error {
	if !x.isFull(n) {
		return nil
	}
	x.filesMu.Lock()
	defer x.filesMu.Unlock()
	if !x.isFull(n) { // another goroutine has just done it
		return nil
	}
	return x.store()
}

// storedQueue is the in-memory part of a queue that store writes to a file.
type storedQueue struct {
	q    *queue
	rows []row
}

// store writes the in-memory part of the index to a file. Indexing and queries continue meanwhile.
// REQUIRES: filesMu.
func (x *Index) store() error {
	x.mu.RLock()
	h := head{version: x.opts.Version, before: x.stored, last: x.tip}
	keys := x.keys[:len(x.keys):len(x.keys)]
	held := make([]storedQueue, 0, len(x.queues))
	for _, q := range x.queues {
		if len(q.rows) > 0 {
			held = append(held, storedQueue{q, q.rows})
		}
	}
	x.mu.RUnlock()
	if h.last.ID == h.before.ID {
		return nil
	}
	slices.SortFunc(held, func(a, b storedQueue) int { return compareQueues(a.q.id, b.q.id) })
	p, err := x.write(&h, held, keys)
	x.report(&x.storeErr, err,
		"topic index: no file can be written for now; indexing continues in memory, and pauses at twice the size of a file")
	if err != nil {
		return err
	}
	x.replaceRows(p, held, len(keys))
	return nil
}

// write makes a file durable and opens it.
func (x *Index) write(h *head, held []storedQueue, keys []keyRow) (*part, error) {
	p := &part{path: path.Join(x.opts.Dir, fileName{h.before.ID.Index + 1, h.last.ID.Index}.String())}
	b := p.encode(h, held, keys)
	if err := fs.WriteFileAtomic(x.opts.FS, x.opts.Dir, p.path, b); err != nil {
		return nil, errors.Join(err, x.remove(p.path+".tmp"), x.remove(p.path))
	}
	f, err := x.opts.FS.Open(p.path)
	if err != nil {
		return nil, errors.Join(err, x.remove(p.path)) // the next one covers more
	}
	p.file = f
	p.keepPages(b[p.pages:])
	return p, nil
}

// addPart adds the newest file, and frees the pages of those that are not recent any more.
// REQUIRES: the mutex.
func (x *Index) addPart(p *part) {
	x.parts = append(x.parts, p)
	kept := int64(0)
	for _, p := range slices.Backward(x.parts) {
		if kept += p.pageCount() * pageSize; kept > recentBytes && p.recent.Swap(nil) == nil {
			break // the older ones have none either
		}
	}
}

// replaceRows adds a new file to the index, and frees the rows and keys in memory that it now
// holds.
func (x *Index) replaceRows(p *part, held []storedQueue, keys int) {
	x.mu.Lock()
	x.addPart(p)
	x.stored = p.last
	x.keys = rest(x.keys, keys)
	x.messages -= int(p.rows)
	x.mu.Unlock()
	start := uint32(0)
	for some := range slices.Chunk(held, queuesPerLock) {
		x.mu.Lock()
		for _, s := range some {
			n := len(s.rows)
			s.q.runs = append(s.q.runs, run{part: p, first: s.rows[0].offset, start: start, count: uint32(n)})
			s.q.rows = rest(s.q.rows, n)
			start += uint32(n)
		}
		x.mu.Unlock()
	}
}

// rest copies the elements of s after the first n, so that the first n can be freed.
func rest[T any](s []T, n int) []T { return append([]T(nil), s[n:]...) }

// trim removes the files below the log's beginning, and the queues of which nothing is left.
func (x *Index) trim() error {
	x.filesMu.Lock()
	defer x.filesMu.Unlock()
	base := x.base()
	x.mu.RLock()
	n := 0
	for n < len(x.parts) && x.parts[n].last.ID.Index <= base.ID.Index {
		n++
	}
	gone := x.parts[:n]
	var all []*queue
	if n > 0 {
		all = make([]*queue, 0, len(x.queues))
		for _, q := range x.queues {
			all = append(all, q)
		}
	}
	x.mu.RUnlock()
	if n == 0 {
		return nil
	}
	for some := range slices.Chunk(all, queuesPerLock) {
		x.mu.Lock()
		for _, q := range some {
			for len(q.runs) > 0 && q.runs[0].part.last.ID.Index <= base.ID.Index {
				q.runs = q.runs[1:]
			}
			if len(q.runs) == 0 && len(q.rows) == 0 {
				delete(x.queues, q.id)
			}
		}
		x.mu.Unlock()
	}
	x.mu.Lock()
	x.parts = slices.Clone(x.parts[n:])
	x.mu.Unlock()
	var errs []error
	for _, p := range gone {
		errs = append(errs, p.close(), x.remove(p.path))
	}
	return errors.Join(errs...) // a file that stays is removed by the next start
}

// remove removes a file, if it is there.
func (x *Index) remove(name string) error {
	if err := x.opts.FS.Remove(name); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}
