package sim

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"
	"sort"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
	"github.com/ledgerkv/ledgerkv/internal/store/streamindex"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/raft"
	"github.com/ledgerkv/ledgerkv/statemachine"
)

// The store chooses when to move a stream. The model then checks that the log has a copy of each message,
// and from then on requires that replicas keep the copies.

const (
	// In sparse plans, a message's body has at most sparseBody bytes, and its transaction sparsePadding more.
	sparseBody, sparsePadding = 16, 3000
	// sparseTotal is the most that streams may hold for a run to write until they have to be moved.
	sparseTotal = 32 << 10
)

// modelLog has the committed data entries, and is never trimmed. It implements streamindex.Log.
type modelLog []statemachine.Entry

func (l *modelLog) add(e statemachine.Entry) {
	e.Body = bytes.Clone(e.Body)
	*l = append(*l, e)
}

// at returns the last entry that begins at or before a position.
func (l modelLog) at(pos raft.Position) *statemachine.Entry {
	return &l[max(sort.Search(len(l), func(i int) bool { return l[i].Position > pos }), 1)-1]
}

// countMoves returns the number of copy and move entries after one index, up to another.
func (l modelLog) countMoves(after, upTo raft.Index) (n int) {
	const commandAt, copyCommand, moveCommand = 8, 25, 26 // See docs/internals/format/commands.md.
	for _, e := range l {
		if e.Index <= after || e.Index > upTo || len(e.Body) <= commandAt {
			continue
		}
		if command := e.Body[commandAt]; command == copyCommand || command == moveCommand {
			n++
		}
	}
	return n
}

func (modelLog) Peek([]byte, raft.Position) bool { return false }

func (l modelLog) ReadAt(pos raft.Position, length int) ([]byte, error) {
	e := l.at(pos)
	if pos < e.Position || int(pos-e.Position)+length > len(e.Body) {
		return nil, fmt.Errorf("no entry has the %d bytes at position %d", length, pos)
	}
	return e.Body[pos-e.Position:][:length], nil
}

// observeMove finds the retained messages of a stream that was just moved.
func (s *streamModel) observeMove(now *streamState, view *kvmachine.StreamView) error {
	now.moves = view.Moves
	s.world.coverage.once(streamMoved)
	var rows []streamindex.Row
	walkErr := view.Index.Walk(s.log, streamindex.Target{Offset: now.First}, func(f streamindex.Found) bool {
		rows = append(rows, f.Row)
		return true
	})
	encoded, err := streamindex.Messages(s.log, rows)
	retained := now.messages[now.First:]
	if err := cmp.Or(walkErr, err); err != nil || len(rows) != len(retained) {
		return fmt.Errorf("expected %d messages after a move, found %d (%v)", len(retained), len(rows), err)
	}
	needs := view.Applied
	for i, row := range slices.Backward(rows) {
		want := &retained[i]
		got, err := kvmachine.DecodeMessage(encoded[i])
		got.Stream = want.Stream
		got.Offset = want.Offset
		got.Revision = model.Revision(row.Revision)
		got.Time = time.Unix(0, row.Time)
		if err != nil || !sameMessage(&got, &want.Message) {
			return fmt.Errorf("expected %s after a move, found %s (%v)",
				describeMessage(&want.Message), describeMessage(&got), err)
		}
		needs = min(needs, s.log.at(row.Position).Index)
		want.needs = needs
	}
	return nil
}

// trimStream trims up to a retained offset of a stream. The trim is guarded, so that it is never refused.
func (c *client) trimStream() model.Txn {
	s := c.world.streams
	now := &c.stream().now
	view, viewErr := kvmachine.Stream(s.machine, now.Name)
	op, err := kvmachine.LocateTrim(&view, s.log, now.First+c.random.Uint64N(now.Next-now.First+1))
	if err := cmp.Or(viewErr, err); err != nil {
		c.world.violate(fmt.Errorf("streams: locating a trim of %s: %w", now.Name, err))
	}
	return model.If(model.StreamGeneration(now.Name).Equals(now.Generation)).Then(op)
}

// trim executes a trim, and returns the number of removed messages.
func (s *streamModel) trim(op *model.Op) (removed uint64) {
	for now := &s.stream(op.Stream).now; now.First < op.Offset; now.First++ {
		now.Bytes -= uint64(now.messages[now.First].Size())
		removed++
		s.world.coverage.once(streamTrimmed)
	}
	return removed
}

// outgrowStreams writes keys until every replica has trimmed the entry of the oldest retained message,
// and then reads all messages. All nodes must be healthy.
func (w *World) outgrowStreams() error {
	if !w.Plan.Streams.Sparse || w.streams.oldestRetained() == 0 ||
		kvmachine.StreamTotals(w.streams.machine).Bytes > sparseTotal {
		return nil
	}
	hosts := w.healthy()
	if err := w.awaitTrim(hosts, w.streams.oldestRetained()); err != nil {
		return err
	}
	if err := w.run("convergence after a move", convergeWithin, func() bool { return w.converged(hosts) }); err != nil {
		return err
	}
	return w.compareStreams(w.members(kvAt))
}
