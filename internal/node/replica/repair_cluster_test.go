package replica_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/base/disk"
	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/internal/harness/tier"
	"github.com/ledgerkv/ledgerkv/internal/node/clustertest"
	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/internal/node/instance"
	"github.com/ledgerkv/ledgerkv/internal/node/replica"
	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/node/model"
	"github.com/ledgerkv/ledgerkv/raft"
)

const (
	repairedDir  = "data/groups/0000000000000002"
	repairedBase = repairedDir + "/base-00000001"
)

// repairCluster is a cluster with one group, whose ID is 2. It counts the repairs.
type repairCluster struct {
	*clustertest.Cluster
	entries []model.Proposed

	mu      sync.Mutex
	repairs map[string]int
}

// newRepairCluster returns three nodes led by n1, whose 20 entries fill four segments.
func newRepairCluster(t *testing.T, g config.GroupOptions) *repairCluster {
	g.ID, g.Name, g.TailBytes = 2, "log", 1
	c := &repairCluster{Cluster: clustertest.New(t, 3, g), repairs: map[string]int{}}
	c.reopen("n1", "n2", "n3")
	require.NoError(t, c.Leader("log").Transfer(clustertest.Context(t), "n1"))
	c.grow(20)
	return c
}

func (c *repairCluster) grow(entries int) {
	for range entries {
		c.entries = append(c.entries, c.Propose("log", strings.Repeat(fmt.Sprintf("%04d", len(c.entries)), 2500)))
	}
	c.CaughtUp("log")
	time.Sleep(2 * time.Second) // The durable marks catch up.
}

func (c *repairCluster) count(id raft.NodeID, kind model.RepairKind) int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.repairs[fmt.Sprint(id, kind)]
}

// begin starts a node, and returns the error of opening its group.
func (c *repairCluster) begin(id raft.NodeID) error {
	opts := c.Options(id)
	opts.ScrubInterval = 5 * time.Second
	opts.Hooks.Repaired = func(_ raft.GroupID, _ string, kind model.RepairKind) {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.repairs[fmt.Sprint(id, kind)]++
	}
	n, err := instance.Open(opts)
	require.NoError(c.T, err)
	c.Nodes[id] = n
	_, err = n.OpenGroup(c.Groups[0])
	return err
}

// finish opens a node's group after its repair, unless it is open.
func (c *repairCluster) finish(id raft.NodeID) {
	c.T.Helper()
	for n := c.Nodes[id]; n.Group("log") == nil; {
		require.NoError(c.T, n.AwaitRepair(clustertest.Context(c.T), 2), id)
		if _, err := n.OpenGroup(c.Groups[0]); !errors.As(err, new(*model.RepairingError)) {
			require.NoError(c.T, err)
		}
	}
}

func (c *repairCluster) reopen(ids ...raft.NodeID) {
	c.T.Helper()
	for _, id := range ids {
		if err := c.begin(id); err != nil {
			require.ErrorAs(c.T, err, new(*model.RepairingError))
		}
	}
	for _, id := range ids {
		c.finish(id)
	}
}

// stuck requires that a node's repair does not end, and returns what it waits for.
func (c *repairCluster) stuck(id raft.NodeID) string {
	c.T.Helper()
	ctx, cancel := context.WithTimeout(c.T.Context(), 20*time.Second)
	defer cancel()
	var repairing *model.RepairingError
	require.ErrorAs(c.T, c.Nodes[id].AwaitRepair(ctx, 2), &repairing)
	return repairing.Missing
}

func segmentName(number int) string {
	return fmt.Sprintf("%s/ledger-00000001/%016x.seg", repairedDir, number)
}

// flip damages a byte of the log.
func (c *repairCluster) flip(id raft.NodeID, pos raft.Position) {
	require.NoError(c.T, c.Disks[id].Flip(segmentName(int(pos>>16)), 4096+int64(pos&0xffff), 1))
}

func (c *repairCluster) truncate(id raft.NodeID, name string, size int64) {
	f, err := c.Disks[id].Open(name)
	require.NoError(c.T, err)
	require.NoError(c.T, errors.Join(f.Truncate(size), f.Datasync(), f.Close()))
}

