package node_test

import (
	"bytes"
	"encoding/binary"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/base/disk"
	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/raft"
)

// ledByN1 starts three nodes, of which n1 leads both groups.
func ledByN1(t *testing.T) *testCluster {
	c := newTestCluster(t, 3, storeGroup(), logGroup())
	c.startAll()
	for _, name := range []string{"kv", "log"} {
		c.propose(name, "first")
		require.NoError(t, c.leader(name).Transfer(testContext(t), "n1"))
		c.caughtUp(name)
	}
	time.Sleep(2 * time.Second)
	return c
}

// coldCopy restarts a node, and returns a copy of its disk from while it was stopped.
func (c *testCluster) coldCopy(id raft.NodeID) *disk.Disk {
	c.stop(id)
	copied := c.disks[id].Clone()
	c.start(id)
	time.Sleep(time.Second)
	return copied
}

// requireRecovered checks that a node has detected so many rollbacks, and takes part again.
func (c *testCluster) requireRecovered(id raft.NodeID, rollbacks int) {
	c.t.Helper()
	for _, g := range c.groups {
		c.caughtUp(g.Name)
	}
	time.Sleep(time.Second)
	require.EqualValues(c.t, rollbacks, c.nodes[id].Rollbacks())
	for _, g := range c.groups {
		require.NoError(c.t, c.nodes[id].Group(g.Name).Recovering())
		require.NoError(c.t, c.leader(g.Name).Transfer(testContext(c.t), id))
	}
}

// Only n1 and n2 have a write. n2 is rolled back, and must not elect n3 while n1 is down.
func TestRolledBackNodeDoesNotElectALogWithoutItsWrites(t *testing.T) {
	copies := map[string]func(*testCluster) *disk.Disk{
		"copy of a stopped node": func(c *testCluster) *disk.Disk { return c.coldCopy("n2") },
		"copy of a running node": func(c *testCluster) *disk.Disk {
			copied := c.disks["n2"].Crash(disk.Cut{})
			c.propose("log", "progress")
			time.Sleep(2 * time.Second)
			return copied
		},
	}
	for name, makeCopy := range copies {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := ledByN1(t)
				copied := makeCopy(c)
				c.stop("n3")
				written := c.propose("kv", "only on n1 and n2")
				c.stop("n2")
				c.stop("n1")
				c.disks["n2"] = copied
				c.start("n2")
				c.start("n3")
				for _, rollbacks := range []int{1, 0} { // a restart does not end the wait
					time.Sleep(5 * time.Second)
					require.EqualValues(t, rollbacks, c.nodes["n2"].Rollbacks())
					for _, g := range c.nodes["n2"].Groups() {
						require.ErrorContains(t, g.Recovering(), "it waits for n1;")
						require.Empty(t, c.nodes["n3"].Group(g.Name()).Role().Leader)
					}
					c.stop("n2")
					c.start("n2")
				}
				c.start("n1")
				c.requireRecovered("n2", 0)
				term, err := c.nodes["n2"].Group("kv").Ledger().TermAt(written.Index)
				require.NoError(t, err)
				require.Equal(t, written.Term, term)
			})
		})
	}
}

// A new founder waits for all the others to recognise it. This copy can't, because n3 has another ID by now.
func TestACopyFromBeforeItsAdmissionRecoversWithoutAllFounders(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 3, storeGroup())
		c.start("n2")
		copied := c.coldCopy("n2")
		c.start("n1")
		c.start("n3")
		c.propose("kv", "first")
		time.Sleep(5 * time.Second)
		c.wipe("n3")
		require.NoError(t, c.rejoin("n3").WaitJoined(testContext(t)))
		c.propose("kv", "second")
		time.Sleep(5 * time.Second)

		c.stop("n2")
		then, err := node.ReadIdentity(copied, "data")
		require.NoError(t, err)
		require.False(t, then.Admitted)
		c.disks["n2"] = copied
		require.NoError(t, c.start("n2").Group("kv").WaitReplayed(testContext(t)), "it waits for its admission")
		c.requireRecovered("n2", 1)
	})
}

