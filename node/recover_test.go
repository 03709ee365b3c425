package node_test

import (
	"fmt"
	"path"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/base/disk"
	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/node"
)

// lostCluster is a stopped cluster of three with a machine and a log. n2's directory is copied to n1's
// disk as "n2". Each group has 40 entries of 5 KB, of which the machine has snapshots.
type lostCluster struct {
	*testCluster
	disk    *disk.Disk
	bodies  []string
	entries map[string][]node.Proposed
}

var groupDirs = map[string]string{"kv": "/groups/0000000000000001", "log": "/groups/0000000000000002"}

func withLostCluster(t *testing.T, test func(t *testing.T, c *lostCluster)) {
	synctest.Test(t, func(t *testing.T) {
		store := storeGroup()
		store.ImageEveryEntries = 15
		c := &lostCluster{testCluster: newTestCluster(t, 3, store, logGroup()), entries: map[string][]node.Proposed{}}
		c.startAll()
		for i := range 40 {
			c.bodies = append(c.bodies, strings.Repeat(fmt.Sprintf("%05d", i), 1000))
			for _, group := range []string{"kv", "log"} {
				c.entries[group] = append(c.entries[group], c.propose(group, c.bodies[i]))
			}
			synctest.Wait() // so that the snapshots are taken at entries 15 and 30, not later
		}
		time.Sleep(time.Second)
		for i, p := range c.peers { // so that no election adds an entry
			next := c.peers[(i+1)%3]
			c.network.Cut(p.ID, next.ID)
			c.network.Cut(next.ID, p.ID)
		}
		for _, p := range c.peers {
			c.stop(p.ID)
		}
		c.network.HealAll()
		c.disk = c.disks["n1"]
		copyFiles(t, c.disks["n2"], "data", c.disk, "n2")
		test(t, c)
	})
}

// filesIn returns the contents of the files below a directory, by their relative paths.
func filesIn(t *testing.T, d *disk.Disk, dir string) map[string]string {
	names, err := d.List(dir)
	if err != nil {
		content, err := fs.ReadFile(d, dir)
		require.NoError(t, err)
		return map[string]string{"": string(content)}
	}
	files := map[string]string{}
	for _, name := range names {
		for below, content := range filesIn(t, d, path.Join(dir, name)) {
			files[path.Join(name, below)] = content
		}
	}
	return files
}

func copyFiles(t *testing.T, from *disk.Disk, source string, to *disk.Disk, target string) {
	for name, content := range filesIn(t, from, source) {
		name = path.Join(target, name)
		require.NoError(t, to.MkdirAll(path.Dir(name)))
		require.NoError(t, fs.WriteFileAtomic(to, path.Dir(name), name, []byte(content)))
	}
}

// damage flips a bit in the i-th entry of a group.
func (c *lostCluster) damage(dir, group string, i int) {
	at := int64(c.entries[group][i].Position)
	name := fmt.Sprintf("%s%s/ledger-00000001/%016x.seg", dir, groupDirs[group], at>>16)
	require.NoError(c.t, c.disk.Flip(name, 4096+at&0xffff+100, 1))
}

func (c *lostCluster) recover(opts node.RecoverOptions) (*node.Recovery, error) {
	opts.Dir, opts.FS = "data", c.disk
	return node.Recover(testContext(c.t), opts)
}

// refuses checks that a recovery fails and changes nothing.
func (c *lostCluster) refuses(opts node.RecoverOptions, because string) {
	c.t.Helper()
	before := filesIn(c.t, c.disk, ".")
	_, err := c.recover(opts)
	require.ErrorContains(c.t, err, because)
	require.True(c.t, fmt.Sprint(before) == fmt.Sprint(filesIn(c.t, c.disk, ".")), "files were changed")
}

// serves starts n1 and checks that its machine has the first applied entries, and its log those in
// [from, to) at their positions.
func (c *lostCluster) serves(applied, from, to int) {
	c.t.Helper()
	n := c.start("n1")
	c.propose("kv", "new")
	c.propose("log", "new")
	want := append(c.bodies[:applied:applied], "new")
	require.True(c.t, fmt.Sprint(want) == fmt.Sprint(n.Group("kv").Machine().(*tally).all()), "the machine's state")
	for i, e := range c.entries["log"] {
		rec, err := n.Group("log").Ledger().Record(e.Index)
		require.Equal(c.t, from <= i && i < to, err == nil && string(rec.Body) == c.bodies[i] && rec.Position == e.Position,
			"entry %d of the log: %v", i, err)
	}
}

