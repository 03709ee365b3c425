package topics

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/ledger"
)

// errGone means that a file was closed during a read, because others replaced it or the log was
// trimmed. The reader must retry.
var errGone = errors.New("topics: the file was removed meanwhile")

// damageError reports that a file does not hold what was written to it.
type damageError struct {
	part *part
	err  error
}

func (e *damageError) Error() string {
	return fmt.Sprintf("topics: %s is damaged: %v", e.part.path, e.err)
}

// part is a file of the index, which covers a part of the log.
type part struct {
	path         string
	before, last ledger.Tip
	seed         uint32
	rows, keys   uint64
	// pages is the file offset of the first page.
	pages int64

	// recent has a slot for each page if this is one of the newest files, and is nil otherwise. A
	// page is cached once it was written, or read and verified, and never changes.
	recent atomic.Pointer[pageCache]

	mu   sync.RWMutex
	file fs.File // nil once closed
}

// pageCache holds the pages of a file, by number.
type pageCache []atomic.Pointer[[pageSize]byte]

// pageCount returns the number of pages after the head.
func (p *part) pageCount() int64 { return pagesFor(p.rows) + pagesFor(p.keys) }

// keepPages makes the file cache its pages as they are read. b holds all of them, or none.
func (p *part) keepPages(b []byte) {
	cache := make(pageCache, p.pageCount())
	for i := range len(b) / pageSize {
		cache[i].Store((*[pageSize]byte)(b[i*pageSize:]))
	}
	p.recent.Store(&cache)
}

// openPart opens a file and reads its head. An error is a *damageError, or temporary.
func openPart(fsys fs.FS, path string) (*part, *head, error) {
	p := &part{path: path}
	f, err := fsys.Open(path)
	if err != nil {
		return nil, nil, p.fault(err)
	}
	h, err := p.readHead(f)
	if err != nil {
		_ = f.Close() // it was only read
		return nil, nil, p.fault(err)
	}
	p.file = f
	return p, h, nil
}

// readHead reads the head and checks the length of the file.
func (p *part) readHead(f fs.File) (*head, error) {
	size, err := f.Size()
	if err != nil {
		return nil, err
	}
	b := make([]byte, min(size, pageSize))
	if _, err := f.ReadAt(b, 0); err != nil && err != io.EOF {
		return nil, err
	}
	n, err := headLength(b)
	if err != nil {
		return nil, err
	}
	if int64(n) > size {
		return nil, fmt.Errorf("%d bytes, expected a head of %d", size, n)
	}
	if n > len(b) {
		b = make([]byte, n)
		if _, err := f.ReadAt(b, 0); err != nil {
			return nil, err
		}
	}
	h, crc, err := decodeHead(b[:n])
	if err != nil {
		return nil, err
	}
	p.describe(&h, crc, int64(n+pageSize-1)&^(pageSize-1))
	if want := p.pages + p.pageCount()*pageSize; size != want {
		return nil, fmt.Errorf("%d bytes, expected %d", size, want)
	}
	return &h, nil
}

// encode returns the contents of a file with the given rows, which are sorted by queue, and keys.
// It updates p to describe that file.
func (p *part) encode(h *head, held []storedQueue, keys []keyRow) []byte {
	h.keys, h.queues = uint32(len(keys)), make([]headQueue, 0, len(held))
	for _, s := range held {
		h.queues = append(h.queues,
			headQueue{s.q.id, uint32(len(s.rows)), s.rows[0].offset, s.rows[len(s.rows)-1].offset + 1})
	}
	b, crc := h.encode()
	p.describe(h, crc, int64(len(b)))
	w := pageWriter{b: slices.Grow(b, int(p.pageCount())*pageSize), seed: crc}
	for _, s := range held {
		for i := range s.rows {
			s.rows[i].put(w.next())
		}
	}
	w.seal()
	keys = slices.Clone(keys)
	slices.SortFunc(keys, compareKeys)
	for i := range keys {
		keys[i].put(w.next())
	}
	w.seal()
	return w.b
}

func (p *part) describe(h *head, crc uint32, pages int64) {
	p.before, p.last, p.seed, p.rows, p.keys, p.pages = h.before, h.last, crc, h.rows(), uint64(h.keys), pages
}

// fault converts an error to a *damageError, unless it is temporary: the file may then be intact.
func (p *part) fault(err error) error {
	if isShortage(err) {
		return fmt.Errorf("topics: %s can't be read for now: %s: %w", p.path, fs.Shortage(err), err)
	}
	return &damageError{p, err}
}

// read reads and checks a page.
func (p *part) read(page int64, b *[pageSize]byte) error {
	p.mu.RLock()
	defer p.mu.RUnlock()
	if p.file == nil {
		return errGone
	}
	if _, err := p.file.ReadAt(b[:], p.pages+page*pageSize); err != nil {
		return p.fault(err)
	}
	if !checkPage(p.seed, b) {
		return p.fault(fmt.Errorf("the checksum of page %d is wrong", page))
	}
	return nil
}

func (p *part) close() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.file == nil {
		return nil
	}
	err := p.file.Close()
	p.file = nil
	return err
}

// pages reads rows of files, and keeps the last page.
type pages struct {
	part *part
	page int64
	b    [pageSize]byte
}

// row returns the bytes of row n of a page area that begins at page from.
func (c *pages) row(p *part, from int64, n uint64) ([]byte, error) {
	page := from + int64(n/rowsPerPage)
	if cache := p.recent.Load(); cache != nil {
		b := (*cache)[page].Load()
		if b == nil {
			b = new([pageSize]byte)
			if err := p.read(page, b); err != nil {
				return nil, err
			}
			(*cache)[page].Store(b)
		}
		return b[n%rowsPerPage*rowSize:][:rowSize], nil
	}
	if c.part != p || c.page != page {
		c.part = nil
		if err := p.read(page, &c.b); err != nil {
			return nil, err
		}
		c.part, c.page = p, page
	}
	return c.b[n%rowsPerPage*rowSize:][:rowSize], nil
}

func (c *pages) message(p *part, n uint64) (row, error) {
	b, err := c.row(p, 0, n)
	if err != nil {
		return row{}, err
	}
	return decodeRow(b), nil
}

func (c *pages) key(p *part, n uint64) (keyRow, error) {
	b, err := c.row(p, pagesFor(p.rows), n)
	if err != nil {
		return keyRow{}, err
	}
	return decodeKey(b), nil
}
