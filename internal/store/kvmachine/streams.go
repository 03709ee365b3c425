package kvmachine

import (
	"fmt"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/api/kvop"
	"github.com/ledgerkv/ledgerkv/internal/store/streamindex"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/raft"
	"github.com/ledgerkv/ledgerkv/statemachine"
)

// streamTable is the replicated state of a machine's streams (docs/internals/adr/0010-streams.md). It has no
// message bytes, and only a bounded number of rows. Guarded by Machine.changing: other goroutines use
// committed.
type streamTable struct {
	byName map[string]*stream
	// generation is the highest one that a stream ever had.
	generation uint64
	// retention is that of new streams.
	retention model.Retention
	// clock is the reading of the stream clock in milliseconds; see Indexer.
	clock   uint64
	journal journal
	// byEntry orders the streams that have segments by their first entry, and byExpiry those of them
	// that have an age limit by when their first segment expires.
	byEntry, byExpiry ranking
	// messages and bytes are the totals of all streams.
	messages, bytes uint64
	// memory is the sum of stream.memory.
	memory int64

	// changed are the streams that have changed since the last commit, in the order of their first
	// change. unsaved reports that the attribute of the table itself is out of date.
	changed []*stream
	unsaved bool
	scratch []byte

	tuning    StreamTuning
	slots     appendSlotPool
	committed committedStreams
}

// stream is one generation of a stream.
type stream struct {
	name       string
	generation uint64
	retention  model.Retention
	index      streamindex.Stream
	// segments divide the retained messages that are not pending, oldest first.
	segments []segment
	// trimmed is set while a trim has removed pending messages, which have no segments yet.
	trimmed trimPoint
	delayed delayedRange
	// copies indexes the messages that a move in progress has copied, and moves counts the finished ones.
	copies streamindex.Tree
	moves  uint64
	// appended is the total size of all messages, including the removed ones.
	appended uint64
	// entry and expiry are the stream's ranks in byEntry and byExpiry, 0 if it is not there.
	entry, expiry uint64
	// record is the attribute as it was saved last. It is never modified.
	record []byte
	memory int64 // see recount
	// changed: the stream is in streamTable.changed. unsaved: record is out of date.
	changed, unsaved, deleted bool

	// committed is the state as of the last commit; zero if the stream did not exist then. Guarded by
	// committedStreams.mu.
	committed struct {
		info    model.StreamInfo
		index   streamindex.Stream
		copies  streamindex.Tree
		moves   uint64
		entry   statemachine.Index
		delayed delayedRange
		// heldFrom is the stream's rank in committedStreams.byHeldFrom.
		heldFrom uint64
	}
}

func newStreamTable() *streamTable {
	t := &streamTable{
		byName: map[string]*stream{}, byEntry: newRanking(), byExpiry: newRanking(),
		tuning: defaultTuning, slots: newAppendSlotPool(),
	}
	t.committed.init()
	return t
}

// start returns the first retained offset, and the total size of the messages before it.
func (v *stream) start() (offset, before uint64) {
	if v.trimmed.offset != 0 {
		return v.trimmed.offset, v.trimmed.before
	}
	if len(v.segments) > 0 {
		return v.segments[0].offset, v.segments[0].before
	}
	return v.index.End.Offset, sizeBefore(v.index.End)
}

// sizeBefore returns the total model.Message.Size of the messages before a mark.
func sizeBefore(m streamindex.Mark) uint64 { return m.Bytes + m.Offset*messageOverhead }

func (v *stream) info() model.StreamInfo {
	first, before := v.start()
	return model.StreamInfo{Name: v.name, Generation: v.generation, First: first, Next: v.index.Next(),
		Bytes: v.appended - before, Retention: v.retention}
}

// touch notes that a stream has to be published, and with save that its record has changed too.
func (t *streamTable) touch(v *stream, save bool) {
	if !v.changed {
		v.changed, t.changed = true, append(t.changed, v)
	}
	v.unsaved = v.unsaved || save
}

// firstRetained returns the first entry with a retained message or a pending row, 0 if there is none.
// The index blocks that a search reads come after the messages that it finds.
func (t *streamTable) firstRetained() statemachine.Index {
	first, _ := t.byEntry.first()
	if rows := t.journal.rows; len(rows) > 0 && (first == 0 || uint64(rows[0].entry) < first) {
		return rows[0].entry
	}
	return statemachine.Index(first)
}

// FirstRetained implements statemachine.Retainer.
func (m *Machine) FirstRetained() statemachine.Index { return StreamTotals(m).FirstRetained }

// errBacklog refuses appends while too many rows are pending. A session does not remember it, so that
// the write can be repeated.
var errBacklog = fmt.Errorf("%w: too many messages are waiting to be indexed", node.ErrBusy)

// backlogged reports whether the current command is refused with errBacklog.
func (s *applier) backlogged() bool {
	return s.command.appends && len(s.streams.journal.rows) >= s.streams.tuning.MaxPending
}

