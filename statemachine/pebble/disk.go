package pebble

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"strings"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/ledgerkv/ledgerkv/internal/fs"
)

// disk is the file system as a store uses it. It adds six things:
//
//   - once the store has failed nothing is written or removed any more. A background job that tries is held until the store
//     closes (for good, when it failed before it was open), as Pebble would else try again without end;
//   - after a failure that passes, for want of space say, the next file is created after a pause only, for the same reason;
//   - the files that say which tables make up the store (the manifest and the markers) wait until that has passed, since Pebble can't
//     go on after a failed write of theirs;
//   - a directory whose sync fails, or a manifest that can't be written, ends the store, and Pebble is told nothing: it would end the process;
//   - where the file system can't say how much space is free, that is no failure;
//   - before a marker is made, the names beside it are made durable. Pebble syncs the directory once, behind a new manifest and the marker that
//     names it, and a power cut before that may keep the marker alone.
type disk struct {
	vfs.FS
	health *health
	// opened: the store is open, and there is somebody who will close it.
	opened func() bool
	// manifest says how much is durable of the manifest that was synced last, for Store.Scrub.
	manifest atomic.Pointer[manifestExtent]
}

// startTries is how often a start tries to write a vital file. Whoever starts can free space, where
// a running store has to wait for it.
const startTries = 3

// gate fails once the store has failed.
func (d *disk) gate() error {
	err := d.health.err()
	if err != nil {
		<-d.health.closing
	}
	return err
}

// issue does something to the files unless the store has failed. A store fails between two of these
// and never during one, so that nothing is written any more once somebody was told.
func (d *disk) issue(change func() error) error {
	d.health.writing.RLock()
	defer d.health.writing.RUnlock()
	if err := d.health.err(); err != nil {
		return err
	}
	return change()
}

// vital reports whether a file is one that Pebble can't do without.
func (d *disk) vital(name string) bool {
	base := d.PathBase(name)
	return strings.HasPrefix(base, "MANIFEST-") || d.marker(name)
}

// marker reports whether a file says by its name which other file counts.
func (d *disk) marker(name string) bool { return strings.HasPrefix(d.PathBase(name), "marker.") }

// syncDir makes the names in a directory durable, or ends the store.
func (d *disk) syncDir(name string) error {
	var dir vfs.File
	err := d.persist(true, func() (err error) {
		dir, err = d.OpenDir(name)
		return err
	})
	if err != nil {
		return err
	}
	return errors.Join(dir.Sync(), dir.Close())
}

// persist repeats a write until nothing is lacking for it, if the file is vital.
func (d *disk) persist(vital bool, write func() error) error {
	for tries := 1; ; tries++ {
		if err := d.gate(); err != nil {
			return err
		}
		err := d.issue(write)
		if err == nil || !vital || !passes(err) || !d.opened() && tries >= startTries || d.health.isClosing() {
			return err
		}
		d.health.failed(err)
		d.health.pause()
	}
}

// conceals ends the store when a vital file could not be written, and reports whether Pebble is
// told that it was. Pebble expects its process to end then: its tables in memory no longer agree
// with each other, and the next step of a background job may panic, on a goroutine that nobody can
// guard. As with a failed sync of a directory the job is held until the store closes, and nothing
// that follows is written.
func (d *disk) conceals(vital bool, err error) bool {
	if err == nil || !vital || !d.opened() {
		return false
	}
	_ = d.health.fail(fmt.Errorf("writing which tables make up the store: %w", err))
	<-d.health.closing
	return true
}

// unwritten stands for a vital file that could not be made.
type unwritten struct{ vfs.File }

func (unwritten) Write(p []byte) (int, error) { return len(p), nil }
func (unwritten) Sync() error                 { return nil }
func (unwritten) SyncData() error             { return nil }
func (unwritten) Close() error                { return nil }

func (d *disk) Create(name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	d.health.pause()
	vital := d.vital(name)
	file, err := d.create(name, vital, category)
	if d.conceals(vital, err) {
		return unwritten{}, nil
	}
	if err == nil && vital && !d.marker(name) {
		file = &manifestFile{File: file, disk: d, written: manifestExtent{name: d.PathBase(name)}}
	}
	return d.wrap(file, vital, err)
}

func (d *disk) create(name string, vital bool, category vfs.DiskWriteCategory) (file vfs.File, err error) {
	if d.marker(name) {
		if err := d.syncDir(d.PathDir(name)); err != nil {
			return nil, err
		}
	}
	err = d.persist(vital, func() error {
		file, err = d.FS.Create(name, category)
		return err
	})
	return file, err
}

// Open pauses after a file that can't be opened for now: readers need not know of what passes so
// soon, and a background job would try again without end.
func (d *disk) Open(name string, opts ...vfs.OpenOption) (vfs.File, error) {
	file, err := d.FS.Open(name, opts...)
	if !passes(err) {
		return file, err
	}
	d.health.wait()
	return d.FS.Open(name, opts...)
}