// requireIntact requires that a node's files have no fault, and hold the entries from one on.
func (c *repairCluster) requireIntact(id raft.NodeID, from int) {
	c.T.Helper()
	synctest.Wait()
	in, err := ledger.Inspect(c.Disks[id], repairedDir)
	require.NoError(c.T, err)
	bodies := map[raft.Index]string{}
	_, faults, err := in.Walk(func(r ledger.Record) error {
		bodies[r.ID.Index] = string(r.Body[:min(len(r.Body), 4)])
		return nil
	})
	require.NoError(c.T, errors.Join(append(faults, err)...), id)
	require.Empty(c.T, in.Notes)
	for i := from; i < len(c.entries); i++ {
		require.Equal(c.T, fmt.Sprintf("%04d", i), bodies[c.entries[i].Index], "%s, entry %d", id, i)
	}
}

// logDamage are ways to damage the files of n2, which both a start and a running node repair.
var logDamage = map[string]func(c *repairCluster){
	"body":          func(c *repairCluster) { c.flip("n2", c.entries[18].Position+500) },
	"record header": func(c *repairCluster) { c.flip("n2", c.entries[18].Position+9) },
	"last entry":    func(c *repairCluster) { c.flip("n2", c.entries[19].Position+500) },
	"sealed entry":  func(c *repairCluster) { c.flip("n2", c.entries[8].Position+500) },
	"first entry":   func(c *repairCluster) { c.flip("n2", 9) },
	"filler": func(c *repairCluster) {
		c.flip("n2", c.entries[5].Position+raft.Position(raft.RecordSize(10_000))+5)
	},
	"segment header":  func(c *repairCluster) { require.NoError(c.T, c.Disks["n2"].Flip(segmentName(1), 30, 1)) },
	"sealed removed":  func(c *repairCluster) { require.NoError(c.T, c.Disks["n2"].LoseName(segmentName(1))) },
	"first removed":   func(c *repairCluster) { require.NoError(c.T, c.Disks["n2"].LoseName(segmentName(0))) },
	"last removed":    func(c *repairCluster) { require.NoError(c.T, c.Disks["n2"].LoseName(segmentName(3))) },
	"sealed cut":      func(c *repairCluster) { c.truncate("n2", segmentName(2), 20_000) },
	"last cut":        func(c *repairCluster) { c.truncate("n2", segmentName(3), 9_000) },
	"last emptied":    func(c *repairCluster) { c.truncate("n2", segmentName(3), 0) },
	"base":            func(c *repairCluster) { require.NoError(c.T, c.Disks["n2"].Flip(repairedBase, 20, 1)) },
	"base removed":    func(c *repairCluster) { require.NoError(c.T, c.Disks["n2"].LoseName(repairedBase)) },
	"group file lost": func(c *repairCluster) { c.truncate("n2", repairedDir+"/GROUP", 0) },
}

func TestADamagedLogIsRepaired(t *testing.T) {
	t.Parallel()
	for name, damage := range logDamage {
		for _, when := range []string{"at the start", "while running"} {
			t.Run(name+" "+when, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					c := newRepairCluster(t, clustertest.LogGroup())
					if when == "at the start" {
						c.Stop("n2")
						damage(c)
						c.reopen("n2")
					} else {
						damage(c)
					}
					time.Sleep(8 * time.Second)
					require.Positive(t, c.count("n2", model.RepairedLog))
					require.NoError(t, c.Nodes["n2"].Repairing(2))
					status, err := c.Nodes["n2"].Group("log").Status(t.Context())
					require.NoError(t, err)
					require.Zero(t, status.Damaged)

					c.Stop("n3") // The majority needs n2 now.
					c.grow(3)
					c.requireIntact("n2", 0)
				})
			})
		}
	}
}

func TestALostGroupDirectoryIsFetchedAndItsReplicaAbstains(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newRepairCluster(t, clustertest.StoreGroup())
		c.Stop("n2")
		require.NoError(t, c.Disks["n2"].RemoveAll(repairedDir))
		require.ErrorAs(t, c.begin("n2"), new(*model.RepairingError))
		require.NoError(t, c.Nodes["n2"].AwaitRepair(clustertest.Context(t), 2))
		in, err := ledger.Inspect(c.Disks["n2"], repairedDir)
		require.NoError(t, err)
		require.True(t, in.State.VotesLost)
		c.finish("n2")
		c.grow(1)
		c.requireIntact("n2", 0)
	})
}

