package pebble_test

import (
	"compress/flate"
	"io"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/statemachine"
	"github.com/ledgerkv/ledgerkv/statemachine/pebble"
)

// smallDisk says how much is free on it: so much, less the reserve where there is one.
type smallDisk struct {
	vfs.FS
	free uint64
}

func (d *smallDisk) GetDiskUsage(dir string) (vfs.DiskUsage, error) {
	free := d.free
	if info, err := d.Stat(d.PathJoin(dir, "RESERVE")); err == nil {
		free -= min(free, uint64(info.Size()))
	}
	return vfs.DiskUsage{AvailBytes: free}, nil
}

func TestStartOnAFullDisk(t *testing.T) {
	t.Parallel()
	d := &smallDisk{FS: vfs.NewMem(), free: 1 << 30}
	s, err := pebble.Open("store", pebble.Options{FS: d})
	require.NoError(t, err)
	require.NoError(t, s.Close())
	_, err = d.Stat("store/RESERVE")
	require.NoError(t, err, "with plenty of space a reserve is put aside")

	d.free = 8 << 20 // all of it reserved
	s, err = pebble.Open("store", pebble.Options{FS: d})
	require.NoError(t, err, "the reserve is there for this")
	require.NoError(t, s.Close())
	_, err = d.Stat("store/RESERVE")
	require.Error(t, err)

	d.free = 1 << 20
	_, err = pebble.Open("store", pebble.Options{FS: d})
	require.ErrorIs(t, err, pebble.ErrNoSpace)
	require.ErrorContains(t, err, "free some space")

	d.free = 1 << 30
	s, err = pebble.Open("store", pebble.Options{FS: d})
	require.NoError(t, err)
	require.NoError(t, s.Close())
}

// TestReserveTakesSpace: where the file system compresses, zeros take none. Whatever stands in the
// reserve's place is replaced.
func TestReserveTakesSpace(t *testing.T) {
	t.Parallel()
	for name, found := range map[string][]byte{
		"none":                      nil,
		"zeros, as written before":  make([]byte, 8<<20),
		"half, of a killed process": []byte("half"),
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			d := &smallDisk{FS: vfs.NewMem(), free: 1 << 30}
			require.NoError(t, d.MkdirAll("store", 0o700))
			if found != nil {
				f, err := d.Create("store/RESERVE", vfs.WriteCategoryUnspecified)
				require.NoError(t, err)
				_, err = f.Write(found)
				require.NoError(t, err)
				require.NoError(t, f.Close())
			}
			s, err := pebble.Open("store", pebble.Options{FS: d})
			require.NoError(t, err)
			require.NoError(t, s.Close())
			require.GreaterOrEqual(t, compressedSize(t, d, "store/RESERVE"), 8<<20)
		})
	}
}

func compressedSize(t *testing.T, files vfs.FS, name string) int {
	t.Helper()
	f, err := files.Open(name)
	require.NoError(t, err)
	defer f.Close()
	var size countedBytes
	w, err := flate.NewWriter(&size, flate.BestSpeed)
	require.NoError(t, err)
	_, err = io.Copy(w, f)
	require.NoError(t, err)
	require.NoError(t, w.Close())
	return int(size)
}

type countedBytes int

func (c *countedBytes) Write(p []byte) (int, error) {
	*c += countedBytes(len(p))
	return len(p), nil
}

// rootsDisk has space that is reserved for root, which the system does not count as available.
type rootsDisk struct{ vfs.FS }

func (rootsDisk) GetDiskUsage(string) (vfs.DiskUsage, error) {
	return vfs.DiskUsage{TotalBytes: 1 << 30, UsedBytes: 1<<30 - 50<<20}, nil
}

// TestStartOnSpaceOfRoot: a node that runs as root may write where the system says that nothing is
// available.
func TestStartOnSpaceOfRoot(t *testing.T) {
	t.Parallel()
	d := rootsDisk{vfs.NewMem()}
	s, err := pebble.Open("store", pebble.Options{FS: d})
	require.NoError(t, err)
	require.NoError(t, s.Close())
	_, err = d.Stat("store/RESERVE")
	require.Error(t, err, "nothing is put aside of little")
}

func TestALeaseIndexThatDoesNotFitIsNotBegun(t *testing.T) {
	t.Parallel()
	s, err := pebble.Open("store", pebble.Options{FS: &smallDisk{FS: vfs.NewMem(), free: 3 << 20}})
	require.NoError(t, err)
	defer s.Close()
	view, err := engine(t, s, 1, 1).View(statemachine.Latest)
	require.NoError(t, err)
	defer view.Close()
	index := view.(interface {
		SyncLeaseIndex(func(func(uint64, []byte) bool) error) error
		LeaseKeys(uint64, []byte, func([]byte) bool) error
	})
	err = index.SyncLeaseIndex(func(add func(uint64, []byte) bool) error {
		for lease := range uint64(1000) {
			add(lease+1, make([]byte, 4000))
		}
		return nil
	})
	require.ErrorIs(t, err, pebble.ErrNoSpace)
	require.NoError(t, index.LeaseKeys(1, nil, func([]byte) bool {
		t.Error("the index has a key")
		return false
	}))
}
