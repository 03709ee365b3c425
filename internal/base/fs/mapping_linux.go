//go:build amd64 || arm64

package fs

import (
	"runtime/debug"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
	"unsafe"
)

const (
	// maxMappedRead is the longest read from a mapping. For longer ones, the system call is a small part of the cost.
	maxMappedRead = 32 << 10
	// maxMappedBytes limits the mappings of the process together, and so their page tables.
	maxMappedBytes = 4 << 30
	// A survey of the cached pages is used for surveyLife. The next one is taken after readsPerSurvey further reads, so
	// a file that is read rarely, or is open only briefly, is never mapped.
	surveyLife     = time.Second
	readsPerSurvey = 256
)

var (
	mappedBytes atomic.Int64
	pageBytes   = int64(syscall.Getpagesize())
)

// Mapping copies short ranges of a file without a system call. It reads only pages that were in the page cache a moment
// ago: a goroutine that waits for the disk in a page fault keeps its processor, and holds up the garbage collector.
// A nil Mapping copies nothing.
type Mapping struct {
	file *osFile
	size int64
	// reads counts the calls of Copy that have found no current survey.
	reads  atomic.Uint32
	latest atomic.Pointer[survey]

	mu   sync.Mutex
	data []byte // nil until the first survey
}

// survey is the result of mincore(2) for data.
type survey struct{ data, cached []byte }

// Map implements Mappable.
func (o *osFile) Map(size int64) *Mapping { return &Mapping{file: o, size: size} }

// Copy fills dst with the bytes at off, and reports whether it did. Otherwise the caller reads the file, which also
// tells it of any I/O error. Copy is safe for concurrent use.
func (m *Mapping) Copy(dst []byte, off int64) bool {
	end := off + int64(len(dst))
	if m == nil || len(dst) > maxMappedRead || end > m.size {
		return false
	}
	s := m.latest.Load()
	if s == nil {
		if m.reads.Add(1)%readsPerSurvey == 0 {
			m.takeSurvey()
		}
		return false
	}
	for page := off / pageBytes; page*pageBytes < end; page++ {
		if s.cached[page]&1 == 0 {
			return false
		}
	}
	return copyUnlessFault(dst, s.data[off:end])
}

// copyUnlessFault survives the SIGBUS of a page that was evicted and can't be read again, or that was truncated.
func copyUnlessFault(dst, src []byte) (copied bool) {
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() { _ = recover() }()
	copy(dst, src)
	return true
}

func (m *Mapping) takeSurvey() {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.data == nil && !m.open() {
		return
	}
	s := &survey{data: m.data, cached: make([]byte, (m.size+pageBytes-1)/pageBytes)}
	_, _, errno := syscall.Syscall(syscall.SYS_MINCORE,
		uintptr(unsafe.Pointer(&s.data[0])), uintptr(m.size), uintptr(unsafe.Pointer(&s.cached[0])))
	if errno == 0 {
		m.latest.Store(s)
		time.AfterFunc(surveyLife, func() { m.latest.CompareAndSwap(s, nil) })
	}
}

// open maps the file, and reports whether it could. REQUIRES: mu.
func (m *Mapping) open() bool {
	if mappedBytes.Add(m.size) <= maxMappedBytes {
		_ = m.file.raw.Control(func(fd uintptr) {
			m.data, _ = syscall.Mmap(int(fd), 0, int(m.size), syscall.PROT_READ, syscall.MAP_SHARED)
		})
	}
	if m.data == nil {
		mappedBytes.Add(-m.size)
		return false
	}
	// Otherwise the fault of one evicted page would read up to a megabyte around it.
	_ = syscall.Madvise(m.data, syscall.MADV_RANDOM)
	return true
}

// Close unmaps the file. It must follow the last call of Copy.
func (m *Mapping) Close() {
	if m == nil || m.data == nil {
		return
	}
	_ = syscall.Munmap(m.data) // It fails only for a range that is not mapped.
	mappedBytes.Add(-m.size)
	m.data = nil
	m.latest.Store(nil)
}
