package restore_test

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/base/disk"
	"github.com/ledgerkv/ledgerkv/internal/node/instance"
	"github.com/ledgerkv/ledgerkv/internal/offline/offlinetest"
	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/raft"
)

func TestAFailedRestoreLeavesNothing(t *testing.T) {
	offlinetest.Run(t, func(t *testing.T, c *offlinetest.Lost) {
		for because, harm := range map[string]func(o *node.RestoreOptions){
			"the copy of the entry after": func(o *node.RestoreOptions) {
				(*o.Replicas[1].Records.(*offlinetest.Chunks))[20][99]++
			},
			"which is not in the log": func(o *node.RestoreOptions) {
				o.Replicas[0].Snapshot = &offlinetest.Chunks{{1}}
				o.Replicas[0].SnapshotAt = raft.EntryID{Index: 5, Term: 77}
			},
			"has no snapshot": func(o *node.RestoreOptions) { o.Replicas[0].Base.ID = raft.EntryID{Index: 1, Term: 1} },
			"twice":           func(o *node.RestoreOptions) { o.Replicas[1].Group.Name = "kv" },
			"set the clock":   func(o *node.RestoreOptions) { o.Clock = offlinetest.Clock{Behind: time.Hour} },
			"space":           func(o *node.RestoreOptions) { o.FS.(*disk.Disk).SetCapacity(300 << 10) },
		} {
			target := disk.New(8)
			opts := node.RestoreOptions{Dir: "data", FS: target, Replicas: offlinetest.WholeLogs(t, c.Disk)}
			harm(&opts)
			_, err := node.Restore(t.Context(), opts)
			require.ErrorContains(t, err, because)
			left := offlinetest.Files(t, target, ".")
			delete(left, "data/LOCK")
			require.Empty(t, len(left), because)
		}
		opts := node.RestoreOptions{Dir: "data", FS: c.Disk, Replicas: offlinetest.WholeLogs(t, c.Disk)}
		offlinetest.Unchanged(t, c.Disk, ".", func() {
			_, err := node.Restore(t.Context(), opts)
			require.ErrorContains(t, err, "already holds a node's data")
		})
	})
}

// The power fails after the first group is complete. The second restore has another backup, which lacks that group.
func TestAnInterruptedRestoreDoesNotOpenAndCanBeRepeated(t *testing.T) {
	offlinetest.Run(t, func(t *testing.T, c *offlinetest.Lost) {
		source := c.Disk
		target := disk.New(8)
		target.Before = func(op disk.Op) error {
			if strings.HasPrefix(op.Path, offlinetest.GroupDir("data", "log")) {
				target.Halt()
			}
			return nil
		}
		opts := node.RestoreOptions{Dir: "data", FS: target, Replicas: offlinetest.WholeLogs(t, source)}
		_, err := node.Restore(t.Context(), opts)
		require.ErrorIs(t, err, disk.ErrCrashed)
		c.Disk = target.Crash(disk.Cut{})
		_, err = instance.Open(c.NodeOptions())
		require.ErrorContains(t, err, "interrupted")

		opts.FS = c.Disk
		opts.Replicas = offlinetest.WholeLogs(t, source)[1:]
		timeline, err := node.Restore(t.Context(), opts)
		require.NoError(t, err)
		require.Equal(t, timeline, c.Serves(0, 0, 40).Timeline())
	})
}
