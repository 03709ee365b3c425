package kvmachine

import (
	"encoding/binary"
	"fmt"

	"github.com/ledgerkv/ledgerkv/internal/store/streamindex"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/statemachine"
)

// The machine does not read the log, so the proposer of a trim looks up where its offset is. It passes that
// location in Op.Value: the stream's generation, the size of all earlier messages, and the entry of the first
// message to keep, or 0. None of these becomes wrong when the stream changes.
const locationSize = 24

// trimPoint is the first offset that trims have kept, with the total size of the messages before it.
type trimPoint struct{ offset, before uint64 }

// Trims reports whether a transaction trims a stream in any branch.
func Trims(t *model.Txn) bool {
	for _, ops := range [...][]model.Op{t.Success, t.Failure} {
		for i := range ops {
			if ops[i].Kind == model.OpTrimStream || (ops[i].Kind == model.OpTxn && Trims(ops[i].Txn)) {
				return true
			}
		}
	}
	return false
}

// LocateTrim returns a trim of the stream of view that is ready to be proposed. Its errors are those of
// streamindex.Stream.Walk.
func LocateTrim(view *StreamView, log streamindex.Log, offset uint64) (model.Op, error) {
	op := model.TrimStream(view.Info.Name, offset)
	if offset <= view.Info.First || offset > view.Info.Next {
		return op, nil
	}
	found := streamindex.Found{Before: view.Index.End.After(view.Index.Pending...)}
	err := view.Index.Walk(log, streamindex.Target{Offset: offset}, func(f streamindex.Found) bool {
		found = f
		return false
	})
	for _, n := range [...]uint64{view.Info.Generation, sizeBefore(found.Before), uint64(found.Entry)} {
		op.Value = binary.LittleEndian.AppendUint64(op.Value, n)
	}
	return op, err
}

// trimLocation decodes the location of a trim. The generation is 0 if it has none.
func trimLocation(op *model.Op) (generation uint64, point trimPoint, entry statemachine.Index) {
	r := newCursor(op.Value)
	return r.number(), trimPoint{op.Offset, r.number()}, statemachine.Index(r.number())
}

// refuseTrim refuses a trim of messages that the stream did not have when the trim was proposed.
func (t *streamTable) refuseTrim(op *model.Op) error {
	var info model.StreamInfo
	if v := t.byName[op.Stream]; v != nil {
		info = v.info()
	}
	generation, _, _ := trimLocation(op)
	switch {
	case op.Offset <= info.First:
		return nil
	case info.Generation == 0:
		return &model.InvalidError{Field: "stream", Problem: fmt.Sprintf("expected %q to exist", op.Stream)}
	case op.Offset > info.Next:
		return &model.InvalidError{Field: "offset", Problem: fmt.Sprintf(
			"expected at most %d, where stream %q ends, found %d", info.Next, op.Stream, op.Offset)}
	case generation != info.Generation:
		return &model.InvalidError{Field: "offset", Problem: fmt.Sprintf(
			"expected one that stream %q had reached when the trim began, found %d", op.Stream, op.Offset)}
	}
	return nil
}

// trimStream executes a trim, and returns the number of removed messages. An earlier operation of the
// transaction may have deleted the stream.
func (s *applier) trimStream(v *stream, op *model.Op) (removed uint64) {
	removed = s.removeBefore(v, op)
	if removed > 0 {
		s.write()
	}
	return removed
}

// removeBefore is trimStream without a new revision.
func (s *applier) removeBefore(v *stream, op *model.Op) (removed uint64) {
	generation, point, entry := trimLocation(op)
	if v == nil || v.generation != generation {
		return 0
	}
	first, before := v.start()
	if point.offset <= first {
		return 0
	}
	v.trimmed = point
	s.countRemoved(v, first, before)
	s.retain(v)
	if len(v.segments) > 0 {
		v.segments[0].entry = max(v.segments[0].entry, entry)
		s.streams.rank(v)
	}
	return point.offset - first
}
