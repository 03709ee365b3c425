package journal

import (
	"maps"
	"path"
	"strings"

	"github.com/ledgerkv/ledgerkv/internal/base/fs"
)

// Create implements fs.FS.
func (j *FS) Create(name string) (fs.File, error) {
	f, err := j.FS.Create(name)
	return j.opened(name, f, err)
}

// Open implements fs.FS.
func (j *FS) Open(name string) (fs.File, error) {
	f, err := j.FS.Open(name)
	return j.opened(name, f, err)
}

// Remove implements fs.FS.
func (j *FS) Remove(name string) error {
	return j.rename(name, "", func() error { return j.FS.Remove(name) })
}

// RemoveAll implements fs.FS.
func (j *FS) RemoveAll(name string) error {
	return j.rename(name, "", func() error { return j.FS.RemoveAll(name) })
}

// Rename implements fs.FS.
func (j *FS) Rename(from, to string) error {
	return j.rename(from, to, func() error { return j.FS.Rename(from, to) })
}

// Release makes sure that the journal holds no writes to the files below dir, and forgets those
// files. They may then be removed through the underlying file system. It blocks on the device.
// REQUIRES: their remaining handles are only read.
func (j *FS) Release(dir string) error {
	if err := j.flushErrorBelow(path.Clean(dir)); err != nil {
		return err // a checkpoint would stop the journal for all files
	}
	return j.rename(dir, "", func() error { return nil })
}

// flushErrorBelow returns the error of a failed flush of a file below dir with writes in the journal.
func (j *FS) flushErrorBelow(dir string) error {
	j.mu.Lock()
	defer j.mu.Unlock()
	for at, n := range j.inodes {
		if err := n.broken.Load(); err != nil && n.live.Load() && below(at, dir) {
			return *err
		}
	}
	return nil
}

// rename removes or renames a file. It makes sure that the journal has no writes under either name,
// because a file that is created under that name later is a different file. REQUIRES: no affected
// file is in a Sync.
func (j *FS) rename(from, to string, do func() error) error {
	from = path.Clean(from)
	if to != "" {
		to = path.Clean(to)
	}
	if j.holdsWritesTo(from) || j.holdsWritesTo(to) {
		if err := j.checkpointNow(); err != nil {
			return err
		}
	}
	if err := do(); err != nil || from == to {
		return err
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	moved := map[string]*inode{}
	for name, n := range j.inodes {
		if !below(name, from) && !below(name, to) {
			continue
		}
		delete(j.inodes, name)
		n.name = ""
		if to != "" && below(name, from) {
			n.name = to + name[len(from):]
			moved[n.name] = n
		}
	}
	maps.Copy(j.inodes, moved)
	return nil
}

// holdsWritesTo reports whether the journal holds writes to a file, or to one below a directory.
func (j *FS) holdsWritesTo(name string) bool {
	j.mu.Lock()
	defer j.mu.Unlock()
	for at, n := range j.inodes {
		if n.live.Load() && below(at, name) {
			return true
		}
	}
	return false
}

// checkpointNow makes a checkpoint, which empties the journal.
func (j *FS) checkpointNow() error {
	j.turn.mu.Lock()
	defer j.turn.mu.Unlock()
	return j.checkpoint(nil, false)
}

// below reports whether a path equals another, or lies below it.
func below(name, at string) bool {
	rest, is := strings.CutPrefix(name, at)
	return at != "" && is && (rest == "" || rest[0] == '/')
}
