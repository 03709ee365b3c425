package ours

import (
	"context"

	"github.com/ledgerkv/ledgerkv/internal/bench/workloads/standby"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/coord"
)

// election returns a system's election on a store. For a library without WhileLeading, bench/build-baseline replaces
// this file with one that returns nil.
func election(system string, store *kv.Store) standby.Election {
	return func(ctx context.Context, lead func(context.Context, uint64)) error {
		withToken := func(ctx context.Context, token coord.Token) { lead(ctx, uint64(token)) }
		if system == whileLeaderName {
			return coord.WhileLeader(ctx, store, "bench", withToken)
		}
		return store.WhileLeading(ctx, withToken)
	}
}
