package node_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/base/disk"
	"github.com/ledgerkv/ledgerkv/internal/offline/offlinetest"
	"github.com/ledgerkv/ledgerkv/node"
)

// lose stops all nodes, and copies the directories of others to n1's disk, under their names.
func (c *seeded) lose(others ...node.NodeID) *lostCluster {
	for name := range c.nodes {
		c.stop(name)
	}
	for _, name := range others {
		offlinetest.Copy(c.t, c.disks[name], "data", c.disks["n1"], string(name))
	}
	return &lostCluster{testCluster: c.testCluster, disk: c.disks["n1"]}
}

func (c *seeded) createOn(name string, nodes ...node.NodeID) node.ClusterGroup {
	spec := node.NewGroup{Name: name, SegmentSize: 1 << 16, Nodes: nodes}
	g, err := c.nodes[nodes[0]].CreateGroup(testContext(c.t), spec)
	require.NoError(c.t, err)
	time.Sleep(2 * time.Second)
	return g
}

// createAgain creates a group without waiting for the former one's nodes, as a group's own restore and release 0.11 do.
func (c *seeded) createAgain(by node.NodeID, spec node.NewGroup) node.ClusterGroup {
	pending, err := c.nodes[by].Internal().CreateGroup(spec)
	require.NoError(c.t, err)
	out, err := pending.Wait(testContext(c.t))
	require.NoError(c.t, err)
	require.Nil(c.t, out.Result.Data)
	time.Sleep(2 * time.Second)
	named := c.nodes[by].Internal().Finder.Named(spec.Name)
	require.Len(c.t, named, 1)
	require.False(c.t, named[0].Starting)
	return named[0]
}

var jobsOnN2 = node.NewGroup{Name: "jobs", SegmentSize: 1 << 16, Nodes: []node.NodeID{"n2"}}

func TestARecoveryMergesPlacementsAndTombstones(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newSeeded(t, "n1", "n2", "n3")
		c.waitJoined()
		parent := c.nodes["n1"].Lineage()
		c.createOn("gone", "n1", "n2", "n3")
		c.createOn("jobs", "n1", "n2", "n3")
		c.stop("n1")
		for _, name := range []string{"gone", "jobs"} {
			require.NoError(t, c.nodes["n2"].DropGroup(testContext(t), name))
		}
		jobs := c.createAgain("n2", jobsOnN2)
		c.createOn("far", "n3")
		index := c.appendTo("n2", "jobs", "new")
		time.Sleep(10 * time.Second) // The cluster files forget the dropped groups.

		lost := c.lose("n2", "n3")
		_, err := lost.recover(node.RecoverOptions{Others: []string{"n2", "n3"}, DryRun: true})
		require.NoError(t, err)
		lost.refuses(node.RecoverOptions{Others: []string{"n2"}}, `group "far": no survivor`)
		report, err := lost.recover(node.RecoverOptions{Others: []string{"n2"}, AcceptDamage: true})
		require.NoError(t, err)
		require.Equal(t, []node.NodeID{"n3"}, report.Groups[2].Missing)
		c.run("n1")
		time.Sleep(3 * time.Second)
		groups := c.nodes["n1"].Cluster().Groups
		require.Len(t, groups, 3)
		require.Equal(t, jobs.HeldGroup, groups[1].HeldGroup)
		require.Equal(t, jobs.Placement, groups[1].Placement)
		require.Equal(t, parent, c.nodes["n1"].Lineage()[1:])
		c.requireEntry("jobs", index, "new")
	})
}

