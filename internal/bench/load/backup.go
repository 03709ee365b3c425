package load

import (
	"context"
	"os"
)

// Backup is a capability, not an operation. If a system lists it, its clusters are Archivers and
// honor Setup.Archive.
const Backup Kind = "backup"

// Archiver is a Cluster that can be backed up and restored.
type Archiver interface {
	// Archive adds what has changed to the archive in a directory, and returns the bytes written.
	Archive(ctx context.Context, archive string) (bytes uint64, err error)
	// Dump writes all keys to a file.
	Dump(ctx context.Context, file string) error
	// RestoreArchive and RestoreDump create a single node in dir, and return once it has served a key.
	// They may be called after Close. The caller must call stop.
	RestoreArchive(ctx context.Context, archive, dir string, key []byte) (stop func() error, err error)
	RestoreDump(ctx context.Context, file, dir string, key []byte) (stop func() error, err error)
}

// PeakMemory calls f, and returns the largest resident size of this process meanwhile, in bytes. It is
// 0 if the system does not report it.
func PeakMemory(f func()) uint64 {
	ResidentMemory()
	err := os.WriteFile("/proc/self/clear_refs", []byte("5"), 0)
	f()
	if kib, ok := field("/proc/self/status", "VmHWM:"); ok && err == nil {
		return kib << 10
	}
	return 0
}