func TestARepairSurvivesAPowerCutAtEveryOperation(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"sealed removed", "last removed", "last emptied", "base"} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newRepairCluster(t, clustertest.LogGroup())
				c.Stop("n2")
				logDamage[name](c)
				damaged := c.Disks["n2"]
				for op, cut := 1, true; cut; op += tier.Pick(3, 1) {
					d := damaged.Clone()
					c.Disks["n2"] = d
					n, err := instance.Open(c.Options("n2"))
					require.NoError(t, err)
					d.CrashAt(d.Ops() + op)
					_, _ = n.OpenGroup(c.Groups[0]) // It may meet the power cut.
					for !d.Crashed() && n.Repairing(2) != nil {
						time.Sleep(50 * time.Millisecond)
					}
					cut = d.Crashed()
					d.Halt()
					_ = n.Close()
					c.Disks["n2"] = d.Crash(disk.Cut{Seed: uint64(op)})
					if c.begin("n2") != nil {
						c.finish("n2")
					}
					require.GreaterOrEqual(t, c.Nodes["n2"].Group("log").Ledger().Last().Index, c.entries[19].Index, op)
					time.Sleep(time.Second)
					c.requireIntact("n2", 0)
					c.Stop("n2")
				}
			})
		})
	}
}

func TestAllNodesRepairEachOther(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newRepairCluster(t, clustertest.StoreGroup())
		ids := []raft.NodeID{"n3", "n2", "n1"}
		for _, id := range ids {
			c.Stop(id)
		}
		for i, id := range ids {
			for k := range c.entries { // Each entry is intact on one node only.
				if k%3 != i {
					c.flip(id, c.entries[k].Position+raft.Position(k*7))
				}
			}
		}
		c.reopen(ids...)
		c.grow(1)
		time.Sleep(20 * time.Second)
		for _, id := range ids {
			c.requireIntact(id, 0)
		}
	})
}

func TestAnEntryWithoutAnIntactCopyKeepsTheGroupClosed(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newRepairCluster(t, clustertest.LogGroup())
		c.Stop("n3")
		c.grow(2) // n3 lacks these.
		lost := c.entries[20]
		for _, id := range []raft.NodeID{"n2", "n1"} {
			c.Stop(id)
			c.flip(id, lost.Position+500)
		}
		before, err := fs.ReadFile(c.Disks["n1"], segmentName(3))
		require.NoError(t, err)
		require.ErrorAs(t, c.begin("n1"), new(*ledger.CorruptionError))
		require.NoError(t, c.begin("n3"))
		require.Regexp(t, fmt.Sprintf(`entry %d, .*0003.seg; n2 does not answer; n3 has no intact copy`, lost.Index),
			c.stuck("n1"))
		require.Error(t, c.begin("n2"))
		require.Contains(t, c.stuck("n1"), "n2 has no intact copy")
		require.Equal(t, raft.None, c.Nodes["n3"].Group("log").Role().Leader)
		after, err := fs.ReadFile(c.Disks["n1"], segmentName(3))
		require.NoError(t, err)
		require.True(t, bytes.Equal(before, after), "nothing is discarded")

		c.flip("n2", lost.Position+500) // The device returns the right byte again.
		c.finish("n1")
		c.Stop("n2")
		c.grow(1)
		c.requireIntact("n3", 0)
	})
}

// strand gives n1 uncommitted entries that no other node has, and stops all nodes. It returns the
// position of the first one.
func (c *repairCluster) strand(entries, size int) raft.Position {
	c.Stop("n2")
	c.Stop("n3")
	g, body := c.Nodes["n1"].Group("log"), bytes.Repeat([]byte("u"), size)
	end := g.Ledger().End()
	for range entries {
		_, err := startAppend(g, replica.AppendOptions{}, body)
		require.NoError(c.T, err)
	}
	synctest.Wait()
	require.Greater(c.T, g.Ledger().End(), end)
	c.Stop("n1")
	return end
}