// GetDiskUsage says what is free, if the file system does. Pebble takes any other failure than this
// one for one of its own.
func (d *disk) GetDiskUsage(name string) (vfs.DiskUsage, error) {
	usage, err := d.FS.GetDiskUsage(name)
	if err != nil {
		return vfs.DiskUsage{}, vfs.ErrUnsupported
	}
	return usage, nil
}

func (d *disk) OpenReadWrite(name string, category vfs.DiskWriteCategory, opts ...vfs.OpenOption) (vfs.File, error) {
	if err := d.gate(); err != nil {
		return nil, err
	}
	file, err := d.FS.OpenReadWrite(name, category, opts...)
	return d.wrap(file, d.vital(name), err)
}

func (d *disk) ReuseForWrite(oldname, newname string, category vfs.DiskWriteCategory) (file vfs.File, err error) {
	err = d.persist(false, func() error {
		file, err = d.FS.ReuseForWrite(oldname, newname, category)
		return err
	})
	return d.wrap(file, d.vital(newname), err)
}

func (d *disk) OpenDir(name string) (vfs.File, error) {
	file, err := d.FS.OpenDir(name)
	if err != nil {
		return nil, err
	}
	return &directory{File: file, disk: d, name: name}, nil
}

// directory is an open directory of a disk.
type directory struct {
	vfs.File
	disk *disk
	name string
}

// Sync makes the directory's names durable, or ends the store and holds whoever asked until that
// closes. It gives no error: Pebble's markers panic then, on a goroutine that nobody can guard.
// Nothing that follows is written. It is no failure where the file system can't sync directories;
// logWeakness tells.
func (f *directory) Sync() error {
	if err := f.disk.issue(func() error { return fs.DirSynced(f.name, f.File.Sync()) }); err != nil {
		_ = f.disk.health.fail(fmt.Errorf("making the names in a directory durable: %w", err))
		<-f.disk.health.closing
	}
	return nil
}

// logWeakness warns of a file system that can't sync directories.
func (d *disk) logWeakness(log *slog.Logger, dir string) {
	if d.FS == vfs.Default {
		fs.LogWeakness(log, dir)
	}
}

func (d *disk) wrap(file vfs.File, vital bool, err error) (vfs.File, error) {
	if err != nil {
		return nil, err
	}
	return &diskFile{File: file, disk: d, vital: vital}, nil
}

func (d *disk) Link(oldname, newname string) error {
	return d.persist(false, func() error { return d.FS.Link(oldname, newname) })
}

func (d *disk) Rename(oldname, newname string) error {
	return d.persist(false, func() error { return d.FS.Rename(oldname, newname) })
}

func (d *disk) MkdirAll(dir string, perm os.FileMode) error {
	return d.persist(false, func() error { return d.FS.MkdirAll(dir, perm) })
}

// Remove does not hold its caller: removing is not tried again.
func (d *disk) Remove(name string) error {
	return d.issue(func() error { return d.FS.Remove(name) })
}

func (d *disk) RemoveAll(name string) error {
	return d.issue(func() error { return d.FS.RemoveAll(name) })
}

func (d *disk) Unwrap() vfs.FS { return d.FS }

// diskFile is an open file of a disk.
type diskFile struct {
	vfs.File
	disk  *disk
	vital bool
}

func (f *diskFile) Write(p []byte) (n int, err error) {
	err = f.disk.persist(f.vital, func() error {
		m, err := f.File.Write(p[n:])
		n += m
		return err
	})
	if f.disk.conceals(f.vital, err) {
		return len(p), nil
	}
	return n, err
}

func (f *diskFile) WriteAt(p []byte, off int64) (n int, err error) {
	err = f.disk.persist(f.vital, func() error {
		m, err := f.File.WriteAt(p[n:], off+int64(n))
		n += m
		return err
	})
	if f.disk.conceals(f.vital, err) {
		return len(p), nil
	}
	return n, err
}

func (f *diskFile) Preallocate(offset, length int64) error {
	return f.disk.persist(false, func() error { return f.File.Preallocate(offset, length) })
}

// A failed sync is not repeated: it would prove nothing. A table is written once more, in another
// file.

func (f *diskFile) Sync() error { return f.late(f.disk.persist(false, f.File.Sync)) }

func (f *diskFile) SyncData() error { return f.late(f.disk.persist(false, f.File.SyncData)) }

// late says what it means that a vital file was flushed without space.
func (f *diskFile) late(err error) error {
	if f.vital && passes(err) {
		err = fmt.Errorf("%w: %s", err, fs.LateSpace)
	}
	if f.disk.conceals(f.vital, err) {
		return nil
	}
	return err
}

func (f *diskFile) SyncTo(length int64) (full bool, err error) {
	err = f.disk.persist(false, func() error {
		full, err = f.File.SyncTo(length)
		return err
	})
	if f.disk.conceals(f.vital, err) {
		return true, nil
	}
	return full, err
}
