package archiver_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/archive"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
)

// These tests check what the backups record for RestoreGroup.

func (c *tenantCluster) requireOrder(node int, store, want string) {
	item, err := c.Host(node).DB(store).Get(c.t.Context(), []byte("order"))
	require.NoError(c.t, err)
	require.Equal(c.t, want, string(item.Value))
}

func TestOnlyAcceptLossRestoresWhatMayBeIncomplete(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTenantCluster(t, 3, 3)
		c.order(0, "archived")
		then := time.Now()
		time.Sleep(10 * time.Second)
		for _, b := range c.buckets {
			b.full.Store(true)
		}
		c.order(0, "last order")
		beforeDrop := time.Now()
		require.NoError(t, c.Host(0).DropGroup(t.Context(), "acme"))

		client := c.Client()
		for _, r := range []kv.GroupRestore{
			{Name: "latest", From: "acme"}, {Name: "timed", From: "acme", Time: beforeDrop},
		} {
			_, err := client.RestoreGroup(t.Context(), r)
			require.ErrorAs(t, err, new(*kv.InvalidError))
			require.ErrorContains(t, err, "may lack the last writes")
			r.AcceptLoss = true
			_, err = client.RestoreGroup(t.Context(), r)
			require.NoError(t, err)
			c.requireOrder(0, r.Name, "archived")
		}
		c.buckets[0].full.Store(false) // One replica of three proves nothing, and takes no proof away.
		time.Sleep(20 * time.Second)
		_, err := c.Host(0).RestoreGroup(t.Context(), kv.GroupRestore{Name: "acme"})
		require.ErrorContains(t, err, "[n2 n3] have not added")
		_, err = c.Host(0).RestoreGroup(t.Context(), kv.GroupRestore{Name: "acme", Time: then})
		require.NoError(t, err)
		c.requireOrder(0, "acme", "archived")
	})
}

func TestADeposedLeadersLogConfirmsNoTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTenantCluster(t, 3, 3)
		old := c.LeaderOf("acme")
		other := (old + 1) % c.Size()
		c.setDown(true)
		c.Isolate(old)
		then := time.Now().Add(time.Millisecond)
		time.Sleep(2 * time.Millisecond)
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		_, err := c.Host(old).Store("acme").Put(ctx, []byte("order"), []byte("never committed"))
		require.Error(t, err)
		c.order(other, "last order")
		require.NoError(t, c.Host(other).DropGroup(t.Context(), "acme"))
		c.Heal()
		c.buckets[old].down.Store(false)
		time.Sleep(30 * time.Second)
		g, _ := c.archived()
		require.True(t, g.Ranges[0].Until.After(then))
		require.True(t, g.Confirmed.Before(then))
	})
}

func TestBackupsRecordHowLongAGroupIsTheLatestOfItsName(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTenantCluster(t, 3, 3)
		c.order(0, "last order")
		require.NoError(t, c.Host(0).DropGroup(t.Context(), "acme"))
		time.Sleep(5 * time.Second)
		other, err := c.Host(0).CreateGroup(t.Context(), kv.NewGroup{Name: "other"})
		require.NoError(t, err)
		time.Sleep(10 * time.Second)
		g, _ := c.archived()
		require.EqualValues(t, other.ID, g.LatestThrough)

		_, err = c.Host(0).RestoreGroup(t.Context(), kv.GroupRestore{Name: "acme"})
		require.NoError(t, err)
		time.Sleep(10 * time.Second)
		catalog, err := archive.New(c.buckets[0], archive.Options{}).Open(t.Context())
		require.NoError(t, err)
		var ofName []archive.GroupRanges
		for _, g := range catalog.Series[0].Groups {
			if g.Name == "acme" {
				ofName = append(ofName, g)
			}
		}
		require.Less(t, ofName[0].LatestThrough, ofName[1].ID)
	})
}

// newSingleNode returns a node without the store "acme". It calls configure at each start.
func newSingleNode(t *testing.T, configure func(*kv.HostOptions)) *tenantCluster {
	c := &tenantCluster{t: t}
	c.buckets = []*sharedBucket{{files: &c.files}}
	c.Cluster = kvtest.NewWith(t, 1, kvtest.Options{Configure: func(_ int, o *kv.HostOptions) {
		o.Archive.Storage = c.buckets[0]
		configure(o)
	}})
	return c
}

func (c *tenantCluster) create(order string) {
	_, err := c.Host(0).CreateGroup(c.t.Context(), kv.NewGroup{Name: "acme"})
	require.NoError(c.t, err)
	c.order(0, order)
	time.Sleep(10 * time.Second)
}

