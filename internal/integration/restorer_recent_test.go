package integration_test

import (
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/archive"
)

func (b *bucket) content() map[string][]byte {
	b.mu.Lock()
	defer b.mu.Unlock()
	return maps.Clone(b.files)
}

// outsider returns a node without a replica of a store.
func (c *cluster) outsider(name string) int {
	for i := range c.disks {
		if c.Host(i).Store(name) == nil {
			return i
		}
	}
	c.t.Fatalf("all nodes have %q", name)
	return 0
}

func TestAnIdleClusterCopiesARecentTime(t *testing.T) {
	withCluster(t, 4, nil, func(c *cluster) {
		c.create("acme", 1)
		time.Sleep(time.Minute)
		request := kv.GroupRestore{Name: "copy", From: "acme", Time: time.Now(), DryRun: true}
		caller := c.Host(c.outsider("acme"))
		_, err := caller.RestoreGroup(c.within(3*time.Second), request)
		require.NoError(t, err)

		time.Sleep(10 * time.Second)
		idle := c.bucket.content()
		time.Sleep(time.Minute)
		require.Equal(t, idle, c.bucket.content(), "the cluster is idle again")

		request.Time = time.Now()
		request.DryRun = false
		time.Sleep(time.Millisecond)
		c.put("acme", "mistake")
		_, err = caller.RestoreGroup(c.ctx, request)
		require.NoError(t, err)
		require.Contains(t, c.keys(caller.DB("copy"), kv.Linearizable), "0")
		require.NotContains(t, c.keys(caller.DB("copy"), kv.Linearizable), "mistake")

		request = kv.GroupRestore{Name: "later", From: "acme", Time: time.Now().Add(10 * time.Second)}
		_, err = caller.RestoreGroup(c.ctx, request)
		require.ErrorIs(t, err, archive.ErrOutOfRange)
		require.ErrorContains(t, err, "in the future")
	})
}

func TestARecentTimeNeedsNoParticularNode(t *testing.T) {
	withCluster(t, 5, nil, func(c *cluster) {
		c.SetLeader(0)
		_, err := c.Host(0).CreateGroup(c.ctx, kv.NewGroup{Name: "acme", Nodes: []string{"n3", "n4", "n5"}})
		require.NoError(t, err)
		time.Sleep(time.Minute)
		catalog, err := archive.New(c.bucket, archive.Options{}).Open(c.ctx)
		require.NoError(t, err)
		groups := catalog.Series[0].Groups
		writer := groups[slices.IndexFunc(groups, func(g archive.GroupRanges) bool { return g.Name == "acme" })].Writer
		c.buckets[slices.Index([]string{"n1", "n2", "n3", "n4", "n5"}, writer)].refusesWrites.Store(true)
		_, err = c.Host(0).RestoreGroup(c.ctx, kv.GroupRestore{Name: "copy", From: "acme", Time: time.Now(), DryRun: true})
		require.NoError(t, err)
	})
}

func TestADryRunDescribesTheStateAndChecksTheRoom(t *testing.T) {
	withCluster(t, 3, nil, func(c *cluster) {
		c.create("acme", 20)
		request := kv.GroupRestore{Name: "copy", From: "acme", Time: time.Now(), DryRun: true}
		planned, err := c.Host(0).RestoreGroup(c.ctx, request)
		require.NoError(t, err)
		require.Zero(t, planned.ID)
		require.Equal(t, 3, planned.Replicas)
		require.NotContains(t, c.groupNames(), "copy")

		request.DryRun = false
		restored, err := c.Host(0).RestoreGroup(c.ctx, request)
		require.NoError(t, err)
		require.Equal(t, planned.Restored, restored.Restored)

		c.disks[2].SetCapacity(c.disks[2].Used() + 1<<20)
		c.awaitBackup()
		_, err = c.Host(0).RestoreGroup(c.ctx, kv.GroupRestore{Name: "another", From: "acme", DryRun: true})
		require.ErrorContains(t, err, "n3 can't load it: it has room for")
	})
}

func TestAnIDSelectsOneOfTheGroupsOfAName(t *testing.T) {
	withCluster(t, 3, nil, func(c *cluster) {
		c.create("acme", 1)
		first, err := c.Host(0).RestoreGroup(c.ctx, kv.GroupRestore{Name: "copy", From: "acme", DryRun: true})
		require.NoError(t, err)
		c.put("acme", "last")
		require.NoError(t, c.Host(0).DropGroup(c.ctx, "acme"))
		c.create("acme", 2)
		_, err = c.Host(1).RestoreGroup(c.ctx, kv.GroupRestore{Name: "copy", From: first.Restored.From, Resume: true})
		require.NoError(t, err)
		require.Equal(t, []string{"0", "last"}, c.keys(c.Host(1).DB("copy"), kv.Linearizable))

		for from, says := range map[string]string{
			"acme@7": `no group "acme@7"`, "acme@": "NAME@ID", "acme@0": "NAME@ID", "@7": "NAME@ID", "acme@-1": "NAME@ID",
		} {
			_, err = c.Host(1).RestoreGroup(c.ctx, kv.GroupRestore{Name: "another", From: from})
			require.ErrorContains(t, err, says)
			require.ErrorAs(t, err, new(*kv.InvalidError))
		}
	})
}
