package pebble

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/ledgerkv/ledgerkv/internal/base/fs"
)

// disk wraps the file system for a store. It buffers and paces the I/O of tables, and adds six behaviors:
//
//   - Once the store has failed, nothing is written or removed. A background job that tries is
//     blocked until the store closes (forever, if the store failed before it was open), because
//     Pebble would otherwise retry endlessly.
//   - After a temporary failure, such as a full disk, the next file is created only after a pause,
//     for the same reason.
//   - Writes to the files that list the store's tables (the manifest and the markers) wait until a
//     temporary failure is over, because Pebble can't continue after such a write has failed.
//   - A failed directory sync, or a manifest that can't be written, stops the store. The error is
//     hidden from Pebble, which would exit the process.
//   - It is not a failure if the file system can't report its free space.
//   - The directory is synced before a marker is created. Pebble syncs it only once, after creating
//     both a new manifest and the marker that names it, and a power failure before that may keep
//     only the marker.
type disk struct {
	vfs.FS
	// dir is the directory of a store that writes.
	dir    string
	health *health
	// opened reports whether the store has been opened, so that a caller will eventually close it.
	opened func() bool
	// manifest is the durable length of the manifest that was synced last, for Store.Scrub.
	manifest atomic.Pointer[manifestExtent]
}

// startTries is how often a write to a vital file is tried at startup. The operator who starts the
// node can free space, whereas a running store has to wait for it.
const startTries = 3

// gate returns nil unless the store has failed. Then it blocks until the store closes, and returns
// the failure.
func (d *disk) gate() error {
	err := d.health.err()
	if err != nil {
		<-d.health.closing
	}
	return err
}

// issue runs a file operation unless the store has failed. The store can fail only between two such
// operations, never during one, so nothing is written after the failure has been reported.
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

// marker reports whether a file is a Pebble marker, whose name identifies the current file of some
// kind.
func (d *disk) marker(name string) bool { return strings.HasPrefix(d.PathBase(name), "marker.") }

// markNewFormat creates the marker of Pebble's format in an empty directory. Without a marker, Pebble begins at its
// oldest format and upgrades step by step, with two syncs for each. So a failure does no harm.
//
// The marker needs no sync of its own, because the directory is synced before the manifest's marker is created.
func markNewFormat(files vfs.FS, dir string, format pebble.FormatMajorVersion) {
	if names, err := files.List(dir); err != nil || len(names) > 0 {
		return // An existing database must go through Pebble's upgrades.
	}
	name := files.PathJoin(dir, "marker.format-version.000001."+format.String())
	if marker, err := files.Create(name, vfs.WriteCategoryUnspecified); err == nil {
		_ = marker.Close()
	}
}

// syncDir makes the names in a directory durable, or stops the store.
func (d *disk) syncDir(name string) error {
	var dir vfs.File
	err := d.writeWithRetry(true, func() (err error) {
		dir, err = d.OpenDir(name)
		return err
	})
	if err != nil {
		return err
	}
	return errors.Join(dir.Sync(), dir.Close())
}

// writeWithRetry runs a write. If the file is vital, it retries the write after temporary failures.
func (d *disk) writeWithRetry(vital bool, write func() error) error {
	for tries := 1; ; tries++ {
		if err := d.gate(); err != nil {
			return err
		}
		err := d.issue(write)
		if err == nil || !vital || !isTemporary(err) || !d.opened() && tries >= startTries || d.health.isClosing() {
			return err
		}
		d.health.failed(err)
		d.health.pause()
	}
}

// hideFatalError stops the store if a vital file could not be written, and reports whether the error must
// be hidden from Pebble. Pebble expects the process to exit after such an error. Its in-memory
// tables are no longer consistent, and the next step of a background job may panic on a goroutine
// where we can't recover. As after a failed directory sync, the job is blocked until the store
// closes, and nothing more is written.
func (d *disk) hideFatalError(vital bool, err error) bool {
	if err == nil || !vital || !d.opened() {
		return false
	}
	_ = d.health.fail(fmt.Errorf("writing the manifest or a marker: %w", err))
	<-d.health.closing
	return true
}

// unwritten is a placeholder for a vital file that could not be created.
type unwritten struct{ vfs.File }

func (unwritten) Write(p []byte) (int, error) { return len(p), nil }
func (unwritten) Sync() error                 { return nil }
func (unwritten) SyncData() error             { return nil }
func (unwritten) Close() error                { return nil }

func (d *disk) Create(name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	d.health.pause()
	vital := d.vital(name)
	file, err := d.create(name, vital, category)
	if d.hideFatalError(vital, err) {
		return unwritten{}, nil
	}
	if err == nil && vital && !d.marker(name) {
		file = &manifestFile{File: file, disk: d, written: manifestExtent{name: d.PathBase(name)}}
	}
	file, err = d.wrap(file, vital, err)
	switch {
	case err != nil:
		return nil, err
	case strings.HasSuffix(name, ".sst"):
		return newTableWriter(pacedFile{file, newPacer(d.health), category}), nil
	case strings.HasSuffix(name, ".log"):
		// Pebble creates a write-ahead log although it is disabled. Like a table, it would stay open if
		// its last sync failed, and Windows could then neither rename nor remove the directory.
		return newTableWriter(file), nil
	default:
		return file, nil
	}
}

