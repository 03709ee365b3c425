package conformance_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

func TestHashAtTellsALeaseWithoutKeys(t *testing.T) {
	t.Parallel()
	ctx, c := t.Context(), kvtest.New(t, 1).Client()
	_, err := c.Put(ctx, []byte("k"), nil)
	require.NoError(t, err)
	nodes, err := c.Status(ctx)
	require.NoError(t, err)
	before, err := c.HashAt(ctx, nodes[0].Endpoint, model.Latest)
	require.NoError(t, err)
	only, err := c.MetadataHashAt(ctx, nodes[0].Endpoint)
	require.NoError(t, err)
	require.Equal(t, client.StateHash{Metadata: before.Metadata, MetadataApplied: before.Applied}, only)

	_, err = c.Grant(ctx, time.Minute)
	require.NoError(t, err)
	after, err := c.HashAt(ctx, nodes[0].Endpoint, before.Revision)
	require.NoError(t, err)
	require.Equal(t, before.Hash, after.Hash, "the hash of a revision never changes")
	require.NotEqual(t, before.Metadata, after.Metadata)
	require.Greater(t, after.MetadataApplied, before.MetadataApplied)
}
