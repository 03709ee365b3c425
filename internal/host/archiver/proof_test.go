package archiver_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/archive"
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
