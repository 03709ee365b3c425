package fs

import (
	"io"
	iofs "io/fs"
	"os"
	"syscall"
)

// osFile is an open file of the operating system. The raw connection keeps the descriptor from
// being closed and reused during a system call that package os does not offer.
type osFile struct {
	f   *os.File
	raw syscall.RawConn
}

// ReadAt implements io.ReaderAt.
func (o *osFile) ReadAt(p []byte, off int64) (int, error) {
	n, err := o.f.ReadAt(p, off)
	return n, WrapTemporary(err)
}

// WriteAt implements io.WriterAt.
func (o *osFile) WriteAt(p []byte, off int64) (int, error) {
	n, err := o.f.WriteAt(p, off)
	return n, WrapTemporary(err)
}

// WritevAt implements File.
func (o *osFile) WritevAt(bufs [][]byte, off int64) (n int, err error) {
	if off < 0 {
		return 0, o.failed("pwritev", syscall.EINVAL)
	}
	if len(bufs) == 1 {
		return o.WriteAt(bufs[0], off)
	}
	n, err = o.writev(bufs, off)
	return n, WrapTemporary(err)
}

// Datasync implements File.
func (o *osFile) Datasync() error { return WrapTemporary(o.datasync()) }

// zeros is what Zero writes. It is never changed.
var zeros [256 << 10]byte

// Zero implements File.
func (o *osFile) Zero(off, n int64) error {
	if off < 0 || n < 0 {
		return o.failed("zero", syscall.EINVAL)
	}
	for {
		m, err := o.f.WriteAt(zeros[:min(n, int64(len(zeros)))], off)
		off, n = off+int64(m), n-int64(m)
		if err != nil || n == 0 {
			return WrapTemporary(err)
		}
	}
}

// Truncate implements File.
func (o *osFile) Truncate(size int64) error { return WrapTemporary(o.f.Truncate(size)) }

// Size implements File. It seeks to the end, which disturbs nothing, as all reads and writes name
// their offset. After a stat(2) Linux gives the next write an exact modification time (since 6.13),
// so the flush of that write would have to write the inode, too.
func (o *osFile) Size() (int64, error) {
	size, err := o.f.Seek(0, io.SeekEnd)
	return size, WrapTemporary(err)
}

// Close implements io.Closer.
func (o *osFile) Close() error { return o.f.Close() }

func (o *osFile) failed(op string, err error) error {
	return &iofs.PathError{Op: op, Path: o.f.Name(), Err: err}
}
