package recovery_test

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/base/disk"
	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/internal/cluster/datadir"
	"github.com/ledgerkv/ledgerkv/internal/node/bridge"
	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/internal/node/controller"
	"github.com/ledgerkv/ledgerkv/internal/node/instance"
	"github.com/ledgerkv/ledgerkv/internal/node/replica"
	"github.com/ledgerkv/ledgerkv/internal/offline/offlinetest"
	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/node/model"
)

var logGroupFile = offlinetest.GroupDir("data", "log") + "/GROUP"

// recoverFrom recovers n1 through kv.Recover, which is the public form of Run.
func recoverFrom(t *testing.T, c *offlinetest.Lost, opts controller.RecoverOptions) (*model.Recovery, error) {
	opts.Dir = "data"
	opts.FS = c.Disk
	return controller.Recover(t.Context(), opts)
}

// refuses checks that a recovery fails and changes nothing.
func refuses(t *testing.T, c *offlinetest.Lost, opts controller.RecoverOptions, because string) {
	t.Helper()
	offlinetest.Unchanged(t, c.Disk, ".", func() {
		_, err := recoverFrom(t, c, opts)
		require.ErrorContains(t, err, because)
	})
}

func TestADryRunReportsWhatARecoveryKeeps(t *testing.T) {
	offlinetest.Run(t, func(t *testing.T, c *offlinetest.Lost) {
		var dry, report *model.Recovery
		var err error
		offlinetest.Unchanged(t, c.Disk, ".", func() {
			dry, err = recoverFrom(t, c, controller.RecoverOptions{Others: []string{"n2"}, DryRun: true})
		})
		require.NoError(t, err)
		for _, g := range dry.Groups {
			require.GreaterOrEqual(t, g.Last.Index, c.Entries[g.Name][39].Index)
			require.Equal(t, []node.NodeID{"n3"}, g.Missing)
			require.Empty(t, g.Lost)
		}
		offlinetest.Unchanged(t, c.Disk, "n2", func() {
			report, err = recoverFrom(t, c, controller.RecoverOptions{Others: []string{"n2"}})
		})
		require.NoError(t, err)
		require.Equal(t, dry, report)
		require.Equal(t, report.Timeline, c.Serves(40, 0, 40).Timeline())
	})
}

func TestARecoveryFillsDamageFromOtherSurvivors(t *testing.T) {
	offlinetest.Run(t, func(t *testing.T, c *offlinetest.Lost) {
		for _, group := range []string{"kv", "log"} {
			for _, i := range []int{5, 20, 39} {
				c.Damage("data", group, i)
				c.Damage("n2", group, i-1)
			}
		}
		report, err := recoverFrom(t, c, controller.RecoverOptions{Others: []string{"n2"}})
		require.NoError(t, err)
		require.Contains(t, strings.Join(report.Notes, "\n"), "is kept in data/replaced")
		_, err = c.Serves(40, 0, 40).Group("kv").Ledger().Record(c.Entries["kv"][5].Index)
		require.NoError(t, err)
	})
}

func TestARecoveryGivesUpDamagedDataOnlyWithConsent(t *testing.T) {
	for name, x := range map[string]struct {
		harm              func(c *offlinetest.Lost)
		because           string
		applied, from, to int
	}{
		"the last entry of a log": {func(c *offlinetest.Lost) { c.Damage("data", "log", 39) },
			"are unusable", 40, 0, 39},
		"the middle of a log": {func(c *offlinetest.Lost) { c.Damage("data", "log", 10) },
			"are dropped", 40, 12, 40},
		"near the end of a log": {func(c *offlinetest.Lost) { c.Damage("data", "log", 30) },
			"are unusable", 40, 0, 30},
		"after the last snapshot": {func(c *offlinetest.Lost) { c.Damage("data", "kv", 37) },
			"are unusable", 37, 0, 40},
		"a group file": {func(c *offlinetest.Lost) { require.NoError(t, c.Disk.Remove(logGroupFile)) },
			"starts empty", 40, 0, 0},
		"the journal": {func(c *offlinetest.Lost) { require.NoError(t, c.Disk.Flip("data/JOURNAL", 30, 1)) },
			"its journal can't be read", 40, 0, 40},
	} {
		t.Run(name, func(t *testing.T) {
			offlinetest.Run(t, func(t *testing.T, c *offlinetest.Lost) {
				x.harm(c)
				refuses(t, c, controller.RecoverOptions{}, x.because)
				_, err := recoverFrom(t, c, controller.RecoverOptions{AcceptDamage: true})
				require.NoError(t, err)
				c.Serves(x.applied, x.from, x.to)
			})
		})
	}
}

