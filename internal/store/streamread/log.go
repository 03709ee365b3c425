package streamread

import (
	"context"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/node/replica"
	"github.com/ledgerkv/ledgerkv/internal/store/streamindex"
	"github.com/ledgerkv/ledgerkv/node"
)

// Log returns a group's log for one read. Where the replica's copy is damaged, it blocks until another
// member has sent the bytes or ctx is done. The simulator must not block, and reads the ledger instead.
func Log(ctx context.Context, group *replica.Group) streamindex.Log { return groupLog{ctx, group} }

type groupLog struct {
	ctx   context.Context
	group *replica.Group
}

func (l groupLog) Peek(dst []byte, pos node.Position) bool { return l.group.Ledger().Peek(dst, pos) }

func (l groupLog) ReadAt(pos node.Position, length int) ([]byte, error) {
	return l.group.ReadAt(l.ctx, pos, length)
}

// skipEarlier returns an offset, from "from" on, below which all messages were appended before t. It finds those that
// are dated later because the log's time is ahead.
func skipEarlier(index streamindex.Stream, log streamindex.Log, from uint64, t time.Time) (uint64, error) {
	l, ok := log.(groupLog)
	if !ok || t.IsZero() {
		return from, nil
	}
	last := l.group.ReceivedBefore(t)
	if last == 0 {
		return from, nil
	}
	for to := index.Next(); from < to; {
		middle := from + (to-from)/2
		earlier := false
		err := index.Walk(log, streamindex.Target{Offset: middle}, func(f streamindex.Found) bool {
			earlier = f.Entry <= last
			return false
		})
		if err != nil {
			return from, err
		}
		if earlier {
			from = middle + 1
		} else {
			to = middle
		}
	}
	return from, nil
}