func TestADryRunReportsWhatARecoveryKeeps(t *testing.T) {
	withLostCluster(t, func(t *testing.T, c *lostCluster) {
		before := filesIn(t, c.disk, ".")
		dry, err := c.recover(node.RecoverOptions{Others: []string{"n2"}, DryRun: true})
		require.NoError(t, err)
		require.True(t, fmt.Sprint(before) == fmt.Sprint(filesIn(t, c.disk, ".")), "files were changed")
		for _, g := range dry.Groups {
			require.GreaterOrEqual(t, g.Last.Index, c.entries[g.Name][39].Index)
			require.Equal(t, []node.NodeID{"n3"}, g.Missing)
			require.Empty(t, g.Lost)
		}
		other := filesIn(t, c.disk, "n2")
		report, err := c.recover(node.RecoverOptions{Others: []string{"n2"}})
		require.NoError(t, err)
		require.Equal(t, dry, report)
		require.True(t, fmt.Sprint(other) == fmt.Sprint(filesIn(t, c.disk, "n2")), "the other survivor was changed")
		c.serves(40, 0, 40)
		require.Equal(t, report.Timeline, c.nodes["n1"].Timeline())
	})
}

func TestARecoveryFillsDamageFromOtherSurvivors(t *testing.T) {
	withLostCluster(t, func(t *testing.T, c *lostCluster) {
		for _, group := range []string{"kv", "log"} {
			for _, i := range []int{5, 20, 39} {
				c.damage("data", group, i)
				c.damage("n2", group, i-1)
			}
		}
		report, err := c.recover(node.RecoverOptions{Others: []string{"n2"}})
		require.NoError(t, err)
		require.Contains(t, strings.Join(report.Notes, "\n"), "is kept in data/replaced")
		c.serves(40, 0, 40)
		_, err = c.nodes["n1"].Group("kv").Ledger().Record(c.entries["kv"][5].Index)
		require.NoError(t, err)
	})
}

func TestARecoveryGivesUpDamagedDataOnlyWithConsent(t *testing.T) {
	for name, x := range map[string]struct {
		harm              func(c *lostCluster)
		because           string
		applied, from, to int
	}{
		"the last entry of a log": {func(c *lostCluster) { c.damage("data", "log", 39) }, "are unusable", 40, 0, 39},
		"the middle of a log": {func(c *lostCluster) { c.damage("data", "log", 10) },
			"are dropped", 40, 12, 40},
		"near the end of a log":   {func(c *lostCluster) { c.damage("data", "log", 30) }, "are unusable", 40, 0, 30},
		"after the last snapshot": {func(c *lostCluster) { c.damage("data", "kv", 37) }, "are unusable", 37, 0, 40},
		"a group file": {func(c *lostCluster) { require.NoError(c.t, c.disk.Remove("data"+groupDirs["log"]+"/GROUP")) },
			"starts empty", 40, 0, 0},
		"the journal": {func(c *lostCluster) { require.NoError(c.t, c.disk.Flip("data/JOURNAL", 30, 1)) },
			"its journal can't be read", 40, 0, 40},
	} {
		t.Run(name, func(t *testing.T) {
			withLostCluster(t, func(t *testing.T, c *lostCluster) {
				x.harm(c)
				c.refuses(node.RecoverOptions{}, x.because)
				_, err := c.recover(node.RecoverOptions{AcceptDamage: true})
				require.NoError(t, err)
				c.serves(x.applied, x.from, x.to)
			})
		})
	}
}

func TestARecoveryNeedsNoEntriesThatAnIntactSnapshotCovers(t *testing.T) {
	withLostCluster(t, func(t *testing.T, c *lostCluster) {
		c.damage("data", "kv", 3)
		images := "data" + groupDirs["kv"] + "/images/"
		names, err := c.disk.List(images)
		require.NoError(t, err)
		require.Len(t, names, 2)
		require.NoError(t, c.disk.Flip(images+names[1], 20_000, 1))
		_, err = c.recover(node.RecoverOptions{})
		require.NoError(t, err)
		c.serves(40, 0, 40)
	})
}

func TestARecoveryTakesAGroupThatOnlyAnotherSurvivorHas(t *testing.T) {
	withLostCluster(t, func(t *testing.T, c *lostCluster) {
		require.NoError(t, c.disk.RemoveAll("data"+groupDirs["log"]))
		report, err := c.recover(node.RecoverOptions{DryRun: true})
		require.NoError(t, err)
		require.Contains(t, report.Notes[0], `no survivor has the directory of group "log"`)
		report, err = c.recover(node.RecoverOptions{Others: []string{"n2"}})
		require.NoError(t, err)
		require.EqualValues(t, "n2", report.Groups[1].From)
		c.serves(40, 0, 40)
	})
}

