package conformance_test

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
)

// This file tests that no read of a new store returns the data of a former one with its name.

func removeNode(ctx context.Context, t *testing.T, c *kvtest.Cluster, i int) {
	require.NoError(t, c.Host(3).ChangeMembers(ctx, []kv.MemberChange{{Kind: kv.RemoveMember, ID: c.ID(i)}}))
}

// requireNoFormerData reads the second generation at each level, through a node's handles and its port.
func requireNoFormerData(t *testing.T, c *kvtest.Cluster, i int) {
	port := func() *client.Client {
		return c.ClientWith(client.Options{Endpoints: []string{c.Address(i)}, Group: reused, ReadFrom: client.Any})
	}
	for _, level := range []kv.ReadLevel{kv.Local, kv.AtLeastRevision(1), kv.MaxStaleness(time.Hour), kv.Linearizable} {
		dbs := map[string]kv.DB{"handle": c.Host(i).DB(reused), "port": port(), "client": port().DB(reused)}
		for through, db := range dbs {
			generation, _ := generationOf(within(t, time.Second), db, level) // A node that is cut off may fail.
			require.NotEqualValues(t, 1, generation, "%s of node %d at %v", through, i, level)
		}
	}
}

func TestCreateGroupWaitsForTheNodesOfTheFormerStore(t *testing.T) {
	absences := map[string]func(*kvtest.Cluster){
		"cut off": func(c *kvtest.Cluster) { cutFromPeers(c, 2) },
		"down, and restarts while cut off": func(c *kvtest.Cluster) {
			c.Stop(2)
			cutFromPeers(c, 2)
			time.AfterFunc(3*time.Second, func() { c.Restart(2) })
		},
	}
	for name, leave := range absences {
		t.Run(name, func(t *testing.T) {
			withTenant(t, kvtest.Options{}, func(ctx context.Context, t *testing.T, c *kvtest.Cluster) {
				passName(ctx, t, c, c.Host(0), 1, 0, 1, 2)
				leave(c)
				require.NoError(t, c.Host(0).DropGroup(ctx, reused))
				next := kv.NewGroup{Name: reused, Nodes: []string{"n1", "n2", "n4"}}
				for _, by := range []groupOwner{c.Host(3), c.ClientWith(client.Options{Endpoints: []string{c.Address(0)}})} {
					_, err := by.CreateGroup(within(t, 5*time.Second), next)
					require.ErrorContains(t, err, `the nodes ["n3"] may still serve the former data`)
					require.NotErrorIs(t, err, kv.ErrUncertain)
					require.NotErrorIs(t, err, kv.ErrGroupExists)
				}
				_, err := generationOf(ctx, c.Host(0).DB(reused), kv.Linearizable)
				require.ErrorIs(t, err, kv.ErrNoGroup)
				_, err = c.Host(0).CreateGroup(within(t, 5*time.Second), kv.NewGroup{Name: "other", Replicas: 3})
				require.NoError(t, err)

				time.AfterFunc(3*time.Second, c.Heal)
				_, err = c.Host(0).CreateGroup(ctx, next)
				require.NoError(t, err)
				cutFromPeers(c, 2)
				requireNoFormerData(t, c, 2)
				c.Crash(2)
				c.Restart(2)
				requireNoFormerData(t, c, 2)
			})
		})
	}
}

func TestTheRemovalOfAFormerNodeEndsTheWait(t *testing.T) {
	for _, beforeDrop := range []bool{false, true} {
		withTenant(t, kvtest.Options{}, func(ctx context.Context, t *testing.T, c *kvtest.Cluster) {
			passName(ctx, t, c, c.Host(0), 1, 0, 1, 2)
			c.Crash(2)
			if beforeDrop {
				removeNode(ctx, t, c, 2)
			}
			require.NoError(t, c.Host(0).DropGroup(ctx, reused))
			if !beforeDrop {
				removeNode(ctx, t, c, 2)
			}
			_, err := c.Host(0).CreateGroup(within(t, 5*time.Second), kv.NewGroup{Name: reused, Replicas: 3})
			require.NoError(t, err)
		})
	}
}

func TestARemovedNodeThatStillRunsServesNoFormerStore(t *testing.T) {
	withTenant(t, kvtest.Options{}, func(ctx context.Context, t *testing.T, c *kvtest.Cluster) {
		passName(ctx, t, c, c.Host(0), 1, 0, 1, 2)
		removeNode(ctx, t, c, 2)
		time.Sleep(5 * time.Second)
		passName(ctx, t, c, c.Host(0), 2, 0, 1, 3)
		requireNoFormerData(t, c, 2)
	})
}

func TestCreateGroupWaitsForANodeThatTheFormerStoreLeftWhileItWasDown(t *testing.T) {
	withTenant(t, kvtest.Options{}, func(ctx context.Context, t *testing.T, c *kvtest.Cluster) {
		c.Crash(2)
		moveTenant(t, c, 2, 3, 0)
		require.NoError(t, c.Host(0).DropGroup(ctx, tenant))
		_, err := c.Host(0).CreateGroup(within(t, 5*time.Second), kv.NewGroup{Name: tenant, Replicas: 3})
		require.ErrorContains(t, err, `the nodes ["n3"]`)
	})
}

func TestTheWaitForFormerNodesEndsWithoutADeadline(t *testing.T) {
	rarely := func(_ int, o *kv.HostOptions) { o.Node.TickInterval = 50 * time.Millisecond }
	withTenant(t, kvtest.Options{Configure: rarely}, func(ctx context.Context, t *testing.T, c *kvtest.Cluster) {
		c.Crash(2)
		require.NoError(t, c.Host(0).DropGroup(ctx, tenant))
		_, err := c.Host(0).CreateGroup(t.Context(), kv.NewGroup{Name: tenant, Replicas: 3})
		require.ErrorContains(t, err, `the nodes ["n3"]`)
		require.NotErrorIs(t, err, kv.ErrUncertain)
	})
}
