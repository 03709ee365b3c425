package commitlog

import (
	"context"
	"io"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/api/limits/budget"
	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/raft"
)

// scriptedLog returns one entry at a time. Reading holds a segment file until Close.
type scriptedLog struct {
	committed
	next, end node.Index
	held      bool
	body      []byte
}

func (l *scriptedLog) First() node.Index     { return 1 }
func (l *scriptedLog) Applied() node.Index   { return l.end }
func (l *scriptedLog) Index() node.Index     { return l.next }
func (l *scriptedLog) Seek(index node.Index) { l.next = index }

func (l *scriptedLog) Batch(limit node.Index, _ int, recs []ledger.Record) ([]ledger.Record, error) {
	l.held = true
	if l.next > limit {
		return recs, io.EOF
	}
	l.next++
	return append(recs, ledger.Record{ID: raft.EntryID{Index: l.next - 1}, Body: l.body}), nil
}

func (l *scriptedLog) Close() error {
	l.held = false
	return nil
}

func TestACursorHoldsNoFileWhileItWaits(t *testing.T) {
	l := &scriptedLog{next: 1, end: 2}
	c, waits := &Cursor{reader: l, log: l}, 0
	wait := func(_ context.Context, end node.Index) (bool, error) {
		require.False(t, l.held)
		require.Equal(t, l.end, end)
		if waits++; waits == 1 {
			return false, nil
		}
		l.end++
		return true, nil
	}
	var read []node.Index
	for range 5 {
		records, _, err := c.Next(t.Context(), wait)
		require.NoError(t, err)
		for _, r := range records {
			read = append(read, r.Index)
		}
	}
	require.Equal(t, []node.Index{1, 2, 3, 4}, read, "five batches, one of them empty")
}

func TestACursorKeepsNoMemoryOutsideTheBudget(t *testing.T) {
	buffer := make([]byte, BatchBytes+1)
	for _, size := range []int{1, BatchBytes / 2, BatchBytes + 1} {
		hold := budget.New(64 << 20).Conn(func() {}).Hold(1)
		l := &scriptedLog{next: 1, end: 2, body: buffer[:size]}
		records, _, err := (&Cursor{reader: l, log: l, hold: &hold}).Next(t.Context(), nil)
		require.NoError(t, err)
		require.Len(t, records[0].Body, size)
		require.Equal(t, size, cap(records[0].Body), "the record refers to the read buffer")
		require.False(t, l.held, "after %d bytes", size)
	}
}
