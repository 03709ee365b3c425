package kvtest

import (
	"os"
	"sync/atomic"
	"syscall"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/ledgerkv/ledgerkv/internal/base/disk"
	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/statemachine/pebble"
)

// memoryDisk is the disk of a node from one start to the next.
type memoryDisk struct {
	*disk.Disk
	// engines holds Pebble's files. After a power cut it is a copy of what Pebble had synced.
	engines *vfs.MemFS
	// allowWrites is set while the disk is full.
	allowWrites func()
	// full tells Pebble's goroutines the same.
	full atomic.Bool
}

func newDisk(seed uint64) *memoryDisk {
	return &memoryDisk{Disk: disk.New(seed), engines: vfs.NewCrashableMem()}
}

// ConfigurePebble makes a kv.Host keep Pebble's files on this disk.
func (d *memoryDisk) ConfigurePebble(opts *pebble.Options) {
	opts.FS = errorfs.Wrap(d.engines, errorfs.InjectorFunc(func(op errorfs.Op) error {
		if d.full.Load() && (op.Kind == errorfs.OpFileWrite || op.Kind == errorfs.OpFileWriteAt) {
			return syscall.ENOSPC
		}
		return nil
	}))
}

// behind returns the file system for a node whose Node.FS is fsys after Options.Configure.
func (d *memoryDisk) behind(fsys fs.FS) fs.FS {
	_, holdsPebble := fsys.(interface{ ConfigurePebble(*pebble.Options) })
	if holdsPebble || fsys == nil || fsys == fs.OS || isReal(fsys) {
		return fsys
	}
	return wrappedDisk{fsys, d}
}

// isReal reports whether fsys leads to the operating system's files, where Pebble's then belong too.
func isReal(fsys fs.FS) bool {
	program, err := os.Executable()
	if err == nil {
		_, err = fsys.Stat(program)
	}
	return err == nil
}

// wrappedDisk restores the methods of a memoryDisk that a test's wrapper hides. Without them, the node uses real files.
type wrappedDisk struct {
	fs.FS
	disk *memoryDisk
}

// ConfigurePebble is that of the memoryDisk.
func (w wrappedDisk) ConfigurePebble(opts *pebble.Options) { w.disk.ConfigurePebble(opts) }

// ConfiguredByTest returns the value for kv.Host.Options.
func (w wrappedDisk) ConfiguredByTest() fs.FS { return w.FS }

// InMemory marks the disk as simulated.
func (wrappedDisk) InMemory() {}

// MissingDirSync is that of the test's wrapper, if it has one.
func (w wrappedDisk) MissingDirSync(dir string) error { return fs.MissingDirSync(w.FS, dir) }

// cutPower fails all further operations of the node.
func (d *memoryDisk) cutPower() {
	d.Halt() // First, so that the log is not trimmed for a flush that the copy lacks.
	d.engines = d.engines.CrashClone(vfs.CrashCloneCfg{})
}

// reboot returns the disk as the next start finds it. Call free first.
func (d *memoryDisk) reboot() *memoryDisk {
	next := &memoryDisk{engines: d.engines}
	if d.Crashed() {
		next.Disk = d.Crash(disk.Cut{})
	} else {
		next.Disk = d.KillProcess()
	}
	return next
}

// fill also refuses writes to space that a log has prepared, as a copy-on-write file system does.
// Otherwise the node would notice nothing until that space is used up.
func (d *memoryDisk) fill() {
	d.SetCapacity(1)
	d.full.Store(true)
	if d.allowWrites == nil {
		d.allowWrites = d.Inject(disk.Fault{Ops: []disk.OpKind{disk.OpWrite}, Path: "*.seg", Err: fs.ErrNoSpace})
	}
}

// free undoes fill, and reports whether the disk was full.
func (d *memoryDisk) free() (wasFull bool) {
	if wasFull = d.allowWrites != nil; wasFull {
		d.SetCapacity(0)
		d.full.Store(false)
		d.allowWrites()
		d.allowWrites = nil
	}
	return wasFull
}