// Releases up to 0.4 read only the first runs file, and may be started after any crash.
func TestTheFirstRunsFileSufficesAfterAPowerCut(t *testing.T) {
	for writes := range 3 {
		synctest.Test(t, func(t *testing.T) {
			c := ledByN1(t)
			c.stop("n3")
			for range 1 + writes {
				c.propose("kv", "before")
				time.Sleep(5 * time.Second / 3)
			}
			c.isolate("n2")
			crashed := c.disks["n2"].Crash(disk.Cut{Keep: disk.Nothing})
			c.stop("n2")
			c.network.HealAll()
			require.NoError(t, crashed.Remove("data/RUNS2"))
			c.disks["n2"] = crashed
			c.start("n2")
			time.Sleep(2 * time.Second)
			require.Zero(t, c.nodes["n2"].Rollbacks())
			c.propose("kv", "after")
		})
	}
}

// A power failure garbles the runs file that n3 is overwriting. n3 is the only running witness of n2's rollback.
func TestWitnessRemembersAfterAGarbledSave(t *testing.T) {
	for _, garbled := range []string{"data/RUNS", "data/RUNS2"} {
		synctest.Test(t, func(t *testing.T) {
			c := ledByN1(t)
			copied := c.coldCopy("n2")
			time.Sleep(3 * time.Second)
			before := c.disks["n3"].Clone()
			require.NoError(t, before.Flip(garbled, 20, 1))
			for _, id := range []raft.NodeID{"n1", "n2", "n3"} {
				c.stop(id)
			}
			c.disks["n2"] = copied
			c.disks["n3"] = before
			c.start("n2")
			c.start("n3")
			time.Sleep(2 * time.Second)
			require.EqualValues(t, 1, c.nodes["n2"].Rollbacks(), "%s was garbled", garbled)
		})
	}
}

// A node saves its peers' marks with its own step if that comes soon enough, and in any case within two seconds.
func TestSteadyRenewalsCostOneSaveEach(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := ledByN1(t)
		// latest returns the generation of a node's runs file, and the step that it has for n1.
		latest := func(id raft.NodeID) (generation, step uint64) {
			directory := c.nodes["n1"].Directory()
			for _, name := range []string{"data/RUNS", "data/RUNS2"} {
				raw, err := fs.ReadFile(c.disks[id], name)
				require.NoError(t, err)
				generation = max(generation, binary.LittleEndian.Uint64(raw[len(raw)-12:]))
				step = max(step, binary.LittleEndian.Uint64(raw[bytes.Index(raw, directory[:])+32:]))
			}
			return generation, step
		}
		renew := func(times int) {
			for range times {
				c.propose("kv", "renewal")
				time.Sleep(5 * time.Second / 3)
			}
		}
		renew(5)
		before, _ := latest("n2")
		renew(12)
		after, _ := latest("n2")
		require.EqualValues(t, 12, after-before)

		c.propose("kv", "last")
		time.Sleep(2*time.Second + 200*time.Millisecond) // The ticker sleeps for some ticks.
		_, own := latest("n1")
		_, remembered := latest("n2")
		require.Equal(t, own, remembered)
	})
}

// n3 is down before the copy is made, so it can't know of the rollback. n1 finds out when it returns.
func TestReplicaStopsWhenItsCommittedEntriesWereLost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := ledByN1(t)
		c.stop("n3")
		copied := c.coldCopy("n2")
		require.NoError(t, c.leader("kv").Transfer(testContext(t), "n1"))
		for range 10 {
			c.propose("kv", "lost")
		}
		c.stop("n2")
		c.stop("n1")
		c.disks["n2"] = copied
		c.start("n2")
		c.start("n3")
		for range 2 { // terms differ from those of the lost entries, however the elections went
			require.NoError(t, c.leader("kv").Transfer(testContext(t), "n2"))
			require.NoError(t, c.leader("kv").Transfer(testContext(t), "n3"))
		}
		c.start("n1")
		time.Sleep(5 * time.Second)
		require.ErrorContains(t, c.nodes["n1"].Group("kv").Role().Err, "the group has lost acknowledged writes")
		require.EqualValues(t, 1, c.nodes["n2"].Rollbacks())
	})
}

// The runs file is current here, so only the leader's heartbeat shows the loss.
func TestLossInOneGroupCountsForAll(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := ledByN1(t)
		copied := c.coldCopy("n2")
		c.propose("kv", "lost")
		c.caughtUp("kv")
		time.Sleep(2 * time.Second)
		c.stop("n2")
		c.stop("n3")
		runs, err := fs.ReadFile(c.disks["n2"], "data/RUNS")
		require.NoError(t, err)
		require.NoError(t, fs.WriteFileAtomic(copied, "data", "data/RUNS", runs))
		c.disks["n2"] = copied
		c.start("n2")
		time.Sleep(2 * time.Second)
		require.ErrorContains(t, c.nodes["n2"].Group("log").Recovering(), "it waits for n3;")
		c.start("n3")
		c.requireRecovered("n2", 1)
	})
}

