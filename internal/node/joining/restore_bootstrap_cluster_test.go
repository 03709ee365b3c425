package joining_test

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/node/clustertest"
	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/internal/offline/offlinetest"
	"github.com/ledgerkv/ledgerkv/node/model"
	"github.com/ledgerkv/ledgerkv/raft"
)

// restoringSeeds are three empty seeds, which have a lost cluster's backup.
type restoringSeeds struct {
	*clustertest.Seeded
	lost     *offlinetest.Lost
	attempts atomic.Int32
}

// startRestoring starts the seeds. spoil may change the backup of the first attempt, or fail to read it.
func startRestoring(t *testing.T, lost *offlinetest.Lost, spoil func(*model.RestoreOptions) error) *restoringSeeds {
	store := clustertest.StoreGroup()
	store.Factory = offlinetest.Lists{}
	unsaved := config.GroupOptions{ID: 3, Name: "unsaved", SegmentSize: 1 << 16}
	c := &restoringSeeds{Seeded: &clustertest.Seeded{Cluster: clustertest.New(t, 0, store, unsaved)}, lost: lost}
	c.Edit = func(o *config.Options) {
		o.Restore = func(_ context.Context, load func(model.RestoreOptions) error) error {
			opts := c.backup()
			if c.attempts.Add(1) == 1 && spoil != nil {
				if err := spoil(&opts); err != nil {
					return err
				}
			}
			return load(opts)
		}
	}
	c.Run("n1", "n2", "n3")
	return c
}

// backup has the machine with a snapshot, and the log as a group that was placed on two nodes.
func (c *restoringSeeds) backup() model.RestoreOptions {
	replicas := offlinetest.WholeLogs(c.T, c.lost.Disk)
	at := c.lost.Entries["kv"][19]
	replicas[0].Snapshot = offlinetest.Snapshot(at.Index, c.lost.Bodies[:20])
	replicas[0].SnapshotAt = raft.EntryID{Index: at.Index, Term: at.Term}
	replicas[1].Group.ID = 1 << 40
	replicas[1].Placement = &model.Placement{Replicas: 2}
	return model.RestoreOptions{Replicas: replicas}
}

// requireRestored checks that the seeds are one cluster, which has the backup's data and takes writes.
func (c *restoringSeeds) requireRestored() {
	c.T.Helper()
	c.WaitJoined()
	c.RequireEntry("unsaved", c.AppendTo("n2", "unsaved", "new"), "new")
	c.Propose("kv", "new")
	c.CaughtUp("kv")
	want := append(slices.Clone(c.lost.Bodies), "new")
	for name, n := range c.Nodes {
		require.NotZero(c.T, n.Timeline())
		require.Equal(c.T, c.Nodes["n1"].Timeline(), n.Timeline())
		require.True(c.T, slices.Equal(want, offlinetest.Bodies(n.Group("kv").Machine())), "the state of %s", name)
	}
	time.Sleep(2 * time.Second)
	require.Len(c.T, c.Holders("log"), 2)
	c.RequireEntry("log", c.lost.Entries["log"][39].Index, c.lost.Bodies[39])
}

func TestEmptySeedsRestoreABackupOnce(t *testing.T) {
	offlinetest.Run(t, func(t *testing.T, lost *offlinetest.Lost) {
		c := startRestoring(t, lost, nil)
		c.requireRestored()
		c.Stop("n1")
		c.Run("n1")
		c.CaughtUp("kv")
		require.Len(t, offlinetest.Bodies(c.Nodes["n1"].Group("kv").Machine()), 41)
		require.EqualValues(t, 1, c.attempts.Load())
	})
}

func TestEmptySeedsWaitForAUsableBackup(t *testing.T) {
	for because, spoil := range map[string]func(*model.RestoreOptions) error{
		"the archive is down": func(*model.RestoreOptions) error { return errors.New("the archive is down") },
		"add it to the settings": func(o *model.RestoreOptions) error {
			o.Replicas[1].Placement = nil
			return nil
		},
		"conflicts with the settings": func(o *model.RestoreOptions) error {
			o.Replicas[0].Group.Name = "renamed"
			return nil
		},
	} {
		offlinetest.Run(t, func(t *testing.T, lost *offlinetest.Lost) {
			c := startRestoring(t, lost, spoil)
			require.Eventually(t, func() bool { return c.attempts.Load() > 0 }, 3*time.Second, 10*time.Millisecond)
			time.Sleep(700 * time.Millisecond) // The first pause is two election timeouts.
			require.ErrorContains(t, c.Nodes["n1"].Joining(), because)
			require.EqualValues(t, 1, c.attempts.Load(), "attempts are spaced out")
			c.requireRestored()
		})
	}
}

func TestASeedDiscardsAHalfLoadedBackupWhenItRestarts(t *testing.T) {
	offlinetest.Run(t, func(t *testing.T, lost *offlinetest.Lost) {
		c := startRestoring(t, lost, func(o *model.RestoreOptions) error {
			(*o.Replicas[1].Records.(*offlinetest.Chunks))[20][99]++
			return nil
		})
		time.Sleep(3 * time.Second)
		require.ErrorContains(t, c.Nodes["n1"].Group("kv").Role().Err, "the restore has failed; restart the node")
		c.Stop("n1")
		c.Run("n1")
		c.requireRestored()
	})
}
