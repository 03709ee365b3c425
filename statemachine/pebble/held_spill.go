package pebble

import (
	"fmt"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// spillPrefix and a number name a spill file.
const spillPrefix = "HELD-"

// minPageBytes is the size of a page where memory is scarcest. Each busy engine has one in memory.
const minPageBytes = 4 << 10

// spill provides the pages of the engines' logs, and moves full ones to temporary files. Those are never flushed,
// because the Raft log has the same writes. Most are deleted before the operating system writes them to disk.
//
// A page that can't be written stays in memory, which makes a fold due sooner. It is safe for concurrent use.
type spill struct {
	files     *disk
	load      *heldLoad
	pageBytes uint64
	spare     sync.Pool // of *[]byte, each with the capacity of a page

	// mu guards the writing of files.
	mu sync.Mutex
	// current is nil, or the file that takes the next page.
	current *spillFile
	created uint64
}

// spillFile is closed and removed once it has no users.
type spillFile struct {
	vfs.File
	name string
	// removed is set if the file has no name any more.
	removed bool
	size    int64 // changed under spill.mu, by a user
	// users counts the file's pages, and the reads and writes in progress. It never rises from 0.
	users atomic.Int64
}

// removeSpillFiles removes the files that a crash has left behind. Nothing depends on that.
func removeSpillFiles(fs vfs.FS, dir string) {
	names, _ := fs.List(dir)
	for _, name := range names {
		if strings.HasPrefix(name, spillPrefix) {
			_ = fs.Remove(fs.PathJoin(dir, name))
		}
	}
}

// grow returns a page's data with capacity for n more bytes. An engine's first page grows in steps, because most
// engines hold little.
func (s *spill) grow(data []byte, n int, first bool) []byte {
	var grown []byte
	if size := 2 * (len(data) + n); first && size < int(s.pageBytes) {
		grown = make([]byte, 0, size)
	} else if spare, ok := s.spare.Get().(*[]byte); ok {
		grown = *spare
	} else {
		grown = make([]byte, 0, s.pageBytes)
	}
	s.load.pageBytes.Add(int64(cap(grown) - cap(data)))
	return append(grown, data...)
}

// isNeeded reports whether full pages should leave memory. On a full disk they don't, because Pebble needs the space.
func (s *spill) isNeeded() bool {
	return s.load.pageBytes.Load() > s.load.limits.pageBytes/8 && !s.files.health.failing.Load()
}

// write appends a page to a file, and reports whether that has worked.
func (s *spill) write(data []byte) (_ logPage, ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.current == nil || !s.current.use() {
		s.current = s.create()
	}
	f := s.current
	if f == nil {
		return logPage{}, false
	}
	page := logPage{file: f, offset: f.size}
	f.size += int64(len(data))
	s.load.fileBytes.Add(int64(len(data)))
	err := s.files.issue(func() error {
		_, err := f.WriteAt(data, page.offset)
		return err
	})
	if err != nil || f.size >= s.load.limits.fileBytes/spillFiles {
		s.current = nil
	}
	if err != nil {
		s.release(page)
	}
	return page, err == nil
}

// use adds a user, unless the file is closed.
func (f *spillFile) use() bool {
	for users := f.users.Load(); users > 0; users = f.users.Load() {
		if f.users.CompareAndSwap(users, users+1) {
			return true
		}
	}
	return false
}

// create returns a new file with one user, or nil. REQUIRES: mu.
func (s *spill) create() *spillFile {
	fs, dir := s.files.FS, s.files.dir
	// Only folds free the files, and they need space for Pebble's tables.
	needed := plentyBytes + 2*uint64(s.load.limits.fileBytes)
	if usage, err := fs.GetDiskUsage(dir); err == nil && usage.AvailBytes < needed {
		return nil
	}
	s.created++
	f := &spillFile{name: fs.PathJoin(dir, fmt.Sprint(spillPrefix, s.created))}
	err := s.files.issue(func() (err error) {
		f.File, err = fs.Create(f.name, vfs.WriteCategoryUnspecified)
		if err == nil {
			f.removed = fs.Remove(f.name) == nil // So a crash leaves nothing behind, except on Windows.
		}
		return err
	})
	if err != nil {
		return nil
	}
	f.users.Store(1)
	return f
}

// release frees a page's memory, or ends a use of its file.
func (s *spill) release(page logPage) {
	f := page.file
	if f == nil {
		s.load.pageBytes.Add(-int64(cap(page.data)))
		if cap(page.data) == int(s.pageBytes) {
			s.spare.Put(new(page.data[:0]))
		}
		return
	}
	if f.users.Add(-1) > 0 {
		return
	}
	s.load.fileBytes.Add(-f.size)
	_ = f.Close() // Nothing in it is needed any more.
	if !f.removed {
		_ = s.files.issue(func() error { return s.files.FS.Remove(f.name) }) // The next start tries again.
	}
}
