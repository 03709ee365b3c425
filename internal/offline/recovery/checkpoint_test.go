package recovery_test

import (
	"path"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/base/disk"
	"github.com/ledgerkv/ledgerkv/internal/node/controller"
	"github.com/ledgerkv/ledgerkv/internal/offline/offlinetest"
	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/node"
)

func TestARecoveryReadsTheCheckpointOfAnySurvivor(t *testing.T) {
	offlinetest.RunWith(t, offlinetest.Options{Checkpoints: true}, func(t *testing.T, c *offlinetest.Lost) {
		checkpoints := c.Snapshots("data")
		require.Len(t, checkpoints, 1)
		require.Equal(t, ".ckpt", path.Ext(checkpoints[0]))
		log, err := ledger.Inspect(c.Disk, offlinetest.GroupDir("data", "kv"))
		require.NoError(t, err)
		require.NotZero(t, log.Base.ID.Index, "the log alone must not be enough")
		refuses(t, c, controller.RecoverOptions{AcceptDamage: true}, "nothing was changed")

		damaged := c.Disk.Clone()
		_, err = recoverFrom(t, c, controller.RecoverOptions{Checkpointer: offlinetest.Lists{FS: c.Disk}})
		require.NoError(t, err)
		require.NoError(t, c.Serves(40, 0, 40).Close())

		c.Disk = damaged
		require.NoError(t, c.Disk.Flip(path.Join(checkpoints[0], offlinetest.CheckpointFile), 100, 1))
		opts := controller.RecoverOptions{Checkpointer: offlinetest.Lists{FS: c.Disk}}
		refuses(t, c, opts, node.ErrDamageNotAccepted.Error())
		opts.Others = []string{"n2"}
		_, err = recoverFrom(t, c, opts)
		require.NoError(t, err)
		c.Serves(40, 0, 40)
	})
}

// The power fails at each step of making a checkpoint and of removing its predecessor, and the other nodes are lost.
func TestARecoveryAfterAPowerCutDuringACheckpointLosesNothing(t *testing.T) {
	type powerCut struct {
		op      disk.Op
		left    *disk.Disk
		flushed int
	}
	var mu sync.Mutex
	var cuts []powerCut
	replacing := false
	cutPower := func(d *disk.Disk, op disk.Op, flushed int) {
		mu.Lock()
		defer mu.Unlock()
		if op.Seq == 0 || !strings.HasPrefix(op.Path, offlinetest.GroupDir("data", "kv")+"/images") {
			return
		}
		if replacing {
			cuts = append(cuts, powerCut{op, d.Crash(disk.Cut{Seed: uint64(len(cuts))}), flushed})
		}
		replacing = replacing || path.Ext(op.To) == ".ckpt"
	}
	opts := offlinetest.Options{Checkpoints: true, Before: cutPower}
	offlinetest.RunWith(t, opts, func(t *testing.T, c *offlinetest.Lost) {
		require.True(t, slices.ContainsFunc(cuts, func(cut powerCut) bool { return path.Ext(cut.op.To) == ".ckpt" }))
		require.Positive(t, cuts[len(cuts)-1].flushed)
		for _, cut := range cuts {
			t.Logf("the power fails before %v of %s", cut.op.Kind, cut.op.Path)
			c.Disk = cut.left
			report, err := recoverFrom(t, c, controller.RecoverOptions{Checkpointer: offlinetest.Lists{FS: c.Disk}})
			require.NoError(t, err)
			kept := map[string]int{}
			for _, g := range report.Groups {
				for _, e := range c.Entries[g.Name] {
					if e.Index <= g.Last.Index {
						kept[g.Name]++
					}
				}
				require.GreaterOrEqual(t, kept[g.Name], cut.flushed, g.Name)
			}
			require.NoError(t, c.Serves(kept["kv"], 0, kept["log"]).Close())
		}
	})
}
