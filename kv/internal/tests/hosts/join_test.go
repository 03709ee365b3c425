package hosts_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/base/disk"
	"github.com/ledgerkv/ledgerkv/internal/harness/hosttest"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/node/transport"
)

func TestAServiceGrowsFromOneSetOfOptions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network, ctx := transport.NewNetwork(), hosttest.Context(t)
		log := kv.LogGroup(2, "log")
		log.SegmentSize = 1 << 16
		var stores []*kv.Store
		for _, id := range []kv.NodeID{"n1", "n2", "n3"} {
			s, err := kv.Open(kv.Options{
				Dir: "data", Node: id, Logger: hosttest.Quiet, AllowJoin: true,
				Peers: []kv.Peer{{ID: "n1", Address: "memory:n1"}}, Seeds: []string{"memory:n1", "memory:n2"},
				Groups:      []kv.GroupOptions{log},
				NodeOptions: node.Options{Transport: network.Transport(id), FS: disk.New(1)},
			})
			require.NoError(t, err)
			defer s.Close()
			require.NoError(t, s.Host().WaitJoined(ctx))
			stores = append(stores, s)
		}
		require.NoError(t, stores[0].Close())
		time.Sleep(2 * time.Second)
		_, err := stores[2].Grant(ctx, time.Minute)
		require.NoError(t, err, "the first lease needs only a majority")

		_, err = stores[2].ChangeMembers(ctx, []kv.MemberChange{{Kind: kv.RemoveMember, ID: "n1"}}, nil)
		require.NoError(t, err)
		for _, g := range stores[2].Host().Groups() {
			require.Equal(t, []kv.NodeID{"n2", "n3"}, g.Group.Members().Configuration.Voters(), g.Name)
		}
	})
}
