package server

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/kv"
)

// probingContext calls probe whenever a scan checks whether it should stop.
type probingContext struct {
	context.Context
	probe func()
}

func (c probingContext) Err() error {
	c.probe()
	return c.Context.Err()
}

func TestAHashReportsItsProgressWhileItRuns(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	store, err := kv.Open(kv.Options{Dir: t.TempDir()})
	require.NoError(t, err)
	defer store.Close()
	for _, key := range []string{"a", "b", "c"} { // a page each
		_, err := store.Put(ctx, []byte(key), make([]byte, 600<<10))
		require.NoError(t, err)
	}
	h := handler{new(Server)}
	progress := func() *rpc.HashResult {
		result, err := h.hash(ctx, nil, store, &rpc.HashArgs{MetadataOnly: true, ProgressOnly: true})
		require.NoError(t, err)
		return result.(*rpc.HashResult)
	}
	var seen []*rpc.HashResult
	_, err = h.hash(probingContext{ctx, func() { seen = append(seen, progress()) }}, nil, store, &rpc.HashArgs{})
	require.NoError(t, err)
	require.Contains(t, seen, &rpc.HashResult{Hashing: true, HashedKeys: 1})
	require.Contains(t, seen, &rpc.HashResult{Hashing: true, HashedKeys: 2})
	require.Equal(t, &rpc.HashResult{}, progress())
}