func TestADamagedUncommittedEntryIsReplacedByTheLeaders(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newRepairCluster(t, clustertest.LogGroup())
		c.flip("n1", c.strand(3, 100)+9)
		c.reopen("n2", "n3")
		c.grow(5)
		require.NoError(t, c.Leader("log").Transfer(clustertest.Context(t), "n2"))
		c.reopen("n1")
		c.grow(1)
		c.requireIntact("n1", 0)
	})
}

func TestADamagedEntryIsDroppedOnlyIfAllOtherVotersLackIt(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newRepairCluster(t, clustertest.LogGroup())
		c.flip("n1", c.strand(3, 100)+70)
		require.Error(t, c.begin("n1"))
		c.reopen("n2")
		require.Contains(t, c.stuck("n1"), "n3 does not answer")
		for _, id := range []raft.NodeID{"n1", "n2", "n3"} { // This keeps n3 closed, so there is no leader.
			c.flip(id, c.entries[18].Position+500)
		}
		require.Error(t, c.begin("n3"))
		time.Sleep(5 * time.Second)
		c.flip("n1", c.entries[18].Position+500)
		c.finish("n1")
		require.Equal(t, c.entries[19].Index, c.Nodes["n1"].Group("log").Ledger().Last().Index)
	})
}

func TestALogThatLostItsEndWaitsForALeader(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newRepairCluster(t, clustertest.LogGroup())
		c.Stop("n3")
		c.grow(2) // n3 lacks these, and must not be elected with n2's vote.
		c.Stop("n2")
		c.Stop("n1")
		require.NoError(t, c.Disks["n2"].LoseName(segmentName(3)))
		c.reopen("n3")
		require.Error(t, c.begin("n2"))
		require.Contains(t, c.stuck("n2"), "only a leader can tell; n1 does not answer; n3 does not lead")
		c.reopen("n1")
		c.finish("n2")
		c.requireIntact("n2", 0)
	})
}

// n2 has campaigned in terms that the others never heard of.
func TestALogThatLostItsEndDeposesALeaderOfALowerTerm(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newRepairCluster(t, clustertest.LogGroup())
		term := c.Leader("log").Role().Term + 5
		c.Stop("n2")
		in, err := ledger.Inspect(c.Disks["n2"], repairedDir)
		require.NoError(t, err)
		l, err := ledger.Open(ledger.Options{FS: c.Disks["n2"], Dir: repairedDir, Identity: in.Identity,
			SegmentSize: in.SegmentSize})
		require.NoError(t, err)
		w, _ := l.Cut(&raft.HardState{Term: term, Vote: "n2"})
		require.NoError(t, l.Write(w))
		_, err = l.Flush()
		require.NoError(t, errors.Join(err, l.Close()))
		require.NoError(t, c.Disks["n2"].LoseName(segmentName(3)))
		c.reopen("n2")
		require.Greater(t, c.Leader("log").Role().Term, term)
		c.requireIntact("n2", 0)
	})
}

// The truncation leaves a higher durable mark in a later file, which must not pass for the log's end.
func TestAFileLostAfterATruncationIsNotRestoredFromTheOldLog(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newRepairCluster(t, clustertest.LogGroup())
		c.strand(8, 10_000)
		c.reopen("n2", "n3")
		c.grow(1)
		c.reopen("n1")
		c.grow(1)
		for _, id := range []raft.NodeID{"n1", "n2", "n3"} {
			c.Stop(id)
		}
		require.NoError(t, c.Disks["n1"].LoseName(segmentName(3)))
		require.Error(t, c.begin("n1"))
		require.Contains(t, c.stuck("n1"), "only a leader can tell")
		c.reopen("n2", "n3")
		c.finish("n1")
		c.requireIntact("n1", 0)
	})
}

func TestDamageThatThePeersHaveTrimmedIsDropped(t *testing.T) {
	t.Parallel()
	for _, entry := range []int{8, 19} { // The applier finds the damage, or the start does.
		synctest.Test(t, func(t *testing.T) {
			g := clustertest.StoreGroup()
			g.ImageEveryEntries, g.KeepBytes = 30, 1
			c := newRepairCluster(t, g)
			c.Stop("n2")
			c.flip("n2", c.entries[entry].Position+500)
			c.grow(42)
			require.Greater(t, c.Leader("log").Ledger().BaseID().Index, c.entries[19].Index)
			c.reopen("n2")
			time.Sleep(10 * time.Second)
			c.grow(1)
			c.requireIntact("n2", 62)
			require.NoError(t, c.Nodes["n2"].Group("log").Serving())
		})
	}
}

