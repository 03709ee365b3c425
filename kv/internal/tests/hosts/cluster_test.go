package hosts_test

import (
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/raft"
)

func TestARejoinedNodeIsAddedToAPlacedStoreByItsName(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, ctx := kvtest.NewWith(t, 3, kvtest.Options{Voters: 3}), t.Context()
		_, err := c.Host(0).CreateGroup(ctx, kv.NewGroup{Name: "acme", Nodes: []string{"n1"}})
		require.NoError(t, err)
		old, _ := c.Store(0).Members().Configuration.Find("n3")
		c.Wipe(2)
		c.Restart(2)
		time.Sleep(20 * time.Second)
		require.NotEqual(t, old.ID, c.Host(2).Node().ID())
		add := client.MemberChange{Kind: client.AddVoter, ID: "n3", Address: old.Address}
		require.NoError(t, c.Client().ChangeMembers(ctx, "acme", []client.MemberChange{add}, nil))
		require.True(t, c.Host(0).Store("acme").Members().Configuration.IsVoter(c.Host(2).Node().ID()))
	})
}

func TestAConditionalChangeCoversCreatedGroups(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	store, err := kv.Open(kv.Options{
		Dir: t.TempDir(), Logger: slog.New(slog.DiscardHandler), GroupOptions: node.GroupOptions{SegmentSize: 1 << 16},
		Peers: []kv.Peer{{ID: "n1", Address: "127.0.0.1:0"}},
	})
	require.NoError(t, err)
	defer store.Close()
	_, err = store.Host().CreateGroup(ctx, kv.NewGroup{Name: "acme"})
	require.NoError(t, err)
	seen := store.Members().ID
	_, err = store.ChangeMembers(ctx, []kv.MemberChange{{Kind: kv.SetPriority, ID: "n1", Priority: 1}}, &seen)
	require.NoError(t, err)
	_, err = store.ChangeMembers(ctx, []kv.MemberChange{{Kind: kv.SetPriority, ID: "n1", Priority: 2}}, &seen)
	require.ErrorAs(t, err, new(*raft.ConfigurationChangedError))
	require.EqualValues(t, 1, store.Host().Store("acme").Members().Configuration.Members[0].Priority)
}