func (d *disk) create(name string, vital bool, category vfs.DiskWriteCategory) (file vfs.File, err error) {
	if d.marker(name) {
		if err := d.syncDir(d.PathDir(name)); err != nil {
			return nil, err
		}
	}
	err = d.writeWithRetry(vital, func() error {
		file, err = d.FS.Create(name, category)
		return err
	})
	return file, err
}

// Open pauses and retries once if a file temporarily can't be opened. Readers need not see such a
// brief failure, and a background job would retry endlessly without a pause.
func (d *disk) Open(name string, opts ...vfs.OpenOption) (vfs.File, error) {
	file, err := d.FS.Open(name, opts...)
	if isTemporary(err) {
		d.health.wait()
		file, err = d.FS.Open(name, opts...)
	}
	if err == nil && slices.Contains(opts, vfs.SequentialReadsOption) {
		file = &tableReader{File: file}
	}
	return file, err
}

// GetDiskUsage returns the disk usage, or vfs.ErrUnsupported if the file system can't report it.
// Pebble would treat any other error as a failure of its own.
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
	err = d.writeWithRetry(false, func() error {
		file, err = d.FS.ReuseForWrite(oldname, newname, category)
		return err
	})
	return d.wrap(file, d.vital(newname), err)
}

func (d *disk) OpenDir(name string) (vfs.File, error) {
	file, err := d.FS.OpenDir(name)
	if errors.Is(err, os.ErrPermission) && d.FS == vfs.Default && name == d.PathDir(d.dir) {
		// Pebble opens the parent only to make the name of its own directory durable.
		if err := fs.SyncName(d.dir); err != nil {
			return nil, err
		}
		file, err = d.FS.OpenDir(d.dir)
	}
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

// Sync makes the directory's names durable. If that fails, it stops the store and blocks the caller
// until the store closes, and nothing more is written. It never returns an error, because Pebble's
// markers would panic on a goroutine where we can't recover. It is not a failure if the file system
// can't sync directories; warnIfNoDirSync reports that.
func (f *directory) Sync() error {
	if err := f.disk.issue(func() error { return fs.DirSynced(f.name, f.File.Sync()) }); err != nil {
		_ = f.disk.health.fail(fmt.Errorf("syncing a directory: %w", err))
		<-f.disk.health.closing
	}
	return nil
}

// warnIfNoDirSync warns of a file system that can't sync directories.
func (d *disk) warnIfNoDirSync(log *slog.Logger, dir string) {
	if d.FS == vfs.Default {
		fs.WarnIfNoDirSync(log, dir)
	}
}

func (d *disk) wrap(file vfs.File, vital bool, err error) (vfs.File, error) {
	if err != nil {
		return nil, err
	}
	return &diskFile{File: file, disk: d, vital: vital}, nil
}

func (d *disk) Link(oldname, newname string) error {
	return d.writeWithRetry(false, func() error { return d.FS.Link(oldname, newname) })
}

func (d *disk) Rename(oldname, newname string) error {
	return d.writeWithRetry(false, func() error { return d.FS.Rename(oldname, newname) })
}

func (d *disk) MkdirAll(dir string, perm os.FileMode) error {
	return d.writeWithRetry(false, func() error { return d.FS.MkdirAll(dir, perm) })
}

// Remove does not block its caller after the store has failed, because removals are not retried.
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
	err = f.disk.writeWithRetry(f.vital, func() error {
		m, err := f.File.Write(p[n:])
		n += m
		return err
	})
	if f.disk.hideFatalError(f.vital, err) {
		return len(p), nil
	}
	return n, err
}

func (f *diskFile) WriteAt(p []byte, off int64) (n int, err error) {
	err = f.disk.writeWithRetry(f.vital, func() error {
		m, err := f.File.WriteAt(p[n:], off+int64(n))
		n += m
		return err
	})
	if f.disk.hideFatalError(f.vital, err) {
		return len(p), nil
	}
	return n, err
}

func (f *diskFile) Preallocate(offset, length int64) error {
	return f.disk.writeWithRetry(false, func() error { return f.File.Preallocate(offset, length) })
}

// A failed sync is not retried, because success would prove nothing. A table is written again, to
// another file.

func (f *diskFile) Sync() error { return f.syncResult(f.disk.writeWithRetry(false, f.File.Sync)) }

func (f *diskFile) SyncData() error {
	return f.syncResult(f.disk.writeWithRetry(false, f.File.SyncData))
}

// syncResult handles the result of a sync. If a vital file ran out of space, it adds an explanation to
// the error; see also hideFatalError.
func (f *diskFile) syncResult(err error) error {
	if f.vital && isTemporary(err) {
		err = fmt.Errorf("%w: %s", err, fs.LateSpace)
	}
	if f.disk.hideFatalError(f.vital, err) {
		return nil
	}
	return err
}

func (f *diskFile) SyncTo(length int64) (full bool, err error) {
	err = f.disk.writeWithRetry(false, func() error {
		full, err = f.File.SyncTo(length)
		return err
	})
	if f.disk.hideFatalError(f.vital, err) {
		return true, nil
	}
	return full, err
}