func TestRollbackReachesAGroupThatIsOpenedAfterARestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := ledByN1(t)
		copied, both := c.coldCopy("n2"), c.groups
		c.stop("n2")
		c.disks["n2"], c.groups = copied, both[:1]
		c.start("n2")
		c.requireRecovered("n2", 1)
		c.stop("n2")
		c.stop("n3")
		c.groups = both
		c.start("n2")
		time.Sleep(2 * time.Second)
		require.NoError(t, c.nodes["n2"].Group("kv").Recovering(), "this group has recovered already")
		require.ErrorContains(t, c.nodes["n2"].Group("log").Recovering(), "it waits for n3;")
	})
}

func TestSameCopyIsDetectedEachTimeAndRestartsAreNot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := ledByN1(t)
		copied := c.coldCopy("n2")
		for range 2 {
			c.propose("kv", "lost")
			c.stop("n2")
			c.disks["n2"] = copied.Clone()
			c.start("n2")
			c.requireRecovered("n2", 1)
			c.coldCopy("n2")
			c.requireRecovered("n2", 0)
		}
		c.stop("n2")
		clearFault := c.disks["n2"].Inject(disk.Fault{Ops: []disk.OpKind{disk.OpRead}, Path: "RUNS"})
		_, err := node.Open(c.options("n2"))
		require.ErrorContains(t, err, "data/RUNS", "a read error is no rollback")
		clearFault()
		require.NoError(t, c.disks["n2"].Flip("data/RUNS", 20, 1))
		require.NoError(t, c.disks["n2"].Flip("data/RUNS2", 20, 1))
		c.start("n2")
		c.requireRecovered("n2", 1)
	})
}

// n4 has received no configuration, so it dials no node, and n2's copy is from before n4 was added.
func TestRolledBackNodeAsksAVoterThatItHasNeverMet(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, ctx := ledByN1(t), testContext(t)
		copied := c.coldCopy("n2")
		c.wipe("n4")
		require.NoError(t, c.rejoin("n4", c.addedByHand).WaitJoined(ctx))
		_, err := c.nodes["n1"].Invite(ctx, "n4", "memory:n4")
		require.NoError(t, err)
		c.network.Cut("n1", "n4")
		c.network.Cut("n3", "n4")
		add := node.MemberChange{Kind: node.AddVoter, ID: "n4", Address: "memory:n4"}
		_, err = c.nodes["n1"].Group("kv").ChangeMembers(ctx, []node.MemberChange{add}, nil)
		require.NoError(t, err)
		c.stop("n4")
		c.stop("n2")
		c.disks["n2"] = copied
		n2 := c.start("n2")
		time.Sleep(5 * time.Second)
		require.ErrorContains(t, n2.Group("kv").Recovering(), "it waits for n4;")

		require.Empty(t, c.rejoin("n4", c.addedByHand).Group("kv").Members().Configuration.Members)
		time.Sleep(10 * time.Second)
		require.NoError(t, n2.Group("kv").Recovering())
	})
}

func TestLostWritesAreDetectedAfterTrimAndRestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 3, trimmedStore())
		c.startAll()
		c.propose("kv", "first")
		require.NoError(t, c.leader("kv").Transfer(testContext(t), "n1"))
		c.caughtUp("kv")
		time.Sleep(2 * time.Second)
		c.stop("n3")
		copied := c.coldCopy("n2")
		for range 10 {
			c.propose("kv", "lost")
		}
		c.stop("n2")
		c.stop("n1")
		c.disks["n2"] = copied
		c.start("n2")
		c.start("n3")
		c.trimmed()
		time.Sleep(time.Second)
		c.stop("n2")
		c.stop("n3")
		c.start("n2")
		c.start("n3")
		c.propose("kv", "later")
		require.NoError(t, c.leader("kv").Transfer(testContext(t), "n3"))
		c.start("n1")
		time.Sleep(5 * time.Second)
		require.ErrorContains(t, c.nodes["n1"].Group("kv").Role().Err, "the group has lost acknowledged writes")
	})
}
