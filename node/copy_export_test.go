package node

import (
	"context"

	"github.com/ledgerkv/ledgerkv/ledger"
)

// CopyLog is copyLog, for the external tests.
func (g *Group) CopyLog(
	ctx context.Context, peer NodeID, after ledger.Tip, maxBytes int,
) ([]ledger.Record, ledger.Tip, error) {
	return g.copyLog(ctx, peer, after, maxBytes)
}
