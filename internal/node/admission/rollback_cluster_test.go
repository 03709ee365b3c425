package admission_test

import (
	"bytes"
	"encoding/binary"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/base/disk"
	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/internal/node/admission"
	"github.com/ledgerkv/ledgerkv/internal/node/clustertest"
	"github.com/ledgerkv/ledgerkv/internal/node/instance"
	"github.com/ledgerkv/ledgerkv/raft"
)

// ledByN1 starts three nodes, of which n1 leads both groups.
func ledByN1(t *testing.T) *clustertest.Cluster {
	c := clustertest.New(t, 3, clustertest.StoreGroup(), clustertest.LogGroup())
	c.StartAll()
	for _, name := range []string{"kv", "log"} {
		c.Propose(name, "first")
		require.NoError(t, c.Leader(name).Transfer(clustertest.Context(t), "n1"))
		c.CaughtUp(name)
	}
	time.Sleep(2 * time.Second)
	return c
}

// coldCopy restarts a node, and returns a copy of its disk from while it was stopped.
func coldCopy(c *clustertest.Cluster, id raft.NodeID) *disk.Disk {
	c.Stop(id)
	copied := c.Disks[id].Clone()
	c.Start(id)
	time.Sleep(time.Second)
	return copied
}

// requireRecovered checks that a node has detected so many rollbacks, and takes part again.
func requireRecovered(c *clustertest.Cluster, id raft.NodeID, rollbacks int) {
	c.T.Helper()
	for _, g := range c.Groups {
		c.CaughtUp(g.Name)
	}
	time.Sleep(time.Second)
	require.EqualValues(c.T, rollbacks, c.Nodes[id].Rollbacks())
	for _, g := range c.Groups {
		require.NoError(c.T, c.Nodes[id].Group(g.Name).Recovering())
		require.NoError(c.T, c.Leader(g.Name).Transfer(clustertest.Context(c.T), id))
	}
}

// Only n1 and n2 have a write. n2 is rolled back, and must not elect n3 while n1 is down.
func TestRolledBackNodeDoesNotElectALogWithoutItsWrites(t *testing.T) {
	copies := map[string]func(*clustertest.Cluster) *disk.Disk{
		"copy of a stopped node": func(c *clustertest.Cluster) *disk.Disk { return coldCopy(c, "n2") },
		"copy of a running node": func(c *clustertest.Cluster) *disk.Disk {
			copied := c.Disks["n2"].Crash(disk.Cut{})
			c.Propose("log", "progress")
			time.Sleep(2 * time.Second)
			return copied
		},
	}
	for name, makeCopy := range copies {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := ledByN1(t)
				copied := makeCopy(c)
				c.Stop("n3")
				written := c.Propose("kv", "only on n1 and n2")
				c.Stop("n2")
				c.Stop("n1")
				c.Disks["n2"] = copied
				c.Start("n2")
				c.Start("n3")
				for _, rollbacks := range []int{1, 0} { // a restart does not end the wait
					time.Sleep(5 * time.Second)
					require.EqualValues(t, rollbacks, c.Nodes["n2"].Rollbacks())
					for _, g := range c.Nodes["n2"].Groups() {
						require.ErrorContains(t, g.Recovering(), "it waits for n1;")
						require.Empty(t, c.Nodes["n3"].Group(g.Name()).Role().Leader)
					}
					c.Stop("n2")
					c.Start("n2")
				}
				c.Start("n1")
				requireRecovered(c, "n2", 0)
				term, err := c.Nodes["n2"].Group("kv").Ledger().TermAt(written.Index)
				require.NoError(t, err)
				require.Equal(t, written.Term, term)
			})
		})
	}
}

// A new founder waits for all the others to recognise it. This copy can't, because n3 has another ID by now.
func TestACopyFromBeforeItsAdmissionRecoversWithoutAllFounders(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 3, clustertest.StoreGroup())
		c.Start("n2")
		copied := coldCopy(c, "n2")
		c.Start("n1")
		c.Start("n3")
		c.Propose("kv", "first")
		time.Sleep(5 * time.Second)
		c.Wipe("n3")
		require.NoError(t, c.Rejoin("n3").WaitJoined(clustertest.Context(t)))
		c.Propose("kv", "second")
		time.Sleep(5 * time.Second)

		c.Stop("n2")
		then, err := admission.ReadIdentity(copied, "data")
		require.NoError(t, err)
		require.False(t, then.Admitted)
		c.Disks["n2"] = copied
		require.NoError(t, c.Start("n2").Group("kv").WaitReplayed(clustertest.Context(t)), "it waits for its admission")
		requireRecovered(c, "n2", 1)
	})
}