func TestARecoveryReplacesACatalogWithoutAMajority(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newSeeded(t, "n1", "n2", "n3")
		c.waitJoined()
		c.createOn("jobs", "n1")
		require.NoError(t, c.nodes["n1"].DropGroup(testContext(t), "kv"))
		c.lose()
		c.groups = []node.GroupOptions{logGroup()} // It stays dormant.
		c.run("n1")
		time.Sleep(3 * time.Second)
		index := c.appendTo("n1", "jobs", "served")
		require.ErrorIs(t, c.nodes["n1"].Cluster().Unavailable, node.ErrNoCatalog)

		_, err := c.lose().recover(node.RecoverOptions{})
		require.NoError(t, err)
		c.run("n1")
		c.createOn("more", "n1")
		c.requireEntry("jobs", index, "served")
		c.appendTo("n1", "log", "started")
		_, err = c.nodes["n1"].OpenGroup(storeGroup())
		require.ErrorIs(t, err, node.ErrGroupDropped)
	})
}

func TestARecoveryDoesNotTrustAMinoritysCatalogThatAGroupIsEmpty(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newSeeded(t, "n1", "n2", "n3")
		c.waitJoined()
		c.stop("n3")
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		spec := node.NewGroup{Name: "far", SegmentSize: 1 << 16, Nodes: []node.NodeID{"n3"}}
		_, err := c.nodes["n1"].CreateGroup(ctx, spec)
		require.Error(t, err)

		lost := c.lose("n2")
		lost.refuses(node.RecoverOptions{}, `group "far": no survivor`)
		_, err = lost.recover(node.RecoverOptions{Others: []string{"n2"}})
		require.NoError(t, err)
	})
}

func TestARecoveryIgnoresWhatAnAncestorHasDropped(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newSeeded(t, "n1", "n2", "n3")
		c.waitJoined()
		c.createOn("jobs", "n1", "n2", "n3")
		c.stop("n1")
		require.NoError(t, c.nodes["n2"].DropGroup(testContext(t), "jobs"))
		c.createAgain("n2", jobsOnN2)
		_, err := c.lose("n2").recover(node.RecoverOptions{})
		require.NoError(t, err)
		c.run("n1")
		time.Sleep(3 * time.Second)
		index := c.appendTo("n1", "jobs", "kept")

		_, err = c.lose().recover(node.RecoverOptions{Others: []string{"n2"}})
		require.NoError(t, err)
		c.run("n1")
		time.Sleep(3 * time.Second)
		c.requireEntry("jobs", index, "kept")
	})
}

func TestOldMembersThatReachARestoredSuccessorElectNoLeader(t *testing.T) {
	for _, rehearsal := range []bool{false, true} {
		withLostCluster(t, func(t *testing.T, c *lostCluster) {
			lineage := c.start("n2").Lineage()
			c.disks["n1"] = disk.New(8)
			_, err := node.Restore(testContext(t), node.RestoreOptions{
				Dir: "data", FS: c.disks["n1"], Replicas: offlinetest.WholeLogs(t, c.disk),
				Lineage: lineage, Rehearsal: rehearsal,
			})
			require.NoError(t, err)
			require.Equal(t, rehearsal, c.start("n1").Rehearsal())
			n3 := c.start("n3")
			for range 10 {
				time.Sleep(5 * time.Second)
				require.Equal(t, rehearsal, n3.Group("log").Role().Leader != "")
			}
		})
	}
}

func TestATrialRecoveryStopsNobodyForGood(t *testing.T) {
	for _, rehearsal := range []bool{false, true} {
		withLostCluster(t, func(t *testing.T, c *lostCluster) {
			_, err := c.recover(node.RecoverOptions{Rehearsal: rehearsal})
			require.NoError(t, err)
			c.startAll()
			time.Sleep(3 * time.Second)
			for _, name := range []node.NodeID{"n2", "n3"} {
				if !rehearsal {
					require.ErrorIs(t, c.nodes[name].Group("log").Role().Err, node.ErrSuperseded)
					c.stop(name)
					require.NoError(t, node.Reinstate(c.disks[name], "data"))
					c.start(name)
					time.Sleep(3 * time.Second)
				}
				require.NoError(t, c.nodes[name].Group("log").Role().Err)
			}
			c.stop("n1")
			c.propose("log", "production")
		})
	}
}
