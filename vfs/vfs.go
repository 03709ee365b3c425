package vfs

import "io"

// FS is a file system. All methods may be called from any goroutine and may block on the device.
// Names are slash-separated paths.
type FS interface {
	// Create makes a new, empty file for reading and writing. It fails with fs.ErrExist when the name is
	// taken.
	Create(name string) (File, error)
	// Open opens an existing file for reading and writing. It fails with fs.ErrNotExist.
	Open(name string) (File, error)
	// Remove removes a file or an empty directory.
	Remove(name string) error
	// RemoveAll removes a directory and what is in it. It is no error when there is none.
	RemoveAll(name string) error
	// Rename gives a file or directory another name in one step, replacing a file of that name.
	Rename(from, to string) error
	// MkdirAll makes a directory and its parents; an existing one is no error. Each level it makes is
	// synced into its parent before it returns, and so is the deepest level that it finds, which a
	// killed process may have left unsynced.
	MkdirAll(dir string) error
	// List names the entries of a directory, sorted. It fails with fs.ErrNotExist.
	List(dir string) ([]string, error)
	// Stat returns a file's size in bytes. It fails with fs.ErrNotExist.
	Stat(name string) (size int64, err error)
	// SyncDir makes creations, renames and removals in a directory durable.
	SyncDir(dir string) error
	// Space returns the bytes of the device that holds dir which are free to an unprivileged user, and
	// those together with the ones in use. What is kept for others, as root's share, is in neither.
	Space(dir string) (free, total uint64, err error)
	// Lock takes an exclusive lock on a file, creating it if need be; it fails at once
	// when it is held already, by another process or by this one. Closing the result releases it.
	Lock(name string) (io.Closer, error)
}

// File is an open file. ReadAt and WriteAt may be called concurrently; the rest by one goroutine at
// a time.
type File interface {
	io.ReaderAt
	io.WriterAt
	io.Closer
	// WritevAt writes the buffers one after the other at off, as few system calls as possible. It does
	// not keep them.
	WritevAt(bufs [][]byte, off int64) (n int, err error)
	// Datasync makes the file's bytes and length durable. After an error nothing that was written
	// since the last successful call may be believed, and calling it again proves nothing.
	Datasync() error
	// Zero makes [off, off+n) zeros that are really written, not merely reserved, growing the file if
	// need be.
	Zero(off, n int64) error
	// DropCache tells the system that what has been flushed will not be read soon, so that its
	// memory can serve others. It is only a hint.
	DropCache()
	// Truncate sets the length.
	Truncate(size int64) error
	// Size returns the length.
	Size() (int64, error)
}
