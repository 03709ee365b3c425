package pebble

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/ledgerkv/ledgerkv/internal/base/fs"
)

// checkpointRouter keeps the writes of a checkpoint away from the store's disk, which would take the
// checkpoint's manifest for the store's own, and wait or stop the store if it can't be written.
type checkpointRouter struct {
	*disk
	current *atomic.Pointer[checkpointFiles]
}

func (r checkpointRouter) route(name string) vfs.FS {
	if c := r.current.Load(); c != nil && (name == c.dir || strings.HasPrefix(name, c.dir+"/")) {
		return c
	}
	return r.disk
}

func (r checkpointRouter) Create(name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	return r.route(name).Create(name, category)
}

func (r checkpointRouter) OpenDir(name string) (vfs.File, error) { return r.route(name).OpenDir(name) }
func (r checkpointRouter) Link(from, to string) error            { return r.route(to).Link(from, to) }

func (r checkpointRouter) MkdirAll(dir string, perm os.FileMode) error {
	return r.route(dir).MkdirAll(dir, perm)
}

// checkpointFiles is the file system of a checkpoint that is being made in dir. Once that has failed,
// it creates nothing. So Pebble can't fall back from linking files to copying them.
type checkpointFiles struct {
	vfs.FS
	dir    string
	failed atomic.Pointer[error]
}

func (c *checkpointFiles) fail(err error) { c.failed.CompareAndSwap(nil, &err) }

func (c *checkpointFiles) err() error {
	if err := c.failed.Load(); err != nil {
		return *err
	}
	return nil
}

func (c *checkpointFiles) MkdirAll(dir string, _ os.FileMode) error {
	if err := c.err(); err != nil {
		return err
	}
	return c.FS.MkdirAll(dir, 0o700)
}

func (c *checkpointFiles) Create(name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	if err := c.err(); err != nil {
		return nil, err
	}
	file, err := c.FS.Create(name, category)
	if err != nil {
		return nil, err
	}
	return checkpointFile{File: file, files: c}, nil
}

func (c *checkpointFiles) Link(from, to string) error {
	if err := c.err(); err != nil {
		return err
	}
	if err := c.FS.Link(from, to); err != nil {
		c.fail(fmt.Errorf("%w: %w", errors.ErrUnsupported, err))
	}
	return c.err()
}

func (c *checkpointFiles) OpenDir(name string) (vfs.File, error) {
	file, err := c.FS.OpenDir(name)
	if err != nil {
		return nil, err
	}
	return checkpointFile{File: file, files: c, dir: name}, nil
}

// checkpointFile is a file or directory of a checkpoint. A failed sync fails the checkpoint, and is
// hidden from Pebble, which would panic or ignore it in some places.
type checkpointFile struct {
	vfs.File
	files *checkpointFiles
	// dir is the name of a directory, and empty for a file.
	dir string
}

func (f checkpointFile) SyncData() error { return f.Sync() }

func (f checkpointFile) Sync() error {
	err := f.File.Sync()
	if f.dir != "" {
		err = fs.DirSynced(f.dir, err)
	}
	if err != nil {
		f.files.fail(err)
	}
	return nil
}
