package sim

import (
	"errors"
	"fmt"
	"slices"
	"sort"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/kvop"
	"github.com/ledgerkv/ledgerkv/internal/harness/sim/check"
	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/raft"
	"github.com/ledgerkv/ledgerkv/statemachine"
)

// streamModel executes the committed transactions on streams, and remembers the state after each
// entry. It knows a transaction from the client that sent it, so it decodes no entry, and it keeps
// messages in slices, so it needs no index.
//
// The store chooses generations and when retention removes messages. The model learns both from a
// machine that applies each entry by itself, and checks that the choice is allowed.
type streamModel struct {
	world   *World
	machine *kvmachine.Machine
	log     modelLog
	// writes are the clients' transactions, by the checksum of their entries.
	writes  map[uint64]*streamWrite
	streams []*modelStream
	// keys are those that the transactions have put.
	keys map[string]bool
	// revision is the store's, and generation the highest so far.
	revision   model.Revision
	generation uint64
	// retention is that of streams that an append creates.
	retention model.Retention
	// lastAppend is the newest entry that has appended a message.
	lastAppend raft.Index
}

// streamWrite is a transaction on streams that a client has sent.
type streamWrite struct {
	txn   model.Txn
	began time.Duration
	// session: it is a write of a session, so it may be in the log several times.
	session bool
	// result is set once it was executed. failed: its client was told that it never will be.
	// refused: the store has refused it permanently.
	result          *model.TxnResult
	failed, refused bool
}

// modelStream is a name with all its generations.
type modelStream struct {
	name string
	// now is the present state, and past has the state after each entry that changed it.
	now  streamState
	past []streamState
	// deleted is when it was deleted last, 0 for never.
	deleted time.Duration
}

// streamState is a stream after an entry. Its generation is 0 if it is missing.
type streamState struct {
	model.StreamInfo
	index raft.Index
	// messages has all that were appended to this generation, by offset.
	messages []modelMessage
	// reconfigured: the retention was set after the first append.
	reconfigured bool
	moves        uint64
	// delayed has the offsets of all delayed messages of this generation.
	delayed []uint64
}

// modelMessage is a message with its entry, and with the time at which its client began to send it.
type modelMessage struct {
	model.Message
	entry raft.Index
	began time.Duration
	// needs is the first entry that holds this message or a later one. A move raises it.
	needs raft.Index
}

const (
	// unknownGeneration is that of a stream which the entry at hand has created.
	unknownGeneration = ^uint64(0)
	// largestMessage bounds the size of the clients' messages.
	largestMessage = 10_200
)

func newStreamModel(w *World) *streamModel {
	s := &streamModel{world: w, machine: w.newMachine(), writes: map[uint64]*streamWrite{}, keys: map[string]bool{}}
	for i := range w.Plan.Streams.Count {
		x := &modelStream{name: fmt.Sprintf("stream-%d", i)}
		x.now.Name = x.name
		x.past = []streamState{x.now}
		s.streams = append(s.streams, x)
	}
	return s
}

// expect tells the model which transaction an entry stands for.
func (s *streamModel) expect(body []byte, write *streamWrite) {
	write.began = s.world.Now()
	s.writes[ledger.BodyChecksum(body)] = write
}

func (s *streamModel) stream(name string) *modelStream {
	return s.streams[slices.IndexFunc(s.streams, func(x *modelStream) bool { return x.name == name })]
}

// at returns the state after an entry.
func (x *modelStream) at(index raft.Index) *streamState {
	return &x.past[sort.Search(len(x.past), func(i int) bool { return x.past[i].index > index })-1]
}

// oldestRetained returns the first entry with a retained message, 0 if there is none.
func (s *streamModel) oldestRetained() (oldest raft.Index) {
	for _, x := range s.streams {
		if x.now.First < x.now.Next {
			if entry := x.now.messages[x.now.First].needs; oldest == 0 || entry < oldest {
				oldest = entry
			}
		}
	}
	return oldest
}

// apply takes the next entry when the first replica has applied it. It returns the digest of the
// result that every replica has to return.
func (s *streamModel) apply(e statemachine.Entry, checksum uint64) (uint64, error) {
	e.Unheard = false
	s.log.add(e)
	pending, results := s.pendingRows(), make([]statemachine.Result, 1)
	if err := s.machine.Apply([]statemachine.Entry{e}, e.Index, results); err != nil {
		return 0, err
	}
	if write := s.writes[checksum]; write != nil {
		if err := s.judge(write, &e, &results[0], pending); err != nil {
			return 0, err
		}
	}
	s.revision = model.Revision(s.machine.Revision())
	for _, x := range s.streams {
		if err := s.observe(x, raft.Index(e.Index)); err != nil {
			return 0, fmt.Errorf("%s: %w", x.name, err)
		}
	}
	for _, x := range s.streams {
		s.generation = max(s.generation, x.now.Generation)
	}
	if oldest, floor := s.oldestRetained(), s.machine.FirstRetained(); oldest != 0 && (floor == 0 || floor > oldest) {
		return 0, fmt.Errorf("the machine retains the log from entry %d, and entry %d has a message", floor, oldest)
	}
	if s.pendingRows() < pending {
		s.world.coverage.once(streamIndexed)
	}
	return digest(&results[0]), nil
}

