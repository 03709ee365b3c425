package controller_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/base/disk"
	"github.com/ledgerkv/ledgerkv/internal/node/admission"
	"github.com/ledgerkv/ledgerkv/internal/node/clustertest"
	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/internal/node/controller"
	"github.com/ledgerkv/ledgerkv/internal/offline/offlinetest"
	"github.com/ledgerkv/ledgerkv/node/model"
	"github.com/ledgerkv/ledgerkv/raft"
)

// requireRefusal checks that a recovery fails and changes nothing.
func requireRefusal(c *clustertest.Lost, opts controller.RecoverOptions, because string) {
	c.T.Helper()
	offlinetest.Unchanged(c.T, c.Disk, ".", func() {
		_, err := c.Recover(opts)
		require.ErrorContains(c.T, err, because)
	})
}

// lose stops all nodes, and copies the directories of others to n1's disk, under their names.
func lose(c *clustertest.Seeded, others ...raft.NodeID) *clustertest.Lost {
	for name := range c.Nodes {
		c.Stop(name)
	}
	for _, name := range others {
		offlinetest.Copy(c.T, c.Disks[name], "data", c.Disks["n1"], string(name))
	}
	return &clustertest.Lost{Cluster: c.Cluster, Disk: c.Disks["n1"]}
}

func createOn(c *clustertest.Seeded, name string, nodes ...raft.NodeID) model.ClusterGroup {
	spec := model.NewGroup{Name: name, SegmentSize: 1 << 16, Nodes: nodes}
	g, err := c.Nodes[nodes[0]].CreateGroup(clustertest.Context(c.T), spec)
	require.NoError(c.T, err)
	time.Sleep(2 * time.Second)
	return g
}

// createAgain creates a group without waiting for the former one's nodes, as a group's own restore does.
func createAgain(c *clustertest.Seeded, by raft.NodeID, spec model.NewGroup) model.ClusterGroup {
	pending, err := c.Nodes[by].Harness().CreateGroup(spec)
	require.NoError(c.T, err)
	out, err := pending.Wait(clustertest.Context(c.T))
	require.NoError(c.T, err)
	require.Nil(c.T, out.Result.Data)
	time.Sleep(2 * time.Second)
	named := c.Nodes[by].Finder.Named(spec.Name)
	require.Len(c.T, named, 1)
	require.False(c.T, named[0].Starting)
	return named[0]
}

var jobsOnN2 = model.NewGroup{Name: "jobs", SegmentSize: 1 << 16, Nodes: []raft.NodeID{"n2"}}

func TestARecoveryMergesPlacementsAndTombstones(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.NewSeeded(t, "n1", "n2", "n3")
		c.WaitJoined()
		parent := c.Nodes["n1"].Lineage()
		createOn(c, "gone", "n1", "n2", "n3")
		createOn(c, "jobs", "n1", "n2", "n3")
		c.Stop("n1")
		for _, name := range []string{"gone", "jobs"} {
			require.NoError(t, c.Nodes["n2"].DropGroup(clustertest.Context(t), name))
		}
		jobs := createAgain(c, "n2", jobsOnN2)
		createOn(c, "far", "n3")
		index := c.AppendTo("n2", "jobs", "new")
		time.Sleep(10 * time.Second) // The cluster files forget the dropped groups.

		lost := lose(c, "n2", "n3")
		_, err := lost.Recover(controller.RecoverOptions{Others: []string{"n2", "n3"}, DryRun: true})
		require.NoError(t, err)
		requireRefusal(lost, controller.RecoverOptions{Others: []string{"n2"}}, `group "far": no survivor`)
		report, err := lost.Recover(controller.RecoverOptions{Others: []string{"n2"}, AcceptDamage: true})
		require.NoError(t, err)
		require.Equal(t, []raft.NodeID{"n3"}, report.Groups[2].Missing)
		c.Run("n1")
		time.Sleep(3 * time.Second)
		groups := c.Nodes["n1"].Cluster().Groups
		require.Len(t, groups, 3)
		require.Equal(t, jobs.HeldGroup, groups[1].HeldGroup)
		require.Equal(t, jobs.Placement, groups[1].Placement)
		require.Equal(t, parent, c.Nodes["n1"].Lineage()[1:])
		c.RequireEntry("jobs", index, "new")
	})
}

