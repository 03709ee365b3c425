package streamread

import (
	"context"

	"github.com/ledgerkv/ledgerkv/internal/store/streamindex"
	"github.com/ledgerkv/ledgerkv/node"
)

// Log returns a group's log for one read. Where the replica's copy is damaged, it blocks until another
// member has sent the bytes or ctx is done. The simulator must not block, and reads the ledger instead.
func Log(ctx context.Context, group *node.Group) streamindex.Log { return groupLog{ctx, group} }

type groupLog struct {
	ctx   context.Context
	group *node.Group
}

func (l groupLog) Peek(dst []byte, pos node.Position) bool { return l.group.Ledger().Peek(dst, pos) }

func (l groupLog) ReadAt(pos node.Position, length int) ([]byte, error) {
	return l.group.ReadAt(l.ctx, pos, length)
}