func (s *streamModel) pendingRows() int { return int(kvmachine.StreamTotals(s.machine).Pending) }

// judge executes a transaction unless it has to be refused, and compares the store's result.
// pending is the number of rows that were not indexed before the entry.
func (s *streamModel) judge(write *streamWrite, e *statemachine.Entry, got *statemachine.Result, pending int) error {
	refusal, refused := got.Data.(error)
	var invalid *model.InvalidError
	if write.session && errors.As(refusal, &invalid) && invalid.Field == "session" {
		return nil // The session has ended, or its client has gone on. leases.go checks the former.
	}
	want := write.result
	if want != nil && !write.session {
		return errors.New("a transaction without a session is in the log twice")
	}
	if want != nil {
		s.world.coverage.once(appendRepeated)
		return sameResult(want, got)
	}
	if most := s.world.Plan.Streams.Tuning.MaxPending; errors.Is(refusal, node.ErrBusy) && most > 0 && pending >= most {
		s.world.coverage.once(appendPushedBack)
		return nil
	}
	var taken []takenOp
	want = s.choose(&write.txn, &taken)
	if !write.refused {
		write.refused = slices.ContainsFunc(taken, func(t takenOp) bool { return t.op.Lease == missingLease })
	}
	if !write.refused {
		write.refused = errors.Is(refusal, model.ErrQuota)
		if err := s.judgeHeld(taken, write.refused, pending); err != nil {
			return err
		}
	}
	if write.refused {
		if !refused {
			return fmt.Errorf("expected a refusal, found %+v", got.Data)
		}
		s.world.coverage.once(appendRefused)
		return nil
	}
	if write.failed {
		return errors.New("a transaction is executed whose client was told that it had failed")
	}
	s.execute(write, taken, e)
	setRevision(want, s.revision)
	write.result = want
	return sameResult(want, got)
}

// takenOp is an operation of a branch that is taken, with its result.
type takenOp struct {
	op     *model.Op
	result *model.OpResult
}

// choose finds the operations to execute. All comparisons see the state before the transaction.
func (s *streamModel) choose(txn *model.Txn, taken *[]takenOp) *model.TxnResult {
	holds := !slices.ContainsFunc(txn.Compares, func(c model.Compare) bool { return !s.holds(c) })
	ops := kvop.Branch(txn, holds)
	result := &model.TxnResult{Succeeded: holds, Results: make([]model.OpResult, len(ops))}
	for i := range ops {
		r := &result.Results[i]
		if r.Kind = ops[i].Kind; r.Kind == model.OpTxn {
			r.Txn = s.choose(ops[i].Txn, taken)
		} else {
			*taken = append(*taken, takenOp{&ops[i], r})
		}
	}
	return result
}

// holds evaluates a comparison of a stream, or of the version of a key that is put at most once.
func (s *streamModel) holds(c model.Compare) bool {
	var n uint64
	switch c.Target {
	case kvop.TargetNextOffset:
		n = s.stream(string(c.Key)).now.Next
	case kvop.TargetGeneration:
		n = s.stream(string(c.Key)).now.Generation
	default:
		n = bit(s.keys[string(c.Key)])
	}
	return (c.Operator == kvop.Equal && n == c.Number) || (c.Operator == kvop.NotEqual && n != c.Number) ||
		(c.Operator == kvop.Less && n < c.Number) || (c.Operator == kvop.Greater && n > c.Number)
}

// execute changes the model, and records the transaction in the history, which then checks that
// clients see its keys.
func (s *streamModel) execute(write *streamWrite, taken []takenOp, e *statemachine.Entry) {
	var recorded model.Txn
	var results []model.OpResult
	for _, t := range taken {
		switch t.op.Kind {
		case model.OpPut:
			s.keys[string(t.op.Key)] = true
		case model.OpSetDefaultRetention:
			s.retention = t.op.Retention
		case model.OpSetRetention:
			now := s.create(t.op.Stream)
			now.Retention, now.reconfigured = t.op.Retention, now.Next > 0
		case model.OpDeleteStream:
			x := s.stream(t.op.Stream)
			if x.now.Generation == 0 {
				continue
			}
			x.now, t.result.Deleted = streamState{StreamInfo: model.StreamInfo{Name: x.name}}, 1
			x.deleted = s.world.Now()
		case model.OpTrimStream:
			t.result.Deleted = s.trim(t.op)
			if t.result.Deleted == 0 {
				continue
			}
		case model.OpAppend:
			t.result.Offset = s.append(t.op, e, write.began)
		}
		recorded.Success, results = append(recorded.Success, *t.op), append(results, *t.result)
	}
	if len(results) == 0 {
		return
	}
	s.revision++
	h, now := &s.world.history, int64(s.world.Now())
	done := check.TxnDone{TxnResult: model.TxnResult{Succeeded: true, Revision: s.revision, Results: results}}
	h.Return(h.Invoke(storeItself, now, check.Txn{Txn: recorded}), now, done)
}

