package clustertest

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/raft"
)

// Isolate silently drops the frames from and to a node.
func (c *Cluster) Isolate(id raft.NodeID) {
	for _, p := range c.Peers {
		c.Network.Cut(id, p.ID)
		c.Network.Cut(p.ID, id)
	}
}

// OutcomeLimit is the default time to notice a lost leader, plus five election timeouts.
const OutcomeLimit = 4 * time.Second

// RequireUncertainSoon runs the calls together, without a deadline, and expects each to end as uncertain by itself.
func RequireUncertainSoon(t *testing.T, limit time.Duration, calls map[string]func(context.Context) error) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	defer time.AfterFunc(limit, cancel).Stop()
	ended := map[string]chan error{}
	for name, call := range calls {
		done := make(chan error, 1)
		ended[name] = done
		go func() { done <- call(ctx) }()
	}
	for name, done := range ended {
		err := <-done
		require.ErrorIs(t, err, config.ErrUncertain, name)
		require.NotErrorIs(t, err, context.Canceled, name)
		require.NotErrorIs(t, err, config.ErrNotLeader, name)
	}
}

// TrimmedStore returns a store whose log is as short as its snapshots allow.
func TrimmedStore() config.GroupOptions {
	g := StoreGroup()
	g.ImageEveryEntries, g.KeepBytes, g.KeepImages = 20, 1, 1
	return g
}

// TrimLogs proposes until the log of every node begins above its first entry.
func (c *Cluster) TrimLogs() {
	c.T.Helper()
	body := strings.Repeat("x", 4000)
	ctx := Context(c.T)
	for all := false; !all; {
		require.NoError(c.T, ctx.Err())
		c.Propose("kv", body)
		all = true
		for _, n := range c.Nodes {
			all = all && n.Group("kv").Ledger().Base().ID.Index > 0
		}
	}
	c.CaughtUp("kv")
}
