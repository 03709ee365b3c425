package kvtest_test

import (
	"fmt"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/internal/harness/tier"
	"github.com/ledgerkv/ledgerkv/internal/node/bridge"
	"github.com/ledgerkv/ledgerkv/internal/node/controller"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
	"github.com/ledgerkv/ledgerkv/vfs"
)

// survivor is the node that keeps its replica of the group that loseMajority creates.
const survivor = 2

// loseMajority creates the group "acme" on the last three of five nodes, lets write fill it, and crashes two.
func loseMajority(t *testing.T, c *kvtest.Cluster, log bool, write func()) {
	create(t, c, kv.NewGroup{Name: "acme", Log: log, Nodes: []string{"n3", "n4", "n5"}})
	time.Sleep(time.Second)
	write()
	time.Sleep(time.Second)
	c.Crash(3)
	c.Crash(4)
}

// takeSnapshot gives a store's replica a snapshot, which a recovery then copies.
func takeSnapshot(t *testing.T, s *kv.Store) {
	export, err := bridge.Group(s.Group()).Export(bounded(t))
	require.NoError(t, err)
	defer export.Close()
	snapshot, err := export.NewSnapshot(bounded(t))
	require.NoError(t, err)
	require.NoError(t, snapshot.Close())
}

// fewerTicks makes waiting cheaper in the short form. The interval divides the default Raft timers.
func fewerTicks(_ int, opts *kv.HostOptions) {
	opts.Node.TickInterval = tier.Pick(25*time.Millisecond, 0)
}

var confirmed = kv.GroupRecovery{Name: "acme", AcceptLoss: true}

func TestAPlacedStoreIsRecoveredAlone(t *testing.T) {
	for _, opts := range []kvtest.Options{{Engine: kv.BTree}, {Engine: kv.Pebble, Voters: 3}} {
		synctest.Test(t, func(t *testing.T) {
			opts.Configure = fewerTicks
			c := kvtest.NewWith(t, 5, opts)
			var last kv.Revision
			loseMajority(t, c, false, func() {
				s := c.Host(survivor).Store("acme")
				require.NoError(t, errorOf(s.Put(bounded(t), groupKey, []byte("kept"))))
				takeSnapshot(t, s)
				var err error
				last, err = s.Put(bounded(t), []byte("other"), nil)
				require.NoError(t, err)
			})
			remote := c.Client()
			require.ErrorContains(t, errorOf(remote.RecoverGroup(bounded(t), confirmed)), "silent for less than 5s")

			began := time.Now()
			c.Restart(survivor)
			require.Less(t, time.Since(began), 2*time.Second)
			time.Sleep(15 * time.Second)
			require.NoError(t, c.Host(survivor).WaitJoined(bounded(t)))
			page := httptest.NewRecorder()
			c.Host(survivor).Handler().ServeHTTP(page, httptest.NewRequest("GET", "/readyz", nil))
			require.Equal(t, 200, page.Code, page.Body.String())
			require.Contains(t, page.Body.String(), "ledgerkv group recover acme")

			before, err := remote.Cluster(bounded(t))
			require.NoError(t, err)
			old := c.Host(survivor).Store("acme")
			_, err = remote.RecoverGroup(bounded(t), kv.GroupRecovery{Name: "acme"})
			require.ErrorAs(t, err, new(*client.InvalidError))
			require.ErrorContains(t, err, `only ["n4" "n5"] have would be lost`)
			info, err := remote.RecoverGroup(bounded(t), confirmed)
			require.NoError(t, err)
			require.Greater(t, info.ID, before.Groups[2].ID)
			require.ErrorIs(t, errorOf(old.Get(bounded(t), groupKey)), kv.ErrGroupDropped)
			revision, err := c.Host(survivor).Store("acme").Put(bounded(t), []byte("new"), nil)
			require.NoError(t, err)
			require.Greater(t, revision, last+1000, "the lost nodes may have given out the next revisions")

			time.Sleep(3 * time.Second)
			after, err := remote.Cluster(bounded(t))
			require.NoError(t, err)
			require.Equal(t, before.ID, after.ID)
			require.Equal(t, []string{"n1", "n2", "n3"}, after.Groups[2].Voters)

			// The old majority returns, and must not acknowledge a write.
			c.Restart(3)
			c.Restart(4)
			require.Error(t, errorOf(c.Host(3).Store("acme").Put(bounded(t), groupKey, []byte("split"))))
			c.Crash(survivor)
			time.Sleep(5 * time.Second)
			got, err := c.ClientWith(client.Options{Group: "acme", Endpoints: []string{c.Address(4)}}).Get(bounded(t), groupKey)
			require.NoError(t, err)
			require.Equal(t, "kept", string(got.Value))
		})
	}
}

