package hosts_test

import (
	"context"
	"fmt"
	"net"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/base/disk"
	"github.com/ledgerkv/ledgerkv/internal/harness/hosttest"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/node/transport"
)

// TestAStoreGrows: a node that joins is invited, catches up, reads, and gets its vote.
func TestAStoreGrows(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := kvtest.NewWith(t, 1, kvtest.Options{Configure: func(_ int, opts *kv.HostOptions) {
			opts.Groups = opts.Groups[:1]
		}})
		defer hosttest.Stop(t, c, 0)
		ctx, first := hosttest.Context(t), c.Store(0)
		const two = "n1:8000" // Cluster.Add would also change the members, so the test starts n2 itself.
		for i := range 10 {
			_, err := first.Put(ctx, fmt.Append(nil, i), b("v"))
			require.NoError(t, err)
		}
		add := []kv.MemberChange{{Kind: kv.AddLearner, ID: "n2", Address: two, Promote: true}}
		gone, cancel := context.WithCancel(ctx)
		cancel()
		_, err := first.ChangeMembers(gone, add, nil)
		require.ErrorIs(t, err, context.Canceled, "n2 does not run")
		require.Len(t, first.Members().Configuration.Members, 1)

		peers, err := transport.NewTCP(transport.TCPOptions{
			Address: two, Dial: c.Link().Dial,
			Listen: func(string) (net.Listener, error) { return c.Listen(0, 8000), nil },
		})
		require.NoError(t, err)
		second, err := kv.Open(kv.Options{
			Dir: "data", Node: "n2", Join: true, Peers: []kv.Peer{{ID: "n2", Address: two}}, Logger: hosttest.Quiet,
			NodeOptions:  node.Options{Transport: peers, FS: disk.New(1)},
			GroupOptions: node.GroupOptions{SegmentSize: 1 << 20},
		})
		require.NoError(t, err)
		defer func() { require.NoError(t, second.Close()) }()
		seen := first.Members().ID
		grown, err := first.ChangeMembers(ctx, add, &seen)
		require.NoError(t, err)
		require.Len(t, grown.Configuration.Members, 2)
		_, err = first.ChangeMembers(ctx, []kv.MemberChange{{Kind: kv.SetPriority, ID: "n1", Priority: 3}}, &seen)
		require.ErrorContains(t, err, "read it and decide again")
		got, err := second.Range(ctx, kv.RangeOptions{CountOnly: true})
		require.NoError(t, err)
		require.Equal(t, 10, got.Count)
		for !second.Members().Configuration.IsVoter("n2") { // its vote comes in an entry
			require.NoError(t, second.Group().WaitApplied(ctx, second.Group().Applied()+1))
		}
	})
}
