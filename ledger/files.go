package ledger

import (
	"errors"
	"sync"

	"github.com/ledgerkv/ledgerkv/internal/base/fs"
)

// idleReadFiles returns how many unused segment files are kept open for later reads. Each page of a sparse stream reads
// from many segments, so that is more if files are plentiful.
// Tiny segments are for simulations, which must not depend on the machine.
func idleReadFiles(segmentSize uint64) int {
	if fs.MaxFiles() < 1<<14 || segmentSize < 1<<20 {
		return 4
	}
	return 16
}

// readFile is a segment file that is open for reading.
type readFile struct {
	segmentID
	f    fs.File
	path string
	// mapping is for Peek, and may be nil. It ends when f is closed, so a pin protects it too.
	mapping *fs.Mapping
	// pins counts the current readers. retired is set if the file is no longer part of the log; it
	// uses disk space until it is closed. Guarded by the cache's mutex.
	pins    int
	retired bool
	// replaced is set if a repair has put another file at this path.
	replaced bool
}

func (rf *readFile) close() error {
	rf.mapping.Close()
	return rf.f.Close()
}

// fileCache holds the segment files that are open for reading. A pinned file is not recycled, so
// its bytes don't change.
type fileCache struct {
	fs    fs.FS
	names layout
	keep  int // see idleReadFiles
	// fileBytes is the size of a full segment's file.
	fileBytes int64

	mu     sync.Mutex
	open   []*readFile // the most recently used last
	closed bool
}

// get returns a pinned segment file, and opens it if necessary. It fails with fs.ErrNotExist if the
// file has been removed, and with fs.ErrNoSpace if it temporarily can't be opened.
func (c *fileCache) get(epoch uint32, number uint64) (*readFile, error) {
	key := segmentID{epoch: epoch, number: number}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed {
		return nil, ErrClosed
	}
	for n, rf := range c.open {
		if rf.segmentID == key && !rf.replaced {
			c.open = append(append(c.open[:n], c.open[n+1:]...), rf)
			rf.pins++
			return rf, nil
		}
	}
	path := c.names.segment(epoch, number)
	f, err := c.fs.Open(path)
	if errors.Is(err, fs.ErrNoSpace) {
		c.closeIdle(0) // the process may be out of file descriptors
		f, err = c.fs.Open(path)
	}
	if err != nil {
		return nil, err
	}
	rf := &readFile{segmentID: key, f: f, path: path, mapping: fs.Map(f, c.fileBytes), pins: 1}
	c.open = append(c.open, rf)
	return rf, nil
}

// release unpins a file.
func (c *fileCache) release(rf *readFile) {
	c.mu.Lock()
	defer c.mu.Unlock()
	rf.pins--
	keep := c.keep
	if c.closed {
		keep = 0
	}
	c.closeIdle(keep)
}

// closeIdle closes the unpinned files that are retired, and the least recently used unpinned files
// beyond keep. Close errors are harmless, because the files were only read.
func (c *fileCache) closeIdle(keep int) {
	idle := 0
	for n := len(c.open) - 1; n >= 0; n-- {
		if rf := c.open[n]; rf.pins == 0 {
			if idle++; idle > keep || rf.retired || rf.replaced {
				_ = rf.close()
				c.open = append(c.open[:n], c.open[n+1:]...)
			}
		}
	}
}

// closeAllIdle closes all unpinned files.
func (c *fileCache) closeAllIdle() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.closeIdle(0)
}

// retireAll closes the files of a ledger directory that is no longer part of the log, each as soon
// as it has no readers.
func (c *fileCache) retireAll(epoch uint32) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, rf := range c.open {
		rf.retired = rf.retired || rf.epoch == epoch
	}
	c.closeIdle(c.keep)
}

// forget makes the next reader open a file by its name again.
func (c *fileCache) forget(d segmentID) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, rf := range c.open {
		rf.replaced = rf.replaced || rf.segmentID == d
	}
	c.closeIdle(c.keep)
}

// retire closes a file permanently, so that it may be recycled. It returns false if the file still
// has readers; the last reader's release then closes it.
func (c *fileCache) retire(d segmentID) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	for n, rf := range c.open {
		if rf.segmentID == d && !rf.replaced {
			if rf.pins > 0 {
				rf.retired = true
				return false
			}
			_ = rf.close()
			c.open = append(c.open[:n], c.open[n+1:]...)
			break
		}
	}
	return true
}

// held returns the files that are no longer part of the log, but use disk space until their readers
// release them.
func (c *fileCache) held() (held []segmentID) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, rf := range c.open {
		if rf.retired {
			held = append(held, rf.segmentID)
		}
	}
	return held
}

// close closes all unpinned files. The others are closed when they are released.
func (c *fileCache) close() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.closed = true
	var errs []error
	for n := len(c.open) - 1; n >= 0; n-- {
		if rf := c.open[n]; rf.pins == 0 {
			errs = append(errs, rf.close())
			c.open = append(c.open[:n], c.open[n+1:]...)
		}
	}
	return errors.Join(errs...)
}