func TestGroupsThatCannotBeRecoveredAloneAreRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := kvtest.NewWith(t, 5, kvtest.Options{Configure: fewerTicks})
		create(t, c, kv.NewGroup{Name: "healthy", Nodes: []string{"n1", "n2", "n4"}})
		loseMajority(t, c, true, func() {})
		time.Sleep(15 * time.Second)
		for name, want := range map[string]string{
			"kv": "it is on all nodes", "healthy": "a majority of", "acme": "n1 has none of its data", "x": "no such group",
		} {
			_, err := c.Host(0).RecoverGroup(bounded(t), kv.GroupRecovery{Name: name, AcceptLoss: true})
			require.ErrorContains(t, err, want)
		}
	})
}

// failingRenames fails the renames whose old name has a prefix.
type failingRenames struct {
	vfs.FS
	prefix string
}

func (d failingRenames) Rename(from, to string) error {
	if strings.HasPrefix(from, d.prefix) {
		return fmt.Errorf("renaming %s: the device has failed", from)
	}
	return d.FS.Rename(from, to)
}

func TestAnInterruptedRecoveryOfAGroupLosesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		failing := "data/recovering/group.tmp"
		var disk vfs.FS
		c := kvtest.NewWith(t, 5, kvtest.Options{Configure: func(i int, o *kv.HostOptions) {
			fewerTicks(i, o)
			if i == survivor {
				disk = o.Node.FS
				o.Node.FS = failingRenames{disk, failing}
			}
		}})
		var appended kv.Index
		loseMajority(t, c, true, func() {
			log := c.Client().Log("acme")
			for range 16 {
				require.NoError(t, errorOf(log.Append(bounded(t), make([]byte, 200<<10))))
			}
			out, err := log.Append(bounded(t), groupKey)
			require.NoError(t, err)
			appended = out.Index
			require.NoError(t, c.Host(c.LeaderOf("acme")).Group("acme").Trim(bounded(t), appended))
			time.Sleep(time.Second)
			require.NotZero(t, c.Host(survivor).Group("acme").Ledger().BaseID().Index)
		})
		time.Sleep(15 * time.Second)
		_, err := c.Host(survivor).RecoverGroup(bounded(t), confirmed)
		require.ErrorContains(t, err, "the device has failed")
		require.NotErrorIs(t, err, kv.ErrUncertain)

		failing = "data/recovering/group-" // The catalog has the new group, and the node can't open it.
		c.Restart(survivor)
		time.Sleep(15 * time.Second)
		require.ErrorIs(t, errorOf(c.Host(survivor).RecoverGroup(bounded(t), confirmed)), kv.ErrUncertain)

		failing = "nothing"
		c.Crash(survivor)
		c.Restart(survivor)
		time.Sleep(15 * time.Second)
		got, err := c.Host(0).Log("acme").Get(bounded(t), appended)
		require.NoError(t, err)
		require.Equal(t, groupKey, got.Body)
		left, err := disk.List("data/recovering")
		require.NoError(t, err)
		require.Empty(t, left)
	})
}

func TestAClusterIsRecoveredFromASpare(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const spare = 3
		recovers := false
		c := kvtest.NewWith(t, 4, kvtest.Options{Voters: 3, Configure: func(i int, o *kv.HostOptions) {
			if i == spare && recovers {
				require.NoError(t, errorOf(controller.Recover(t.Context(), controller.RecoverOptions{Dir: o.Node.Dir, FS: o.Node.FS})))
			}
		}})
		create(t, c, kv.NewGroup{Name: "acme", Nodes: []string{"n2", "n3", "n4"}})
		require.NoError(t, errorOf(c.ClientWith(client.Options{Group: "acme"}).Put(bounded(t), groupKey, []byte("acme"))))
		require.NotContains(t, votersOf(t, c, "kv"), spare)
		require.NoError(t, errorOf(c.Store(spare).Put(bounded(t), groupKey, nil)))
		time.Sleep(2 * time.Second)
		for i := range spare {
			c.Crash(i)
		}
		c.StopReplicas(0, 1, 2)
		time.Sleep(5 * time.Second)
		require.ErrorContains(t, c.Host(spare).Ready(), "run ledgerkv recover on a voter or a spare")

		recovers = true
		c.Restart(spare)
		c.AddReplicas(2)
		require.NoError(t, errorOf(c.Store(5).Get(bounded(t), groupKey)))
		require.Equal(t, []int{3, 4, 5}, votersOf(t, c, "kv"))
		requireStoresOn(t, c, []string{"acme"}, 3, 4, 5)
	})
}