// streamNumber implements state.
func (s *applier) streamNumber(c *model.Compare) uint64 {
	var info model.StreamInfo
	if v := s.streams.byName[string(c.Key)]; v != nil {
		info = v.info()
	}
	return comparedNumber(s.machine, c, info)
}

func comparedNumber(m *Machine, c *model.Compare, info model.StreamInfo) uint64 {
	switch c.Target {
	case kvop.TargetGeneration:
		return info.Generation
	case kvop.TargetSeen:
		if Gaps(m).Has(model.Revision(c.Number)) {
			return 0
		}
		return c.Number
	}
	return info.Next
}

// created returns the names of the missing streams that ops create, each once.
func (t *streamTable) created(ops []model.Op) (names []string) {
	for i := range ops {
		op := &ops[i]
		if (op.Kind == model.OpAppend || op.Kind == model.OpSetRetention) && t.byName[op.Stream] == nil {
			names = append(names, op.Stream)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// refuseStreams returns the refusal of a branch that would create too many streams or has a wrong trim, or nil.
func (s *applier) refuseStreams(ops []model.Op) error {
	t := s.streams
	for i := range ops {
		if ops[i].Kind != model.OpTrimStream {
			continue
		}
		if refusal := t.refuseTrim(&ops[i]); refusal != nil {
			return refusal
		}
	}
	if len(t.byName)+len(ops) <= t.tuning.MaxStreams {
		return nil
	}
	if n := len(t.byName) + len(t.created(ops)); n > t.tuning.MaxStreams {
		return &model.InvalidError{Field: "stream", Err: model.ErrQuota, Problem: fmt.Sprintf(
			"expected at most %d streams in the store, found %d with this write: delete some", t.tuning.MaxStreams, n)}
	}
	return nil
}

// streamOp executes an operation on streams.
func (s *applier) streamOp(op *model.Op, result *model.OpResult) (err error) {
	t := s.streams
	v := t.byName[op.Stream]
	if op.Kind == model.OpTrimStream {
		result.Deleted = s.trimStream(v, op)
		return nil
	}
	if v == nil && op.Kind == model.OpDeleteStream {
		return nil
	}
	s.write()
	if v == nil && op.Kind != model.OpSetDefaultRetention {
		v = s.createStream(op.Stream)
	}
	switch op.Kind {
	case model.OpAppend:
		result.Offset = v.index.Next()
		return s.appendMessage(v, op)
	case model.OpSetRetention:
		v.retention = op.Retention
		s.retain(v)
	case model.OpSetDefaultRetention:
		t.retention, t.unsaved = op.Retention, true
	case model.OpDeleteStream:
		result.Deleted = 1
		s.deleteStream(v)
	}
	return nil
}

// createStream derives the generation from the entry's time, so that it also differs from those of
// another store whose keys, such as the offsets of consumers, were restored into this one.
func (s *applier) createStream(name string) *stream {
	t := s.streams
	t.generation, t.unsaved = max(t.generation+1, uint64(max(s.entry.Time, 0)/1000)), true
	v := &stream{name: name, generation: t.generation, retention: t.retention}
	t.byName[name] = v
	t.touch(v, true)
	s.quotas.accountStream(name, 1, int64(len(name)))
	return v
}

func (s *applier) appendMessage(v *stream, op *model.Op) error {
	t, e := s.streams, s.entry
	if s.format >= FormatMoves && isDelayed(op) {
		v.delayed.add(v.index.Next())
		t.touch(v, true)
	}
	message, at := encodedMessage(e.Body, op)
	row := streamindex.Row{Extent: streamindex.ExtentOf(e.Position+raft.Position(at), message),
		Entry: e.Index, Revision: uint64(s.revision), Time: e.Time}
	s.quotas.accountStream(v.name, 0, int64(t.addRow(v, row)))
	return t.journal.add(s.batch, v, &row)
}

// addRow adds a pending row to a stream, and returns the size of its message.
func (t *streamTable) addRow(v *stream, row streamindex.Row) (size uint64) {
	size = uint64(row.Length) + messageOverhead
	v.index.Pending, v.appended = appendDoubling(v.index.Pending, row), v.appended+size
	t.messages, t.bytes = t.messages+1, t.bytes+size
	t.touch(v, false)
	return size
}

// appendDoubling is append for lists that keep growing from empty to thousands of elements. append
// itself grows those by only a quarter at a time.
func appendDoubling[T any](list []T, element T) []T {
	if len(list) == cap(list) {
		list = append(make([]T, 0, max(2*len(list), 1)), list...)
	}
	return append(list, element)
}

// deleteStream leaves the stream's rows in the journal, where the next index entry skips them.
func (s *applier) deleteStream(v *stream) {
	t, info := s.streams, v.info()
	t.messages, t.bytes = t.messages-(info.Next-info.First), t.bytes-info.Bytes
	s.quotas.accountStream(v.name, -1, -int64(len(v.name))-int64(info.Bytes))
	delete(t.byName, v.name)
	v.deleted, v.segments, v.index = true, nil, streamindex.Stream{}
	t.rank(v)
	t.touch(v, true)
}