func (c *tenantCluster) drop() {
	require.NoError(c.t, c.Host(0).DropGroup(c.t.Context(), "acme"))
	time.Sleep(10 * time.Second)
}

func (c *tenantCluster) restore() error {
	_, err := c.Host(0).RestoreGroup(c.t.Context(), kv.GroupRestore{Name: "acme"})
	return err
}

func declareAcme(o *kv.HostOptions) {
	g := kv.StoreGroup(7, "acme")
	g.SegmentSize = o.Groups[0].SegmentSize
	o.Groups = append(o.Groups, g)
}

func TestADeclaredStoreWithoutABackupHidesAnEarlierOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		declares := false
		c := newSingleNode(t, func(o *kv.HostOptions) {
			if declares {
				declareAcme(o)
			}
		})
		c.create("first order")
		c.order(0, "earlier store")
		then := time.Now()
		time.Sleep(10 * time.Second)
		c.drop()
		c.Stop(0)
		c.setDown(true)
		declares = true
		c.Restart(0)
		time.Sleep(10 * time.Second)
		c.order(0, "declared store")
		c.drop()
		c.setDown(false)
		require.ErrorContains(t, c.restore(), "declared")

		_, err := c.Host(0).RestoreGroup(t.Context(), kv.GroupRestore{Name: "acme", Time: then})
		require.NoError(t, err)
		c.requireOrder(0, "acme", "earlier store")
	})
}

func TestAPrunedDeclaredStoreHidesNoLaterOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newSingleNode(t, declareAcme)
		c.order(0, "declared store")
		time.Sleep(10 * time.Second)
		c.drop()
		c.create("later store")
		a := archive.New(c.buckets[0], archive.Options{})
		_, err := a.Prune(t.Context(), time.Second)
		require.NoError(t, err)
		g, _ := c.archived()
		require.NotNil(t, g.Placement, "the declared store is pruned")
		c.drop()
		require.NoError(t, c.restore())
		c.requireOrder(0, "acme", "later store")
	})
}

func TestTheBackupsOfAFormerClusterProveNoDropInItsSuccessor(t *testing.T) {
	for name, reused := range map[string]bool{"it has dropped the store too": false, "it has reused the name": true} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var c *tenantCluster
				var then time.Time
				c = newSingleNode(t, func(o *kv.HostOptions) {
					if !then.IsZero() {
						_, err := kv.RestoreArchive(t.Context(), archive.New(c.buckets[0], archive.Options{}),
							kv.RestoreArchiveOptions{Dir: o.Node.Dir, FS: o.Node.FS, Time: then})
						require.NoError(t, err)
						o.Node.Peers = nil
					}
				})
				c.create("before the restore")
				then = time.Now()
				time.Sleep(10 * time.Second)
				c.drop()
				if reused {
					c.create("undone by the restore")
				}
				c.Stop(0)
				c.Wipe(0)
				c.buckets[0].full.Store(true)
				c.Restart(0)
				time.Sleep(10 * time.Second)
				c.order(0, "last order")
				c.drop()
				require.ErrorContains(t, c.restore(), "the archive")

				c.buckets[0].full.Store(false)
				time.Sleep(15 * time.Minute)
				require.NoError(t, c.restore())
				c.requireOrder(0, "acme", "last order")
			})
		})
	}
}

func TestABackupWithoutAQuorumProvesNoTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTenantCluster(t, 3, 3)
		c.order(0, "archived")
		early := time.Now()
		time.Sleep(10 * time.Second)
		c.SetLeader(0)
		c.setDown(true)
		c.Isolate(2)
		c.order(0, "last order")
		then := time.Now()
		time.Sleep(time.Second)
		link := c.Link()
		link.Block(0)
		link.Block(1)
		isolated := c.ClientWith(client.Options{Endpoints: []string{c.Address(2)}, Dial: link.Dial})
		a := archive.New(&sharedBucket{files: &c.files}, archive.Options{})
		result, err := isolated.Backup(t.Context(), a, archive.BackupOptions{AllowUnconfirmed: true})
		require.NoError(t, err)
		require.True(t, result.Unconfirmed)
		c.Heal()
		for _, b := range c.buckets {
			b.full.Store(true)
		}
		c.setDown(false)

		_, err = c.Host(0).RestoreGroup(t.Context(), kv.GroupRestore{Name: "copy", From: "acme", Time: then})
		require.ErrorContains(t, err, "without a quorum")
		_, err = c.Host(0).RestoreGroup(t.Context(), kv.GroupRestore{Name: "copy", From: "acme", Time: early})
		require.NoError(t, err)
	})
}