// Releases up to 0.4 read only the first runs file, and may be started after any crash.
func TestTheFirstRunsFileSufficesAfterAPowerCut(t *testing.T) {
	for writes := range 3 {
		synctest.Test(t, func(t *testing.T) {
			c := ledByN1(t)
			c.Stop("n3")
			for range 1 + writes {
				c.Propose("kv", "before")
				time.Sleep(5 * time.Second / 3)
			}
			c.Isolate("n2")
			crashed := c.Disks["n2"].Crash(disk.Cut{Keep: disk.Nothing})
			c.Stop("n2")
			c.Network.HealAll()
			require.NoError(t, crashed.Remove("data/RUNS2"))
			c.Disks["n2"] = crashed
			c.Start("n2")
			time.Sleep(2 * time.Second)
			require.Zero(t, c.Nodes["n2"].Rollbacks())
			c.Propose("kv", "after")
		})
	}
}

// A power failure garbles the runs file that n3 is overwriting. No other running node knows of n2's rollback.
func TestWitnessRemembersAfterAGarbledSave(t *testing.T) {
	for _, garbled := range []string{"data/RUNS", "data/RUNS2"} {
		synctest.Test(t, func(t *testing.T) {
			c := ledByN1(t)
			copied := coldCopy(c, "n2")
			time.Sleep(3 * time.Second)
			before := c.Disks["n3"].Clone()
			require.NoError(t, before.Flip(garbled, 20, 1))
			for _, id := range []raft.NodeID{"n1", "n2", "n3"} {
				c.Stop(id)
			}
			c.Disks["n2"] = copied
			c.Disks["n3"] = before
			c.Start("n2")
			c.Start("n3")
			time.Sleep(2 * time.Second)
			require.EqualValues(t, 1, c.Nodes["n2"].Rollbacks(), "%s was garbled", garbled)
		})
	}
}

// A node saves its peers' marks with its own step if that comes soon enough, and in any case within two seconds.
func TestSteadyRenewalsCostOneSaveEach(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := ledByN1(t)
		// latest returns the generation of a node's runs file, and the step that it has for n1.
		latest := func(id raft.NodeID) (generation, step uint64) {
			directory := c.Nodes["n1"].Directory()
			for _, name := range []string{"data/RUNS", "data/RUNS2"} {
				raw, err := fs.ReadFile(c.Disks[id], name)
				require.NoError(t, err)
				generation = max(generation, binary.LittleEndian.Uint64(raw[len(raw)-12:]))
				step = max(step, binary.LittleEndian.Uint64(raw[bytes.Index(raw, directory[:])+32:]))
			}
			return generation, step
		}
		renew := func(times int) {
			for range times {
				c.Propose("kv", "renewal")
				time.Sleep(5 * time.Second / 3)
			}
		}
		renew(5)
		before, _ := latest("n2")
		renew(12)
		after, _ := latest("n2")
		require.EqualValues(t, 12, after-before)

		c.Propose("kv", "last")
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
		c.Stop("n3")
		copied := coldCopy(c, "n2")
		require.NoError(t, c.Leader("kv").Transfer(clustertest.Context(t), "n1"))
		for range 10 {
			c.Propose("kv", "lost")
		}
		c.Stop("n2")
		c.Stop("n1")
		c.Disks["n2"] = copied
		c.Start("n2")
		c.Start("n3")
		for range 2 { // terms differ from those of the lost entries, however the elections went
			require.NoError(t, c.Leader("kv").Transfer(clustertest.Context(t), "n2"))
			require.NoError(t, c.Leader("kv").Transfer(clustertest.Context(t), "n3"))
		}
		c.Start("n1")
		time.Sleep(5 * time.Second)
		require.ErrorContains(t, c.Nodes["n1"].Group("kv").Role().Err, "the group has lost acknowledged writes")
		require.EqualValues(t, 1, c.Nodes["n2"].Rollbacks())
	})
}

// The runs file is current here, so only the leader's heartbeat shows the loss.
func TestLossInOneGroupCountsForAll(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := ledByN1(t)
		copied := coldCopy(c, "n2")
		c.Propose("kv", "lost")
		c.CaughtUp("kv")
		time.Sleep(2 * time.Second)
		c.Stop("n2")
		c.Stop("n3")
		runs, err := fs.ReadFile(c.Disks["n2"], "data/RUNS")
		require.NoError(t, err)
		require.NoError(t, fs.WriteFileAtomic(copied, "data", "data/RUNS", runs))
		c.Disks["n2"] = copied
		c.Start("n2")
		time.Sleep(2 * time.Second)
		require.ErrorContains(t, c.Nodes["n2"].Group("log").Recovering(), "it waits for n3;")
		c.Start("n3")
		requireRecovered(c, "n2", 1)
	})
}