type fixedClock struct {
	node.Clock
	at time.Time
}

func (c fixedClock) Wall() int64 { return c.at.UnixNano() }

func TestARecoveryRefusesWrongInput(t *testing.T) {
	withLostCluster(t, func(t *testing.T, c *lostCluster) {
		for dir, cluster := range map[string]string{"unrelated": "", "older": "", "renamed": "other"} {
			opts := node.Options{Dir: dir, Cluster: cluster, FS: c.disk, Logger: c.options("n3").Logger}
			if dir == "older" {
				opts.Format = 6
			}
			n, err := node.Open(opts)
			require.NoError(t, err)
			g, err := n.OpenGroup(logGroup())
			require.NoError(t, err)
			time.Sleep(time.Second)
			_, err = g.Propose(testContext(t), []byte("foreign"))
			require.NoError(t, err)
			require.NoError(t, n.Close())
		}
		c.refuses(node.RecoverOptions{Others: []string{"unrelated"}}, "belong to different clusters")
		c.refuses(node.RecoverOptions{Others: []string{"older"}}, "no member in common")
		c.refuses(node.RecoverOptions{Others: []string{"renamed"}}, "clusters with different names")
		c.refuses(node.RecoverOptions{Others: []string{"missing"}}, "is not a node's directory")
		c.refuses(node.RecoverOptions{Others: []string{"./data"}}, "is given twice")
		early := fixedClock{at: time.Now().Add(-time.Hour)}
		c.refuses(node.RecoverOptions{Clock: early}, "set the clock")
		_, err := c.recover(node.RecoverOptions{Clock: early, TrustClock: true, DryRun: true})
		require.NoError(t, err)

		c.start("n1")
		for _, dryRun := range []bool{false, true} {
			_, err = c.recover(node.RecoverOptions{DryRun: dryRun})
			require.ErrorContains(t, err, "is in use; stop its node first")
		}
	})
}

func TestARecoveryThatFindsNoSpaceLeavesAnOldMember(t *testing.T) {
	withLostCluster(t, func(t *testing.T, c *lostCluster) {
		require.NoError(t, c.disk.RemoveAll("data"+groupDirs["log"]))
		c.disk.SetCapacity(c.disk.Used() + 100<<10)
		_, err := c.recover(node.RecoverOptions{Others: []string{"n2"}})
		require.ErrorIs(t, err, ledger.ErrNoSpace)
		n, err := node.Open(c.options("n1"))
		require.NoError(t, err)
		require.Zero(t, n.Timeline())
		require.NoError(t, n.Close())

		c.disk.SetCapacity(1 << 30)
		_, err = c.recover(node.RecoverOptions{Others: []string{"n2"}})
		require.NoError(t, err)
		c.serves(40, 0, 40)
	})
}

// The entries of the interrupted run have the highest term, but hide no survivor that is further ahead.
func TestARepeatedRecoveryMayAddSurvivors(t *testing.T) {
	withLostCluster(t, func(t *testing.T, c *lostCluster) {
		c.damage("data", "kv", 39)
		stop := c.disk.Inject(disk.Fault{Ops: []disk.OpKind{disk.OpWrite}, Path: "data" + groupDirs["log"] + "/GROUP"})
		_, err := c.recover(node.RecoverOptions{AcceptDamage: true})
		require.ErrorContains(t, err, "run the recovery again")
		stop()
		_, err = node.Open(c.options("n1"))
		require.ErrorContains(t, err, "was interrupted")
		_, err = c.recover(node.RecoverOptions{Others: []string{"n2"}})
		require.NoError(t, err)
		c.serves(40, 0, 40)
	})
}

// The node has lost its disk, and the others were lost before it could rejoin.
func TestAnEmptySurvivorIsRecoveredOnlyWithConsent(t *testing.T) {
	withLostCluster(t, func(t *testing.T, c *lostCluster) {
		c.wipe("n1")
		c.rejoin("n1")
		c.stop("n1")
		c.disk = c.disks["n1"]
		c.refuses(node.RecoverOptions{}, "no survivor has received any of its entries")
		copyFiles(t, c.disks["n2"], "data", c.disk, "n2")
		_, err := c.recover(node.RecoverOptions{Others: []string{"n2"}})
		require.NoError(t, err)
		c.serves(40, 0, 40)
	})
}