func TestARecoveryReplacesACatalogWithoutAMajority(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.NewSeeded(t, "n1", "n2", "n3")
		c.WaitJoined()
		createOn(c, "jobs", "n1")
		require.NoError(t, c.Nodes["n1"].DropGroup(clustertest.Context(t), "kv"))
		lose(c)
		c.Groups = []config.GroupOptions{clustertest.LogGroup()} // It stays dormant.
		c.Run("n1")
		time.Sleep(3 * time.Second)
		index := c.AppendTo("n1", "jobs", "served")
		require.ErrorIs(t, c.Nodes["n1"].Cluster().Unavailable, controller.ErrNoCatalog)

		_, err := lose(c).Recover(controller.RecoverOptions{})
		require.NoError(t, err)
		c.Run("n1")
		createOn(c, "more", "n1")
		c.RequireEntry("jobs", index, "served")
		c.AppendTo("n1", "log", "started")
		_, err = c.Nodes["n1"].OpenGroup(clustertest.StoreGroup())
		require.ErrorIs(t, err, config.ErrGroupDropped)
	})
}

func TestARecoveryDoesNotTrustAMinoritysCatalogThatAGroupIsEmpty(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.NewSeeded(t, "n1", "n2", "n3")
		c.WaitJoined()
		c.Stop("n3")
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		spec := model.NewGroup{Name: "far", SegmentSize: 1 << 16, Nodes: []raft.NodeID{"n3"}}
		_, err := c.Nodes["n1"].CreateGroup(ctx, spec)
		require.Error(t, err)

		lost := lose(c, "n2")
		requireRefusal(lost, controller.RecoverOptions{}, `group "far": no survivor`)
		_, err = lost.Recover(controller.RecoverOptions{Others: []string{"n2"}})
		require.NoError(t, err)
	})
}

func TestARecoveryIgnoresWhatAnAncestorHasDropped(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.NewSeeded(t, "n1", "n2", "n3")
		c.WaitJoined()
		createOn(c, "jobs", "n1", "n2", "n3")
		c.Stop("n1")
		require.NoError(t, c.Nodes["n2"].DropGroup(clustertest.Context(t), "jobs"))
		createAgain(c, "n2", jobsOnN2)
		_, err := lose(c, "n2").Recover(controller.RecoverOptions{})
		require.NoError(t, err)
		c.Run("n1")
		time.Sleep(3 * time.Second)
		index := c.AppendTo("n1", "jobs", "kept")

		_, err = lose(c).Recover(controller.RecoverOptions{Others: []string{"n2"}})
		require.NoError(t, err)
		c.Run("n1")
		time.Sleep(3 * time.Second)
		c.RequireEntry("jobs", index, "kept")
	})
}

func TestOldMembersThatReachARestoredSuccessorElectNoLeader(t *testing.T) {
	for _, rehearsal := range []bool{false, true} {
		clustertest.WithLost(t, func(t *testing.T, c *clustertest.Lost) {
			lineage := c.Start("n2").Lineage()
			c.Disks["n1"] = disk.New(8)
			_, err := controller.Restore(clustertest.Context(t), model.RestoreOptions{
				Dir: "data", FS: c.Disks["n1"], Replicas: offlinetest.WholeLogs(t, c.Disk),
				Lineage: lineage, Rehearsal: rehearsal,
			})
			require.NoError(t, err)
			require.Equal(t, rehearsal, c.Start("n1").Rehearsal())
			n3 := c.Start("n3")
			for range 10 {
				time.Sleep(5 * time.Second)
				require.Equal(t, rehearsal, n3.Group("log").Role().Leader != "")
			}
		})
	}
}

func TestATrialRecoveryStopsNobodyForGood(t *testing.T) {
	for _, rehearsal := range []bool{false, true} {
		clustertest.WithLost(t, func(t *testing.T, c *clustertest.Lost) {
			_, err := c.Recover(controller.RecoverOptions{Rehearsal: rehearsal})
			require.NoError(t, err)
			c.StartAll()
			time.Sleep(3 * time.Second)
			for _, name := range []raft.NodeID{"n2", "n3"} {
				if !rehearsal {
					require.ErrorIs(t, c.Nodes[name].Group("log").Role().Err, config.ErrSuperseded)
					c.Stop(name)
					require.NoError(t, admission.Reinstate(c.Disks[name], "data"))
					c.Start(name)
					time.Sleep(3 * time.Second)
				}
				require.NoError(t, c.Nodes[name].Group("log").Role().Err)
			}
			c.Stop("n1")
			c.Propose("log", "production")
		})
	}
}