// n2 makes no snapshots by itself, so it keeps what the others trim.
func TestOnlyTheDamageThatThePeersHaveTrimmedIsDropped(t *testing.T) {
	t.Parallel()
	for _, when := range []string{"applied", "to be applied", "at the start"} {
		t.Run(when, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				g := clustertest.StoreGroup()
				g.ImageEveryEntries, g.KeepBytes = 30, 1
				c := newRepairCluster(t, g)
				c.Groups[0].ImageEveryEntries = 1000
				c.Stop("n2")
				c.reopen("n2")
				c.grow(15)
				base := c.Leader("log").Ledger().BaseID().Index
				require.Greater(t, base, c.entries[8].Index)
				require.Zero(t, c.Nodes["n2"].Group("log").Ledger().BaseID().Index)
				for _, id := range []raft.NodeID{"n1", "n3"} {
					_ = c.Disks[id].LoseName(segmentName(1)) // It may be waiting to be recycled.
				}
				if when == "applied" {
					c.flip("n2", c.entries[8].Position+500)
				} else if c.Stop("n2"); when == "to be applied" {
					c.flip("n2", c.entries[8].Position+500)
					c.reopen("n2")
				} else {
					require.NoError(t, c.Disks["n2"].LoseName(segmentName(1)))
					c.reopen("n2")
				}
				time.Sleep(15 * time.Second)
				c.grow(1)
				require.Equal(t, base, c.Nodes["n2"].Group("log").Ledger().BaseID().Index)
				c.requireIntact("n2", int(base))
				require.NoError(t, c.Nodes["n2"].Repairing(2))
			})
		})
	}
}

func TestADamagedSnapshotIsReplaced(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		g := clustertest.StoreGroup()
		g.ImageEveryEntries = 8
		c := newRepairCluster(t, g)
		names, err := c.Disks["n2"].List(repairedDir + "/images")
		require.NoError(t, err)
		damaged := map[string][]byte{}
		for _, name := range names {
			name = repairedDir + "/images/" + name
			require.NoError(t, c.Disks["n2"].Flip(name, 30, 1))
			damaged[name], err = fs.ReadFile(c.Disks["n2"], name)
			require.NoError(t, err)
		}
		time.Sleep(12 * time.Second)
		for name, content := range damaged {
			left, _ := fs.ReadFile(c.Disks["n2"], name) // It is gone or replaced.
			require.False(t, bytes.Equal(content, left), name)
		}
		require.Equal(t, 1, c.count("n2", model.RepairedSnapshot))
		status, err := c.Nodes["n2"].Group("log").Status(t.Context())
		require.NoError(t, err)
		require.Zero(t, status.Damaged)
		require.Positive(t, c.Nodes["n2"].Group("log").SnapshotBytes())
	})
}

// n3 is down while n2 rejoins, so only the leader's new ID can tell it where its log has to end.
func TestADamagedNodeIsRepairedByALeaderThatItHasNotMet(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newRepairCluster(t, clustertest.LogGroup())
		require.NoError(t, c.ChangeAll("n1", nil, clustertest.Demote("n3")))
		require.NoError(t, c.ChangeAll("n1", nil, clustertest.Demote("n2")))
		c.Stop("n3")
		c.Wipe("n2")
		require.NoError(t, c.Rejoin("n2").WaitJoined(clustertest.Context(t)))
		require.NoError(t, c.ChangeAll("n1", nil, raft.MemberChange{Kind: raft.PromoteMember, ID: "n2"}))
		require.NoError(t, c.Leader("log").Transfer(clustertest.Context(t), "n2"))
		require.NoError(t, c.Disks["n3"].LoseName(segmentName(3)))
		require.ErrorAs(t, c.begin("n3"), new(*model.RepairingError))
		c.finish("n3")
		c.CaughtUp("log")
	})
}
