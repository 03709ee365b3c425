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

func TestARemovedNodeThatStillRunsServesNoFormerStore(t *testing.T) {
	withTenant(t, kvtest.Options{}, func(ctx context.Context, t *testing.T, c *kvtest.Cluster) {
		passName(ctx, t, c, c.Host(0), 1, 0, 1, 2)
		removeNode(ctx, t, c, 2)
		time.Sleep(5 * time.Second)
		passName(ctx, t, c, c.Host(0), 2, 0, 1, 3)
		requireNoFormerData(t, c, 2)
	})
}
