package kv

import (
	"log/slog"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/node"
)

func TestNewHandlesAvoidAReplicaThatOthersKnowAsDropped(t *testing.T) {
	h, err := OpenHost(t.Context(), HostOptions{
		Node:   node.Options{Dir: t.TempDir(), ID: "n1", Logger: slog.New(slog.DiscardHandler)},
		Groups: []GroupOptions{StoreGroup(1, "kv")},
	})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, h.Stop()) })
	require.ErrorIs(t, h.router.NoteFailure(ErrNoGroup, "kv", 2), ErrGroupDropped)
	require.NotNil(t, h.router.Replica("kv"))
	require.ErrorIs(t, h.router.NoteFailure(ErrNoGroup, "kv", 1), ErrGroupDropped)
	require.Nil(t, h.router.Replica("kv"))
}