// create returns the present state of a stream, which it creates if that is missing.
func (s *streamModel) create(name string) *streamState {
	x := s.stream(name)
	if x.now.Generation == 0 {
		x.now.Generation, x.now.Retention = unknownGeneration, s.retention
		if len(x.past) > 1 {
			s.world.coverage.once(streamRecreated)
		}
	}
	return &x.now
}

func (s *streamModel) append(op *model.Op, e *statemachine.Entry, began time.Duration) (offset uint64) {
	now := s.create(op.Stream)
	m := model.Message{Stream: op.Stream, Offset: now.Next, Revision: s.revision + 1, Time: time.Unix(0, e.Time),
		Key: op.Key, Headers: op.Headers, Body: op.Value}
	if slices.Contains(op.Headers, delayHeader) {
		now.delayed = append(now.delayed, m.Offset)
	}
	s.lastAppend = raft.Index(e.Index)
	now.messages = append(now.messages, modelMessage{m, s.lastAppend, began, s.lastAppend})
	now.Next, now.Bytes = now.Next+1, now.Bytes+uint64(m.Size())
	return m.Offset
}

func setRevision(r *model.TxnResult, revision model.Revision) {
	r.Revision = revision
	for i := range r.Results {
		if nested := r.Results[i].Txn; nested != nil {
			setRevision(nested, revision)
		}
	}
}

func sameResult(want *model.TxnResult, got *statemachine.Result) error {
	if digest(got) != digest(&statemachine.Result{Value: uint64(want.Revision), Data: want}) {
		return fmt.Errorf("expected the result %+v, found %+v at revision %d", want, got.Data, got.Value)
	}
	return nil
}

// observe takes over what the store has chosen in an entry, and compares the rest.
func (s *streamModel) observe(x *modelStream, index raft.Index) error {
	view, err := kvmachine.Stream(s.machine, x.name)
	if err != nil {
		return err
	}
	got, now := view.Info, &x.now
	got.Name = x.name
	if now.Generation == unknownGeneration {
		if got.Generation <= s.generation {
			return fmt.Errorf("expected a generation above %d, found %d", s.generation, got.Generation)
		}
		now.Generation = got.Generation
	}
	if got.First > now.First && got.First <= now.Next {
		if err := s.remove(now, got.First); err != nil {
			return err
		}
	}
	if got != now.StreamInfo {
		return fmt.Errorf("expected %+v, found %+v", now.StreamInfo, got)
	}
	if keep := now.Retention.KeepBytes; keep > 0 && !now.reconfigured && s.pendingRows() == 0 &&
		len(now.delayed) == 0 && now.Bytes > keep+keep/4+largestMessage {
		return fmt.Errorf("expected retention to remove messages that are indexed, found %+v", got)
	}
	if got != x.past[len(x.past)-1].StreamInfo {
		now.index = index
		x.past = append(x.past, *now)
	}
	if view.Moves != now.moves {
		return s.observeMove(now, &view)
	}
	return nil
}

// remove moves the first offset, which one of the stream's limits has to allow. Ages are in true
// time, so the time of day does not matter.
func (s *streamModel) remove(now *streamState, first uint64) error {
	if offset := now.firstDelayed(); offset < first {
		return fmt.Errorf("retention removes the delayed message at offset %d", offset)
	}
	for ; now.First < first; now.First++ {
		now.Bytes -= uint64(now.messages[now.First].Size())
	}
	w, keep := s.world, now.Retention
	age := w.Now() - now.messages[first-1].began
	switch {
	case keep.KeepBytes > 0 && now.Bytes >= keep.KeepBytes:
		w.coverage.once(removedBySize)
	case keep.KeepFor > 0 && age >= trueTime(keep.KeepFor, max(slices.Max(w.Plan.Skew), 0))-time.Millisecond:
		w.coverage.once(removedByAge)
	default:
		return fmt.Errorf("offset %d is removed at an age of %v, which leaves %d bytes; the retention is %+v",
			first-1, age, now.Bytes, keep)
	}
	return nil
}