func TestARecoveryNeedsNoEntriesThatAnIntactSnapshotCovers(t *testing.T) {
	// From RetainFormat on, the state may refer to such entries, so the operator has to give them up.
	for format, mayRefer := range map[uint32]bool{datadir.RetainFormat - 1: false, config.HighestFormat: true} {
		offlinetest.RunWith(t, offlinetest.Options{Format: format}, func(t *testing.T, c *offlinetest.Lost) {
			c.Damage("data", "kv", 3)
			snapshots := c.Snapshots("data")
			require.Len(t, snapshots, 2)
			require.NoError(t, c.Disk.Flip(snapshots[1], 20_000, 1))
			if mayRefer {
				refuses(t, c, controller.RecoverOptions{}, "the state has their effect")
			}
			_, err := recoverFrom(t, c, controller.RecoverOptions{AcceptDamage: mayRefer})
			require.NoError(t, err)
			c.Serves(40, 0, 40)
		})
	}
}

func TestARecoveryTakesAGroupThatOnlyAnotherSurvivorHas(t *testing.T) {
	offlinetest.Run(t, func(t *testing.T, c *offlinetest.Lost) {
		require.NoError(t, c.Disk.RemoveAll(offlinetest.GroupDir("data", "log")))
		report, err := recoverFrom(t, c, controller.RecoverOptions{DryRun: true})
		require.NoError(t, err)
		require.Contains(t, report.Notes[0], `no survivor has the directory of group "log"`)
		report, err = recoverFrom(t, c, controller.RecoverOptions{Others: []string{"n2"}})
		require.NoError(t, err)
		require.EqualValues(t, "n2", report.Groups[1].From)
		c.Serves(40, 0, 40)
	})
}

func TestARecoveryRefusesWrongInput(t *testing.T) {
	offlinetest.Run(t, func(t *testing.T, c *offlinetest.Lost) {
		for dir, cluster := range map[string]string{"unrelated": "", "older": "", "renamed": "other"} {
			opts := node.Options{Dir: dir, Cluster: cluster, FS: c.Disk, Logger: c.NodeOptions().Logger}
			n, err := instance.Open(bridge.Options(opts))
			require.NoError(t, err)
			g, err := n.OpenGroup(bridge.GroupOptions(node.GroupOptions{ID: 2, Name: "log", SegmentSize: 1 << 16}))
			require.NoError(t, err)
			time.Sleep(time.Second)
			_, err = g.Append(t.Context(), replica.AppendOptions{}, []byte("foreign"))
			require.NoError(t, err)
			require.NoError(t, n.Close())
		}
		require.NoError(t, c.Disk.RemoveAll("older/CLUSTER")) // Releases before 0.4 have no cluster ID.
		require.NoError(t, c.Disk.RemoveAll("older/catalog"))
		refuses(t, c, controller.RecoverOptions{Others: []string{"unrelated"}}, "belong to different clusters")
		refuses(t, c, controller.RecoverOptions{Others: []string{"older"}}, "no member in common")
		refuses(t, c, controller.RecoverOptions{Others: []string{"renamed"}}, "clusters with different names")
		refuses(t, c, controller.RecoverOptions{Others: []string{"missing"}}, "is not a node's directory")
		refuses(t, c, controller.RecoverOptions{Others: []string{"./data"}}, "is given twice")
		early := offlinetest.Clock{Behind: time.Hour}
		refuses(t, c, controller.RecoverOptions{Clock: early}, "set the clock")
		_, err := recoverFrom(t, c, controller.RecoverOptions{Clock: early, TrustClock: true, DryRun: true})
		require.NoError(t, err)

		c.Start()
		for _, dryRun := range []bool{false, true} {
			_, err = recoverFrom(t, c, controller.RecoverOptions{DryRun: dryRun})
			require.ErrorContains(t, err, "is in use; stop its node first")
		}
	})
}

// unmounting hides the survivor n2 when its groups are listed.
type unmounting struct{ fs.FS }

