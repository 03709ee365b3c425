package pebble

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// On a full disk, a store could not even write the files that it needs to start, and Pebble would
// retry forever. So startup first checks for free space, and if necessary removes a reserve file
// that was written when there was plenty. The node can then use that space, and the store rewrites
// the file once there is plenty again. A second, smaller reserve serves further starts until then.
// It is rewritten as soon as Pebble is open.
const (
	reserveName       = "RESERVE"
	reserveBytes      = 8 << 20
	startReserveName  = "RESERVE-START"
	startReserveBytes = 3 << 20
	// openBytes is the most space that startup needs. plentyBytes is how much must be free for a
	// reserve to be written.
	openBytes   = 2 << 20
	plentyBytes = 8 * reserveBytes
	// reserveInterval is how often a store that lacks a reserve checks for space.
	reserveInterval = time.Second
)

// MakeRoom frees space if the disk has less than 2 MiB available. It does so by deleting a reserve
// file, which the Pebble database in dir keeps for that purpose. Call MakeRoom at startup before
// the node writes any file, because on a copy-on-write file system even overwriting a file needs
// free space. MakeRoom does nothing if dir holds no reserve file.
func MakeRoom(dir string) {
	if enough, _ := hasSpaceToStart(vfs.Default, dir); !enough {
		_ = vfs.Default.Remove(vfs.Default.PathJoin(dir, reserveName)) // it may already be gone
	}
}

// ensureSpaceToStart ensures that there is enough free space to start, or fails with ErrNoSpace. It does
// nothing if the file system can't report its free space. borrowed is true if it has removed the
// start reserve.
func ensureSpaceToStart(fs vfs.FS, dir string) (borrowed bool, err error) {
	for _, reserve := range []string{reserveName, startReserveName} {
		if enough, _ := hasSpaceToStart(fs, dir); enough {
			return false, nil
		}
		name := fs.PathJoin(dir, reserve)
		if _, err := fs.Stat(name); err == nil {
			if err := fs.Remove(name); err != nil {
				return false, fmt.Errorf("statemachine/pebble: removing the reserve file on a full disk: %w", err)
			}
			borrowed = reserve == startReserveName
		}
	}
	name := fs.PathJoin(dir, reserveName)
	enough, usage := hasSpaceToStart(fs, dir)
	if !enough && usage.TotalBytes-usage.UsedBytes >= openBytes {
		// Some space is free but not counted as available: it is reserved for root, or was freed a
		// moment ago. Find out by writing.
		enough = errors.Join(fillFile(fs, name, openBytes), fs.Remove(name)) == nil
	}
	if !enough {
		return false, fmt.Errorf("%w: %s has %d bytes free and startup needs %d; free some space and start again",
			ErrNoSpace, dir, usage.AvailBytes, openBytes)
	}
	return borrowed, nil
}

// hasSpaceToStart reports whether there is enough free space to start, as far as the file system can tell.
func hasSpaceToStart(fs vfs.FS, dir string) (enough bool, usage vfs.DiskUsage) {
	usage, err := fs.GetDiskUsage(dir)
	return err != nil || usage.AvailBytes >= openBytes, usage
}

// keepReserves writes the reserves that are missing, if there is plenty of space. It reports
// whether to try again later. A failure does no harm.
func keepReserves(fs vfs.FS, dir string) (again bool) {
	usage, err := fs.GetDiskUsage(dir)
	if err != nil {
		return false
	}
	for _, r := range []struct {
		name string
		size int
	}{{startReserveName, startReserveBytes}, {reserveName, reserveBytes}} {
		name := fs.PathJoin(dir, r.name)
		switch {
		case holdsSpace(fs, name, r.size):
		case usage.AvailBytes < plentyBytes:
			again = true
		case fillFile(fs, name, r.size) != nil:
			_ = fs.Remove(name) // the next start tries again
		}
	}
	return again
}

// restoreReserves runs keepReserves until it is done, or the store has failed or closes.
func (s *Store) restoreReserves(files *disk, dir string) {
	for again := true; again; {
		select {
		case <-time.After(reserveInterval):
		case <-s.health.closing:
			return
		}
		again = false
		_ = files.issue(func() error { // it fails only if the store has
			again = keepReserves(files.FS, dir)
			return nil
		})
	}
}

// holdsSpace reports whether a reserve file exists and really occupies its space. A file left by a
// killed process is too short, and a file of zeros takes no space on a compressing file system.
func holdsSpace(fs vfs.FS, name string, size int) bool {
	f, err := fs.Open(name)
	if err != nil {
		return false
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil || info.Size() < int64(size) {
		return false
	}
	var first [512]byte
	_, err = f.ReadAt(first[:], 0)
	return err == nil && first != [512]byte{}
}

// fillFile fills a file by writing incompressible data, because space that is only promised may not
// be there when it is needed.
func fillFile(fs vfs.FS, name string, size int) error {
	f, err := fs.Create(name, vfs.WriteCategoryUnspecified)
	if err != nil {
		return err
	}
	// No two blocks or files may be equal, because a file system may deduplicate them. The data is
	// no secret, and crypto/rand would take longer than the writes.
	random := rand.NewPCG(rand.Uint64(), rand.Uint64())
	block := make([]byte, 256<<10)
	for n := 0; n < size && err == nil; n += len(block) {
		for i := 0; i < len(block); i += 8 {
			binary.LittleEndian.PutUint64(block[i:], random.Uint64())
		}
		_, err = f.Write(block)
	}
	if err == nil {
		err = f.Sync()
	}
	if cerr := f.Close(); err == nil {
		err = cerr
	}
	return err
}
