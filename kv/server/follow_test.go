package server

import (
	"context"
	"errors"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/internal/commitlog"
)

// scriptedLog is a cursor, and the client that follows it.
type scriptedLog struct {
	t      *testing.T
	reads  int
	last   kv.Index
	credit int
	waits  int // for credit
	sent   []kv.Index
}

// Next returns one entry, except that the log is quiet at the third call.
func (l *scriptedLog) Next(context.Context, commitlog.Wait) ([]kv.Record, kv.Index, error) {
	require.Positive(l.t, l.credit, "entries would be held while the client is waited for")
	if l.reads++; l.reads == 3 {
		return nil, l.last, nil
	}
	l.last++
	return []kv.Record{{Index: l.last}}, l.last, nil
}

func (l *scriptedLog) Term() uint64 { return 1 }

func (l *scriptedLog) Wanted() bool { return l.credit > 0 }

var errEnough = errors.New("enough")

// Await grants two parts, three times.
func (l *scriptedLog) Await(context.Context) error {
	if l.waits++; l.waits > 3 {
		return errEnough
	}
	l.credit = 2
	return nil
}

func (l *scriptedLog) Send(_ context.Context, part rpc.Message) error {
	require.Positive(l.t, l.credit)
	l.credit--
	for _, r := range part.(*rpc.LogPart).Records {
		l.sent = append(l.sent, kv.Index(r.Index))
	}
	return nil
}

func TestASlowFollowerHoldsNoEntries(t *testing.T) {
	l := &scriptedLog{t: t}
	f := follower{cursor: l, client: l}
	require.ErrorIs(t, f.run(t.Context()), errEnough)
	require.Equal(t, []kv.Index{1, 2, 3, 4, 5}, l.sent, "six parts, one of them empty")
}
