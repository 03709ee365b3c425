package kvtest_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
)

func TestClientsKnowARejoinedNodeByItsName(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := kvtest.NewWith(t, 3, kvtest.Options{Configure: func(i int, o *kv.HostOptions) { o.Node.Rejoin = i == 1 }})
		ctx, remote := t.Context(), c.Client()
		_, err := remote.Put(ctx, []byte("before"), []byte("v"))
		require.NoError(t, err)
		c.Wipe(1)
		c.Restart(1)
		require.NoError(t, c.Host(1).WaitJoined(ctx))
		require.NotEqual(t, c.ID(1), c.Host(1).Node().ID())
		item, err := c.Host(1).Store("kv").Get(ctx, []byte("before"))
		require.NoError(t, err)
		require.Equal(t, "v", string(item.Value))

		time.Sleep(time.Second)
		require.NoError(t, remote.Transfer(ctx, "kv", "n2"))
		priority := client.MemberChange{Kind: client.SetPriority, ID: "n2", Priority: 7}
		require.NoError(t, remote.ChangeMembers(ctx, "kv", []client.MemberChange{priority}, nil))
		members, err := remote.LeaderMembers(ctx, "kv")
		require.NoError(t, err)
		require.Equal(t, "n2", members.Leader)
		n2, _ := members.Member("n2")
		require.True(t, n2.Voter && n2.Known, "%+v", members)
		require.EqualValues(t, 7, n2.Priority)
		require.Equal(t, c.Address(1), n2.Client)
		byID, _ := members.Member(string(c.Host(1).Node().ID()))
		require.Equal(t, n2, byID)

		nodes, err := remote.Status(ctx)
		require.NoError(t, err)
		require.Len(t, nodes, 3)
		for _, n := range nodes {
			require.Empty(t, n.Report.Unready)
			require.Equal(t, "n2", n.Report.Groups[0].Leader)
		}

		registry := prometheus.NewPedanticRegistry()
		require.NoError(t, registry.Register(c.Host(0).Collector()))
		families, err := registry.Gather()
		require.NoError(t, err)
		for _, f := range families {
			for _, m := range f.Metric {
				for _, label := range m.Label {
					if label.GetName() == "peer" {
						require.Contains(t, []string{"n2", "n3"}, label.GetValue(), f.GetName())
					}
				}
			}
		}
	})
}

func TestAnAddedNodeRejoinsAfterAWipe(t *testing.T) {
	for _, rejoin := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			c := kvtest.NewWith(t, 2, kvtest.Options{Configure: func(_ int, o *kv.HostOptions) { o.Node.Rejoin = rejoin }})
			added := c.Add()
			put(t, c.Store(0), "before")
			c.Wipe(added)
			c.Restart(added)
			c.SetLeader(added)
			requireValue(t, c.Store(added), "before")
		})
	}
}
