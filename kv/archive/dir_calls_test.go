package archive

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/base/fs"
)

// silentShare blocks one operation until back is closed.
type silentShare struct {
	fs.FS
	operation string
	back      chan struct{}
	blocked   atomic.Int32
}

func silentAt(operation string) *silentShare {
	return &silentShare{FS: fs.OS, operation: operation, back: make(chan struct{})}
}

func (s *silentShare) await(operation string) fs.FS {
	if operation == s.operation {
		s.blocked.Add(1)
		<-s.back
	}
	return s.FS
}

func (s *silentShare) List(dir string) ([]string, error)   { return s.await("list").List(dir) }
func (s *silentShare) Create(name string) (fs.File, error) { return s.await("create").Create(name) }
func (s *silentShare) Rename(from, to string) error        { return s.await("rename").Rename(from, to) }
func (s *silentShare) Remove(name string) error            { return s.await("remove").Remove(name) }
func (s *silentShare) SyncDir(dir string) error            { return s.await("sync").SyncDir(dir) }

func forASecond(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), time.Second)
	t.Cleanup(cancel)
	return ctx
}

func TestDirAbandonsALimitedNumberOfCalls(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		share := silentAt("list")
		d := directory{share, t.TempDir()}
		for range maxDirCalls {
			_, err := d.Get(forASecond(t), "missing")
			require.ErrorIs(t, err, context.DeadlineExceeded)
			_, err = d.List(forASecond(t), "missing")
			require.ErrorIs(t, err, context.DeadlineExceeded)
			_, err = d.Sizes(forASecond(t), "missing")
			require.ErrorIs(t, err, context.DeadlineExceeded)
		}
		require.EqualValues(t, maxDirCalls, share.blocked.Load())
		require.NoError(t, Dir(t.TempDir()).Put(forASecond(t), "file", nil), "another archive")
		close(share.back)
		require.NoError(t, d.Put(forASecond(t), "file", nil))
	})
}

func TestDirGivesUpCheckingASilentLocation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		share := silentAt("sync")
		defer close(share.back)
		require.NoError(t, directory{share, t.TempDir()}.CheckLocation(""))
	})
}

func TestDirLetsACanceledCallFinishOnAWorkingDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		share := silentAt("sync")
		time.AfterFunc(time.Second+abandonAfter/2, func() { close(share.back) })
		require.NoError(t, directory{share, t.TempDir()}.Put(forASecond(t), "file", nil))
	})
}

func TestDirLetsNoLateCallUndoALaterOne(t *testing.T) {
	for _, operation := range []string{"create", "rename", "remove"} {
		synctest.Test(t, func(t *testing.T) {
			share := silentAt(operation)
			d := directory{share, t.TempDir()}
			if operation == "remove" {
				require.ErrorIs(t, d.Delete(forASecond(t), "file"), context.DeadlineExceeded)
			} else {
				require.ErrorIs(t, d.Put(forASecond(t), "file", []byte("old")), context.DeadlineExceeded)
			}
			time.AfterFunc(time.Second, func() { close(share.back) })
			require.NoError(t, Dir(d.root).Put(t.Context(), "file", []byte("new")))
			time.Sleep(time.Minute)
			data, err := d.Get(t.Context(), "file")
			require.NoError(t, err, operation)
			require.Equal(t, "new", string(data), operation)
		})
	}
}