func TestRollbackReachesAGroupThatIsOpenedAfterARestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := ledByN1(t)
		copied, both := coldCopy(c, "n2"), c.Groups
		c.Stop("n2")
		c.Disks["n2"], c.Groups = copied, both[:1]
		c.Start("n2")
		requireRecovered(c, "n2", 1)
		c.Stop("n2")
		c.Stop("n3")
		c.Groups = both
		c.Start("n2")
		time.Sleep(2 * time.Second)
		require.NoError(t, c.Nodes["n2"].Group("kv").Recovering(), "this group has recovered already")
		require.ErrorContains(t, c.Nodes["n2"].Group("log").Recovering(), "it waits for n3;")
	})
}

func TestSameCopyIsDetectedEachTimeAndRestartsAreNot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := ledByN1(t)
		copied := coldCopy(c, "n2")
		for range 2 {
			c.Propose("kv", "lost")
			c.Stop("n2")
			c.Disks["n2"] = copied.Clone()
			c.Start("n2")
			requireRecovered(c, "n2", 1)
			coldCopy(c, "n2")
			requireRecovered(c, "n2", 0)
		}
		c.Stop("n2")
		clearFault := c.Disks["n2"].Inject(disk.Fault{Ops: []disk.OpKind{disk.OpRead}, Path: "RUNS"})
		_, err := instance.Open(c.Options("n2"))
		require.ErrorContains(t, err, "data/RUNS", "a read error is no rollback")
		clearFault()
		require.NoError(t, c.Disks["n2"].Flip("data/RUNS", 20, 1))
		require.NoError(t, c.Disks["n2"].Flip("data/RUNS2", 20, 1))
		c.Start("n2")
		requireRecovered(c, "n2", 1)
	})
}

// n4 has received no configuration, so it dials no node, and n2's copy is from before n4 was added.
func TestRolledBackNodeAsksAVoterThatItHasNeverMet(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, ctx := ledByN1(t), clustertest.Context(t)
		copied := coldCopy(c, "n2")
		c.Wipe("n4")
		require.NoError(t, c.Rejoin("n4", c.AddedByHand).WaitJoined(ctx))
		_, err := c.Nodes["n1"].Invite(ctx, "n4", "memory:n4")
		require.NoError(t, err)
		c.Network.Cut("n1", "n4")
		c.Network.Cut("n3", "n4")
		add := raft.MemberChange{Kind: raft.AddVoter, ID: "n4", Address: "memory:n4"}
		_, err = c.Nodes["n1"].Group("kv").ChangeMembers(ctx, []raft.MemberChange{add}, nil)
		require.NoError(t, err)
		c.Stop("n4")
		c.Stop("n2")
		c.Disks["n2"] = copied
		n2 := c.Start("n2")
		time.Sleep(5 * time.Second)
		require.ErrorContains(t, n2.Group("kv").Recovering(), "it waits for n4;")

		require.Empty(t, c.Rejoin("n4", c.AddedByHand).Group("kv").Members().Configuration.Members)
		time.Sleep(10 * time.Second)
		require.NoError(t, n2.Group("kv").Recovering())
	})
}

func TestLostWritesAreDetectedAfterTrimAndRestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 3, clustertest.TrimmedStore())
		c.StartAll()
		c.Propose("kv", "first")
		require.NoError(t, c.Leader("kv").Transfer(clustertest.Context(t), "n1"))
		c.CaughtUp("kv")
		time.Sleep(2 * time.Second)
		c.Stop("n3")
		copied := coldCopy(c, "n2")
		for range 10 {
			c.Propose("kv", "lost")
		}
		c.Stop("n2")
		c.Stop("n1")
		c.Disks["n2"] = copied
		c.Start("n2")
		c.Start("n3")
		c.TrimLogs()
		time.Sleep(time.Second)
		c.Stop("n2")
		c.Stop("n3")
		c.Start("n2")
		c.Start("n3")
		c.Propose("kv", "later")
		require.NoError(t, c.Leader("kv").Transfer(clustertest.Context(t), "n3"))
		c.Start("n1")
		time.Sleep(5 * time.Second)
		require.ErrorContains(t, c.Nodes["n1"].Group("kv").Role().Err, "the group has lost acknowledged writes")
	})
}

// The rolled-back node waits for every voter. The others replace the wiped one, which ends that wait.
func TestARollbackAndALostDiskAreRepairedIfAMajorityIsIntact(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 5, clustertest.LogGroup())
		c.StartAll()
		c.Propose("log", "first")
		c.CaughtUp("log")
		copied := coldCopy(c, "n2")
		c.Wipe("n3")
		c.Stop("n2")
		c.Disks["n2"] = copied
		n2 := c.Start("n2")
		time.Sleep(time.Second)
		require.ErrorContains(t, n2.Group("log").Recovering(), "it waits for n3;")
		require.ErrorContains(t, n2.Group("log").Recovering(), "The majority is lost")
		require.NoError(t, c.Rejoin("n3").WaitJoined(clustertest.Context(t)))
		c.RequireRunningVote()
		require.NoError(t, n2.Group("log").Recovering())
	})
}
