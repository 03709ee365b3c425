package pebble_test

import (
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
	"github.com/stretchr/testify/require"
)

// trackingFS records the files and directories that are open.
type trackingFS struct {
	vfs.FS
	open sync.Map // The keys are of type *trackedFile.
}

func (d *trackingFS) Create(name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	file, err := d.FS.Create(name, category)
	return d.track(name, file, err)
}

func (d *trackingFS) Open(name string, opts ...vfs.OpenOption) (vfs.File, error) {
	file, err := d.FS.Open(name, opts...)
	return d.track(name, file, err)
}

func (d *trackingFS) OpenDir(name string) (vfs.File, error) {
	file, err := d.FS.OpenDir(name)
	return d.track(name, file, err)
}

func (d *trackingFS) track(name string, file vfs.File, err error) (vfs.File, error) {
	if err != nil {
		return nil, err
	}
	tracked := &trackedFile{File: file, disk: d, name: name}
	d.open.Store(tracked, nil)
	return tracked, nil
}

func (d *trackingFS) openNames() (names []string) {
	for file := range d.open.Range {
		names = append(names, file.(*trackedFile).name)
	}
	return names
}

type trackedFile struct {
	vfs.File
	disk *trackingFS
	name string
}

func (f *trackedFile) Close() error {
	f.disk.open.Delete(f)
	return f.File.Close()
}

// Windows can't set a directory aside while a file in it is open.
func TestCloseLeavesNoFileOpenAfterAFailure(t *testing.T) {
	t.Parallel()
	syncs := []errorfs.OpKind{errorfs.OpFileSync, errorfs.OpFileSyncData}
	for _, failure := range []error{syscall.EIO, syscall.ENOSPC} {
		t.Run(failure.Error(), func(t *testing.T) {
			var failing atomic.Bool
			files := &trackingFS{FS: errorfs.Wrap(vfs.NewMem(), errorfs.InjectorFunc(func(op errorfs.Op) error {
				if failing.Load() && slices.Contains(syncs, op.Kind) {
					return failure
				}
				return nil
			}))}
			s := openAt(t, files, 0)
			require.NoError(t, put(t, engine(t, s, 1, 1), "key", []byte("value")))
			failing.Store(true)
			require.ErrorIs(t, s.Close(), failure)
			require.Empty(t, files.openNames())
		})
	}
}
