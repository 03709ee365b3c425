package archive

import "context"

// MaxFileBytes limits the size of a file in an archive. Backup starts a new snapshot or log file
// once the current one has reached 8 MiB.
const MaxFileBytes = 128 << 20

// Storage holds the files of one archive. File names are relative and slash-separated. The methods
// must be safe for concurrent use, and a call must see the effect of every call that returned
// before it began. Package archivetest has conformance tests for implementations.
//
// A node makes many calls at a time. It takes an error that wraps neither fs.ErrNotExist nor fs.ErrPermission for
// possible throttling: it then makes fewer calls, and may repeat the one that has failed.
type Storage interface {
	// Put creates or replaces a file, atomically and durably. It must not retain the data slice.
	// If the caller may only read the archive, the error should wrap fs.ErrPermission.
	Put(ctx context.Context, name string, data []byte) error
	// Get returns a file's content. The error wraps fs.ErrNotExist if there is no such file. If a
	// file is larger than MaxFileBytes, Get may return just its first MaxFileBytes+1 bytes.
	Get(ctx context.Context, name string) ([]byte, error)
	// List returns the names of all files in a directory and its subdirectories, in any order. Each
	// name includes the directory, as in "data/file". The list is empty if there is no such
	// directory. The directory "." is listed only to refresh a cache of missing names, as NFS has one. A
	// storage without such a cache may return nothing or an error for it.
	List(ctx context.Context, dir string) ([]string, error)
	// Delete removes a file. It returns nil if the file does not exist.
	Delete(ctx context.Context, name string) error
}

// Sizer is an optional interface of a Storage. It lets [Archive.Check] find truncated files.
type Sizer interface {
	// Sizes is like Storage.List, and returns each file's size in bytes by its name. If it fails with
	// errors.ErrUnsupported, the archive uses List.
	Sizes(ctx context.Context, dir string) (map[string]int64, error)
}
