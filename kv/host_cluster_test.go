package kv_test

import (
	"log/slog"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/raft"
)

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
	require.EqualValues(t, 1, store.Other("acme").Members().Configuration.Members[0].Priority)
}
