package pebble_test

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/statemachine/pebble"
)

// sharedDisk reports as free what the store's files and other programs leave of its size.
type sharedDisk struct {
	vfs.FS
	others atomic.Int64
}

const sharedDiskBytes = 1 << 30

func (d *sharedDisk) free() int64 {
	free := sharedDiskBytes - d.others.Load()
	names, _ := d.List("store")
	for _, name := range names {
		if info, err := d.Stat(d.PathJoin("store", name)); err == nil {
			free -= info.Size()
		}
	}
	return free
}

func (d *sharedDisk) GetDiskUsage(string) (vfs.DiskUsage, error) {
	return vfs.DiskUsage{AvailBytes: uint64(max(d.free(), 0))}, nil
}

// fill lets other programs take all free space.
func (d *sharedDisk) fill() { d.others.Add(d.free()) }

func TestRepeatedStartsOnAFullDisk(t *testing.T) {
	t.Parallel()
	d := &sharedDisk{FS: vfs.NewMem()}
	for start := range 5 {
		s, err := pebble.Open("store", pebble.Options{FS: d})
		require.NoError(t, err, "start %d", start)
		d.fill()
		require.NoError(t, s.Close())
	}
}

func TestReserveReturnsWhileTheStoreRuns(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		d := &sharedDisk{FS: vfs.NewMem()}
		s, err := pebble.Open("store", pebble.Options{FS: d})
		require.NoError(t, err)
		require.NoError(t, s.Close())
		d.fill()
		s, err = pebble.Open("store", pebble.Options{FS: d})
		require.NoError(t, err)
		defer s.Close()
		time.Sleep(10 * time.Second)
		_, err = d.Stat("store/RESERVE")
		require.Error(t, err, "the disk is still full")
		d.others.Store(0)
		time.Sleep(10 * time.Second)
		info, err := d.Stat("store/RESERVE")
		require.NoError(t, err)
		require.EqualValues(t, 8<<20, info.Size())
	})
}
