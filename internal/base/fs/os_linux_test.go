package fs

import (
	"bytes"
	"log/slog"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"unsafe"

	"github.com/stretchr/testify/require"
)

// TestNoSpace writes to the device that is always full.
func TestNoSpace(t *testing.T) {
	name := filepath.Join(t.TempDir(), "full")
	require.NoError(t, os.Symlink("/dev/full", name))
	f, err := OS.Open(name)
	require.NoError(t, err)
	defer f.Close()
	_, err = f.WriteAt([]byte("x"), 0)
	require.ErrorIs(t, err, ErrNoSpace)
	require.ErrorIs(t, err, syscall.ENOSPC, "the system's error is kept")
	_, err = f.WritevAt([][]byte{[]byte("x"), []byte("y")}, 0)
	require.ErrorIs(t, err, ErrNoSpace)
	require.ErrorIs(t, f.Zero(0, 1<<20), ErrNoSpace)
}

// TestZeroIsWritten: zeros must take space, or a later flush has to allocate it.
func TestZeroIsWritten(t *testing.T) {
	name := t.TempDir() + "/a"
	f, err := OS.Create(name)
	require.NoError(t, err)
	defer f.Close()
	require.NoError(t, f.Zero(0, 1<<20))
	require.NoError(t, f.Datasync())
	info, err := os.Stat(name)
	require.NoError(t, err)
	require.GreaterOrEqual(t, info.Sys().(*syscall.Stat_t).Blocks*512, int64(1<<20))
}

// TestShortWrites: a kernel may write less than it is asked for, and stop anywhere.
func TestShortWrites(t *testing.T) {
	bufs := make([][]byte, 3000)
	for i := range bufs {
		bufs[i] = bytes.Repeat([]byte{byte(i)}, i%5)
	}
	want := bytes.Join(bufs, nil)
	for most := 1; most < 12; most++ {
		got := make([]byte, 0, len(want))
		n, err := writeAll(bufs, 7, func(iovecs []syscall.Iovec, off int64) (int, error) {
			require.EqualValues(t, 7+len(got), off)
			require.LessOrEqual(t, len(iovecs), maxIovecs)
			left := most
			for _, v := range iovecs {
				b := unsafe.Slice(v.Base, v.Len)
				b = b[:min(left, len(b))]
				got, left = append(got, b...), left-len(b)
			}
			return most - left, nil
		})
		require.NoError(t, err)
		require.Equal(t, len(want), n)
		require.True(t, bytes.Equal(want, got), "at most %d bytes a call", most)
	}
}

// TestWritevFailure: what was written before the failure is counted.
func TestWritevFailure(t *testing.T) {
	calls := 0
	n, err := writeAll([][]byte{[]byte("abc"), []byte("def")}, 0, func([]syscall.Iovec, int64) (int, error) {
		if calls++; calls == 2 {
			return 0, syscall.EIO
		}
		return 4, nil
	})
	require.ErrorIs(t, err, syscall.EIO)
	require.Equal(t, 4, n)
}

// TestLockWhileForking: between fork and exec a child has a copy of every descriptor, and is no
// owner of the lock.
func TestLockWhileForking(t *testing.T) {
	dir, err := filepath.EvalSymlinks(t.TempDir())
	require.NoError(t, err)
	name := dir + "/LOCK"
	for _, fsys := range []FS{OS, ReadOnly} {
		held, err := OS.Lock(name)
		require.NoError(t, err)
		copied := copyDescriptor(t, name)
		_, err = fsys.Lock(name)
		require.ErrorIs(t, err, ErrLocked)
		require.NoError(t, held.Close())
		again, err := fsys.Lock(name)
		require.NoError(t, err, "the child's copy holds nothing")
		require.NoError(t, again.Close())
		require.NoError(t, syscall.Close(copied))
	}
}

// copyDescriptor duplicates this process's only descriptor of a file, as a fork does.
func copyDescriptor(t *testing.T, name string) int {
	t.Helper()
	const all = "/proc/self/fd"
	entries, err := os.ReadDir(all)
	require.NoError(t, err)
	for _, e := range entries {
		if target, err := os.Readlink(filepath.Join(all, e.Name())); err == nil && target == name {
			fd, err := strconv.Atoi(e.Name())
			require.NoError(t, err)
			copied, err := syscall.Dup(fd)
			require.NoError(t, err)
			return copied
		}
	}
	require.FailNow(t, "nobody has the file open", name)
	return -1
}

// TestFileSystemWithoutDirSync: /proc has no such operation, as shared folders of virtual machines
// and some network mounts have none.
func TestFileSystemWithoutDirSync(t *testing.T) {
	require.NoError(t, OS.SyncDir("/proc"))
	var log bytes.Buffer
	for range 2 {
		WarnIfNoDirSync(slog.New(slog.NewTextHandler(&log, nil)), "/proc/self")
	}
	require.Equal(t, 1, strings.Count(log.String(), "\n"), "said once: %s", &log)
	require.Contains(t, log.String(), "can't sync directories")
	require.Contains(t, log.String(), "filesystem=proc")

	dir := t.TempDir()
	log.Reset()
	require.NoError(t, OS.SyncDir(dir))
	WarnIfNoDirSync(slog.New(slog.NewTextHandler(&log, nil)), dir)
	require.Empty(t, log.String())
	for _, errno := range []syscall.Errno{syscall.EINVAL, syscall.EOPNOTSUPP, syscall.EIO} {
		require.ErrorIs(t, DirSynced(dir, errno), errno, "this one can")
	}
	require.ErrorIs(t, DirSynced("/proc", syscall.EIO), syscall.EIO, "a failure")
}

func TestSpaceIsCountedInFragments(t *testing.T) {
	t.Parallel()
	for name, s := range map[string]syscall.Statfs_t{
		"ext4":      {Bsize: 4096, Frsize: 4096},
		"virtiofs":  {Bsize: 1 << 20, Frsize: 4096},
		"no Frsize": {Bsize: 4096},
	} {
		s.Blocks, s.Bfree, s.Bavail = 1000, 300, 250
		free, total := spaceIn(&s)
		require.EqualValues(t, 250*4096, free, name)
		require.EqualValues(t, 950*4096, total, name)
	}
}
