package integration_test

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv"
)

// This file tests restores under a name whose former store has a node that is cut off.

const awaitsThirdNode = `the nodes ["n3"] may still serve the former data`

// withFormerNode runs a test with the stores acme and globex in the archive, while n3 is cut off.
func withFormerNode(t *testing.T, test func(*cluster)) {
	withCluster(t, 3, nil, func(c *cluster) {
		c.create("acme", 0)
		c.put("acme", "acme's")
		c.create("globex", 0)
		c.put("globex", "globex's")
		c.awaitBackup()
		c.Isolate(2)
		time.Sleep(30 * time.Second)
		test(c)
	})
}

func TestARestoreFromAnotherNameWaitsForTheFormerNodes(t *testing.T) {
	for _, replace := range []bool{false, true} {
		withFormerNode(t, func(c *cluster) {
			if !replace {
				require.NoError(t, c.Host(0).DropGroup(c.ctx, "acme"))
			}
			r := kv.GroupRestore{Name: "acme", From: "globex", Replace: replace}
			for _, r.DryRun = range []bool{true, false} {
				_, err := c.Host(0).RestoreGroup(c.within(20*time.Second), r)
				require.ErrorContains(t, err, awaitsThirdNode)
				require.NotErrorIs(t, err, kv.ErrUncertain)
			}
			if replace {
				require.Equal(t, []string{"acme's"}, c.keys(c.Host(0).DB("acme"), kv.Linearizable))
			} else {
				require.False(t, slices.Contains(c.groupNames(), "acme"))
			}

			time.AfterFunc(20*time.Second, c.Heal)
			_, err := c.Host(0).RestoreGroup(c.ctx, r)
			require.NoError(t, err)
			c.Isolate(2)
			found, _ := c.Host(2).DB("acme").GetWith(c.within(time.Second), []byte("acme's"), kv.GetOptions{Level: kv.Local})
			require.Empty(t, found.Item.Key)
			require.Equal(t, []string{"globex's"}, c.keys(c.Host(0).DB("acme"), kv.Linearizable))
		})
	}
}

func TestAStoresOwnRestoreWaitsForNoFormerNode(t *testing.T) {
	for _, replace := range []bool{false, true} {
		withFormerNode(t, func(c *cluster) {
			r := kv.GroupRestore{Name: "acme", Time: time.Now(), Replace: replace}
			time.Sleep(time.Second)
			c.put("acme", "later")
			if !replace {
				require.NoError(t, c.Host(0).DropGroup(c.ctx, "acme"))
			}
			_, err := c.Host(0).RestoreGroup(c.within(time.Minute), r)
			require.NoError(t, err)
			require.Equal(t, []string{"acme's"}, c.keys(c.Host(0).DB("acme"), kv.Linearizable))

			// The node still has the store before the last.
			require.NoError(t, c.Host(0).DropGroup(c.ctx, "acme"))
			_, err = c.Host(0).CreateGroup(c.within(5*time.Second), kv.NewGroup{Name: "acme"})
			require.ErrorContains(t, err, awaitsThirdNode)
		})
	}
}