func (u unmounting) List(dir string) ([]string, error) {
	if dir == "n2/groups" {
		if err := u.Rename("n2", "unmounted"); err != nil {
			return nil, err
		}
	}
	return u.FS.List(dir)
}

func TestARecoveryRefusesASurvivorThatDisappears(t *testing.T) {
	offlinetest.Run(t, func(t *testing.T, c *offlinetest.Lost) {
		c.Damage("data", "log", 39)
		opts := controller.RecoverOptions{Dir: "data", Others: []string{"n2"}, AcceptDamage: true, FS: unmounting{c.Disk}}
		offlinetest.Unchanged(t, c.Disk, "data", func() {
			_, err := controller.Recover(t.Context(), opts)
			require.ErrorContains(t, err, "n2 has become unreachable")
		})

		require.NoError(t, c.Disk.Rename("unmounted", "n2"))
		_, err := recoverFrom(t, c, opts)
		require.NoError(t, err)
		c.Serves(40, 0, 40)
	})
}

func TestARecoveryThatFindsNoSpaceLeavesAnOldMember(t *testing.T) {
	offlinetest.Run(t, func(t *testing.T, c *offlinetest.Lost) {
		require.NoError(t, c.Disk.RemoveAll(offlinetest.GroupDir("data", "log")))
		c.Disk.SetCapacity(c.Disk.Used() + 100<<10)
		_, err := recoverFrom(t, c, controller.RecoverOptions{Others: []string{"n2"}})
		require.ErrorIs(t, err, ledger.ErrNoSpace)
		n, err := instance.Open(c.NodeOptions())
		require.NoError(t, err)
		require.Zero(t, n.Timeline())
		require.NoError(t, n.Close())

		c.Disk.SetCapacity(1 << 30)
		_, err = recoverFrom(t, c, controller.RecoverOptions{Others: []string{"n2"}})
		require.NoError(t, err)
		c.Serves(40, 0, 40)
	})
}

// The entries of the interrupted run have the highest term, but hide no survivor that is further ahead.
func TestARepeatedRecoveryMayAddSurvivors(t *testing.T) {
	offlinetest.Run(t, func(t *testing.T, c *offlinetest.Lost) {
		c.Damage("data", "kv", 39)
		stop := c.Disk.Inject(disk.Fault{Ops: []disk.OpKind{disk.OpWrite}, Path: logGroupFile})
		_, err := recoverFrom(t, c, controller.RecoverOptions{AcceptDamage: true})
		require.ErrorContains(t, err, "run the recovery again")
		stop()
		_, err = instance.Open(c.NodeOptions())
		require.ErrorContains(t, err, "was interrupted")
		_, err = recoverFrom(t, c, controller.RecoverOptions{Others: []string{"n2"}})
		require.NoError(t, err)
		c.Serves(40, 0, 40)
	})
}

// The node has lost its disk, and the others were lost before it could rejoin.
func TestAnEmptySurvivorIsRecoveredOnlyWithConsent(t *testing.T) {
	offlinetest.Run(t, func(t *testing.T, c *offlinetest.Lost) {
		lost := c.Disk
		c.Disk = disk.New(1)
		n := c.Start(func(o *config.Options) { o.Rejoin = true })
		n.StartJoin()
		require.NoError(t, n.Close())
		refuses(t, c, controller.RecoverOptions{}, "no survivor has received any of its entries")
		offlinetest.Copy(t, lost, "n2", c.Disk, "n2")
		_, err := recoverFrom(t, c, controller.RecoverOptions{Others: []string{"n2"}})
		require.NoError(t, err)
		c.Serves(40, 0, 40)
	})
}

func TestARecoveryReadsTheClusterFilesFirst(t *testing.T) {
	for _, opts := range []controller.RecoverOptions{{AcceptDamage: true}, {Others: []string{"n2"}}} {
		offlinetest.Run(t, func(t *testing.T, c *offlinetest.Lost) {
			require.NoError(t, fs.WriteFileAtomic(c.Disk, "data", "data/CLUSTER", []byte("damaged")))
			refuses(t, c, controller.RecoverOptions{}, "CLUSTER is damaged")
			_, err := recoverFrom(t, c, opts)
			require.NoError(t, err)
			require.Len(t, c.Serves(40, 0, 40).Lineage(), 1+len(opts.Others))
		})
	}
}
