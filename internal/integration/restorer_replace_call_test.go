package integration_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/archive"
)

// makeMistake creates the store "acme" with the keys "0" and "mistake", and returns the request that takes that back.
func (c *cluster) makeMistake() (kv.GroupInfo, kv.GroupRestore) {
	info := c.create("acme", 1)
	request := kv.GroupRestore{Name: "acme", Time: time.Now(), Replace: true}
	time.Sleep(time.Millisecond)
	c.put("acme", "mistake")
	return info, request
}

// replaceAndList returns the result of a request, and the keys of "acme" afterwards.
func (c *cluster) replaceAndList(node int, r kv.GroupRestore) (kv.GroupInfo, []string) {
	info, err := c.Host(node).RestoreGroup(c.ctx, r)
	require.NoError(c.t, err)
	return info, c.keys(c.Host(node).DB("acme"), kv.Linearizable)
}

func wayBack(from kv.GroupInfo) kv.GroupRestore {
	return kv.GroupRestore{Name: from.Name, From: from.Restored.Replaced, Replace: true}
}

func TestEachReplacementHasAWayBack(t *testing.T) {
	withCluster(t, 4, nil, func(c *cluster) {
		original, request := c.makeMistake()
		request.DryRun = true
		planned, keys := c.replaceAndList(1, request)
		require.Equal(t, []string{"0", "mistake"}, keys)

		request.DryRun = false
		first, keys := c.replaceAndList(c.outsider("acme"), request)
		require.Equal(t, []string{"0"}, keys)
		require.Equal(t, planned.Restored, first.Restored)
		require.Equal(t, original.Voters, first.Voters)

		c.put("acme", "repair")
		second, keys := c.replaceAndList(2, wayBack(first))
		require.Equal(t, []string{"0", "mistake"}, keys)
		_, keys = c.replaceAndList(3, wayBack(second))
		require.Equal(t, []string{"0", "repair"}, keys)
		_, keys = c.replaceAndList(0, wayBack(first))
		require.Equal(t, []string{"0", "mistake"}, keys)
	})
}

func TestARepeatedReplacementIsHarmless(t *testing.T) {
	withCluster(t, 3, nil, func(c *cluster) {
		_, request := c.makeMistake()
		first, _ := c.replaceAndList(1, request) // Its caller may not have got the answer.
		again, _ := c.replaceAndList(2, request)
		require.Equal(t, first.ID, again.ID)
		require.Equal(t, first.Restored, again.Restored)

		c.put("acme", "another mistake")
		later, keys := c.replaceAndList(2, request)
		require.Equal(t, []string{"0"}, keys)
		_, keys = c.replaceAndList(0, wayBack(later))
		require.Equal(t, []string{"0", "another mistake"}, keys)
		_, keys = c.replaceAndList(0, wayBack(first))
		require.Equal(t, []string{"0", "mistake"}, keys)
	})
}

func TestAReplacementKeepsThePresentSettings(t *testing.T) {
	withCluster(t, 3, nil, func(c *cluster) {
		c.create("other", 2)
		present, err := c.Host(0).CreateGroup(c.ctx, kv.NewGroup{Name: "acme", Nodes: []string{"n2"}, HistoryBytes: 1 << 20})
		require.NoError(t, err)
		info, keys := c.replaceAndList(0, kv.GroupRestore{Name: "acme", From: "other", Replace: true, Resume: true})
		require.Equal(t, []string{"0", "1"}, keys)
		present.ID = info.ID
		present.Restored = info.Restored
		require.Equal(t, present, info)

		require.NoError(t, c.Host(0).DropGroup(c.ctx, "acme"))
		info, keys = c.replaceAndList(0, kv.GroupRestore{Name: "acme", Replace: true})
		require.Equal(t, []string{"0", "1"}, keys)
		require.Empty(t, info.Restored.Replaced)
	})
}

func TestARefusedReplacementLeavesTheStore(t *testing.T) {
	withCluster(t, 3, nil, func(c *cluster) {
		before := time.Now()
		time.Sleep(time.Second)
		_, err := c.Host(0).CreateGroup(c.ctx, kv.NewGroup{Name: "events", Log: true})
		require.NoError(t, err)
		_, good := c.makeMistake()
		handle := c.Host(0).DB("acme")
		refuses := func(r kv.GroupRestore, says string) (err error) {
			r.Replace = true
			for _, r.DryRun = range []bool{true, false} {
				_, err = c.Host(0).RestoreGroup(c.ctx, r)
				require.ErrorContains(t, err, says)
				require.NotErrorIs(t, err, kv.ErrUncertain)
				require.Equal(t, []string{"0", "mistake"}, c.keys(handle, kv.Linearizable))
			}
			return err
		}
		require.ErrorIs(t, refuses(kv.GroupRestore{Name: "acme", Time: before}, "the archive has"), archive.ErrOutOfRange)
		refuses(kv.GroupRestore{Name: "acme", Time: time.Now().Add(time.Hour)}, "in the future")
		refuses(kv.GroupRestore{Name: "acme"}, "expected a time or another group")
		refuses(kv.GroupRestore{Name: "acme", From: "events"}, "only by a store")
		refuses(kv.GroupRestore{Name: "kv", Time: good.Time}, "first group")

		for i := range c.buckets {
			c.buckets[i].refusesWrites.Store(true)
		}
		time.Sleep(time.Second)
		refuses(good, "expected a new backup of the present")
		c.bucket.down.Store(true)
		refuses(good, "nothing was restored")
	})
}
