package handover

import (
	"context"
	"log/slog"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/node/instance"
)

// WritesTimeout limits the wait for the writes in flight.
const WritesTimeout = 2 * time.Second

// FinishWrites makes the node refuse new writes, and waits until those in flight have their outcome.
func FinishWrites(ctx context.Context, n *instance.Node, log *slog.Logger) {
	ctx, cancel := context.WithTimeout(ctx, WritesTimeout)
	defer cancel()
	err := n.Drain(ctx)
	if err == nil {
		return
	}
	level := slog.LevelWarn
	if cluster := n.Cluster(); cluster.Voters > 1 && !majorityStays(cluster.Catalog.Voters(), cluster.Nodes) {
		level = slog.LevelInfo // The last voter to stop can't even commit that it is leaving.
	}
	log.Log(ctx, level, "some requests were interrupted", "err", err)
}
