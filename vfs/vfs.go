package vfs

import "io"

// FS is a file system. All methods may be called from any goroutine and may block on disk I/O.
// Names are slash-separated paths.
type FS interface {
	// Create creates a new, empty file for reading and writing. It fails with fs.ErrExist if the
	// name exists.
	Create(name string) (File, error)
	// Open opens an existing file for reading and writing. It fails with fs.ErrNotExist if there is
	// no such file.
	Open(name string) (File, error)
	// Remove removes a file or an empty directory.
	Remove(name string) error
	// RemoveAll removes a directory and its contents. It returns nil if the directory does not
	// exist.
	RemoveAll(name string) error
	// Rename atomically renames a file or directory, replacing any file that already has the new
	// name.
	Rename(from, to string) error
	// MkdirAll creates a directory and its parents. It is not an error if the directory exists.
	// Before it returns, MkdirAll syncs the parent of each directory that it created. It also syncs
	// the parent of the deepest directory that already existed, because a killed process may have
	// created that directory without making it durable.
	MkdirAll(dir string) error
	// List returns the sorted names of a directory's entries. It fails with fs.ErrNotExist if there
	// is no such directory.
	List(dir string) ([]string, error)
	// Stat returns a file's size in bytes. It fails with fs.ErrNotExist if there is no such file.
	Stat(name string) (size int64, err error)
	// SyncDir makes creations, renames and removals in a directory durable.
	SyncDir(dir string) error
	// Space returns the free and total bytes of the device that holds dir. Both numbers exclude
	// unused space that the file system reserves, for example for the root user.
	Space(dir string) (free, total uint64, err error)
	// Lock takes an exclusive lock on a file, creating the file if necessary. It fails immediately
	// if this or another process holds the lock. Close the returned Closer to release the lock.
	Lock(name string) (io.Closer, error)
}

// File is an open file. ReadAt and WriteAt may be called concurrently. The other methods must be
// called by one goroutine at a time.
type File interface {
	io.ReaderAt
	io.WriterAt
	io.Closer
	// WritevAt writes the buffers one after another, starting at byte offset off, with as few
	// system calls as possible. It does not retain the buffers.
	WritevAt(bufs [][]byte, off int64) (n int, err error)
	// Datasync makes the file's contents and length durable. After an error, nothing that was
	// written since the last successful Datasync can be trusted, even if a retry succeeds.
	Datasync() error
	// Zero writes zeros to [off, off+n), growing the file if necessary. An implementation must
	// actually write the zeros, not just preallocate the space.
	Zero(off, n int64) error
	// DropCache hints that the file's synced data will not be read soon, so the system can evict it
	// from the page cache.
	DropCache()
	// Truncate sets the file's length in bytes.
	Truncate(size int64) error
	// Size returns the file's length in bytes.
	Size() (int64, error)
}
