package txn

import (
	"cmp"
	"context"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/api/kvop"
	"github.com/ledgerkv/ledgerkv/internal/api/limits/kvlimit"
	"github.com/ledgerkv/ledgerkv/internal/api/streams/openbatch"
	"github.com/ledgerkv/ledgerkv/internal/api/txscope"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

const (
	// No step begins once the transaction has written fullBytes, and only the first may exceed maxStepsBytes.
	fullBytes     = kvlimit.MaxEntryBytes * 5 / 8
	maxStepsBytes = kvlimit.MaxEntryBytes * 7 / 8
)

// steps implements txscope.Steps.
type steps struct {
	tx *Tx
	// number is that of the current step, from 1.
	number int
	// bytes estimates the size of the transaction's writes.
	bytes int
	// dependent is set if the current step can't share a commit with the earlier ones.
	dependent bool
	// replaced are the writes that the entries had before the current step, and granted counts its leases.
	replaced []replacedWrite
	granted  int
	// cleared are the ranges that the current step has deleted.
	cleared intervals
	// seen has the keys at which the current step has used the write of an earlier one, without a read.
	seen   map[string]bool
	before savepoint
	// swings has the counters that one step has added to, and a later one has written.
	swings map[*entry]swing
	// batch holds back the reads of streams that would miss the appends of finished steps.
	batch    openbatch.Batch
	finished finishedSteps
	early    earlyCommit
}

type replacedWrite struct {
	entry *entry
	write write
}

// savepoint is the state of a Tx when a step began.
type savepoint struct {
	appends, spans, required, onCommit int
	checks, visits, streamReads, bytes int
	cleared                            intervals
	lastRead                           *entry
}

// stepper gives txscope access to a Tx without adding to its exported methods.
type stepper Tx

// Steps divides the rest of the attempt into steps.
func (s *stepper) Steps(store openbatch.Store, commit txscope.CommitEarly) txscope.Steps {
	s.steps = &steps{tx: (*Tx)(s), swings: map[*entry]swing{}, seen: map[string]bool{}}
	s.steps.batch.Store = store
	s.steps.batch.CommitFinished = func() bool { return s.steps.commitFinished(commit) }
	s.steps.batch.InStep = s.scope.IsCaller
	s.batch.Store(&s.steps.batch)
	return s.steps
}

// SetContext implements txscope.Stepper.
func (s *stepper) SetContext(ctx context.Context) { s.derived.Context = ctx }

// endSteps is called when the attempt's function has returned.
func (tx *Tx) endSteps() {
	if tx.steps != nil {
		tx.steps.batch.Close()
	}
}

// Begin implements txscope.Steps.
func (s *steps) Begin() {
	tx := s.tx
	s.noteFinished()
	s.number++
	s.replaced = s.replaced[:0]
	s.granted = 0
	s.cleared = nil
	clear(s.seen)
	s.before = savepoint{
		appends: len(tx.appends), spans: len(tx.spans), required: len(tx.required), onCommit: len(tx.onCommit),
		checks: tx.checks, visits: tx.visits, cleared: tx.buffer.cleared, lastRead: tx.nesting.lastRead.Load(),
		streamReads: len(tx.streamReads), bytes: tx.bytes,
	}
	s.batch.Begin()
}

// End implements txscope.Steps.
func (s *steps) End(failed bool) (kept, more bool) {
	tx := s.tx
	missedAppend := s.batch.End()
	for _, op := range tx.appends[s.before.appends:] {
		s.batch.Appended(op.Stream)
		m := model.Message{Key: op.Key, Headers: op.Headers, Body: op.Value}
		s.bytes += len(op.Stream) + int(m.Size())
	}
	ops := tx.buffer.size() + len(tx.buffer.cleared) + len(tx.appends)
	required := tx.required[s.before.required:]
	failed = failed || tx.err != nil
	s.dependent = s.dependent || missedAppend || slices.ContainsFunc(s.replaced, s.hidesEffect)
	dependent := s.dependent || slices.ContainsFunc(required, s.writtenEarlier)
	discard := failed || dependent || s.bytes > maxStepsBytes || ops > kvlimit.MaxOps
	s.keepEarlyGrants()
	switch {
	case s.early.revision != 0:
		return !discard && s.rebase(), false
	case tx.mustRestart(), failed && s.number == 1:
		return false, false
	case s.number > 1 && (discard || s.early.err != nil):
		s.undo()
		return false, false
	}
	full := s.bytes > fullBytes || max(ops, tx.checks) > kvlimit.MaxOps*3/4
	if slices.ContainsFunc(tx.streamReads[s.before.streamReads:], s.onAppendedStream) {
		return true, false // The next step is likely to read it too, and each such read goes through all appends.
	}
	// The next step must not see the keys of a revoked lease.
	return true, !full && len(tx.revokes) == 0 && !slices.ContainsFunc(required, s.guardsOutsideRead)
}

func (s *steps) onAppendedStream(c model.Compare) bool { return s.batch.HasAppended(string(c.Key)) }

// undo discards the current step.
func (s *steps) undo() {
	tx := s.tx
	for _, r := range slices.Backward(s.replaced) {
		r.entry.write = r.write
	}
	for e := tx.nesting.lastRead.Swap(s.before.lastRead); e != s.before.lastRead; e = e.previousRead {
		e.read = false
		e.cached = false
	}
	for i := range s.granted {
		tx.grants[len(tx.grants)-1-i].taken = false
	}
	tx.buffer.cleared = s.before.cleared
	tx.appends = tx.appends[:s.before.appends]
	tx.spans = tx.spans[:s.before.spans]
	tx.streamReads = tx.streamReads[:s.before.streamReads]
	tx.required = tx.required[:s.before.required]
	tx.onCommit = tx.onCommit[:s.before.onCommit]
	tx.bytes = s.before.bytes
	tx.checks = s.before.checks
	tx.visits = s.before.visits
	tx.revokes = nil
	tx.err = nil
	tx.storeFailed = false
}

// hidesEffect reports whether the step has replaced a write of an earlier one that the store has to see.
func (s *steps) hidesEffect(r replacedWrite) bool {
	e := r.entry
	switch {
	case r.write.lease != 0 && r.write.lease != e.lease:
		// The put fails if its lease has ended, unless that is from Grant and would be replaced.
		return !slices.ContainsFunc(s.tx.grants, func(g grant) bool { return g.id == r.write.lease })
	}
	// A delete resets the version and the create revision of a stored key.
	deleted := r.write.kind == model.OpDelete || (r.write.kind == 0 && s.before.cleared.contain(e.key))
	return deleted && e.kind == model.OpPut && (!e.read || e.stored.ModRevision != 0)
}

// writtenEarlier reports whether an earlier step has written what c compares. The commit would
// check c before that write.
func (s *steps) writtenEarlier(c model.Compare) bool {
	return s.written(c, s.number-1, s.tx.appends[:s.before.appends], s.before.cleared)
}

// guardsOutsideRead reports whether c protects the step's write of something that it may have read
// without the Tx, such as a stream. If the next step read it the same way, it would miss the write.
func (s *steps) guardsOutsideRead(c model.Compare) bool {
	createsOnly := (c.Target == kvop.TargetVersion || c.Target == kvop.TargetCreate) &&
		c.Operator == kvop.Equal && c.Number == 0
	return !createsOnly && s.written(c, s.number, s.tx.appends, s.tx.buffer.cleared)
}

// written reports whether the steps up to last, with their appends and deleted ranges, affect c.
func (s *steps) written(c model.Compare, last int, appends []model.Op, cleared intervals) bool {
	if c.Target.OnStreams() {
		return slices.ContainsFunc(appends, func(op model.Op) bool { return op.Stream == string(c.Key) })
	}
	keys := interval{c.Key, successor(c.Key)}
	if c.Interval {
		keys = intervalOf(model.RangeOptions{From: c.Key, To: c.To})
	}
	wrote := func(e *entry) bool { return e.firstStep != 0 && e.firstStep <= last }
	return !keys.empty() && (cleared.overlap(keys) || slices.ContainsFunc(s.tx.buffer.within(keys), wrote))
}

// set replaces the write of an entry.
func (tx *Tx) set(e *entry, w write) {
	if s := tx.steps; s != nil {
		// Only the commit can tell whether an addition to an unread counter fails.
		if e.kind == model.OpAdd && w.kind != model.OpAdd && !e.read && e.firstStep < s.number {
			s.dependent = true
		}
		if e.firstStep == 0 {
			e.firstStep = s.number
			s.bytes += len(e.key)
		}
		first := e.lastStep < s.number
		if first && e.kind == model.OpAdd {
			s.swings[e] = s.swings[e].including(e.delta)
		}
		e.lastStep = s.number
		s.bytes += len(w.value) - len(e.value)
		if first {
			s.replaced = append(s.replaced, replacedWrite{e, e.write})
		}
	}
	tx.grow(w.size(e.key) - e.write.size(e.key))
	e.write = w
}

// fromEarlierStep reports whether the write of e, which may be nil, is that of an earlier step.
func (tx *Tx) fromEarlierStep(e *entry) bool {
	return tx.steps != nil && e != nil && e.kind != 0 && e.lastStep < tx.steps.number
}

// noteSeen records that the current step depends on what the buffer has for key. e is its entry, or nil.
func (tx *Tx) noteSeen(key []byte, e *entry) {
	s := tx.steps
	switch {
	case s == nil:
	case e != nil && (e.read || e.lastStep == s.number): // The commit checks the read, or the write is the step's.
	case tx.buffer.Wrote(key):
		s.seen[string(key)] = true
	}
}

// asCommitted returns an item that an earlier step has written over stored, as the commit will leave
// it. The lowest revision that the commit can have stands for the actual one.
func (tx *Tx) asCommitted(item, stored model.Item) model.Item {
	item.ModRevision = tx.revision + 1
	item.CreateRevision = cmp.Or(stored.CreateRevision, item.ModRevision)
	item.Version = stored.Version + 1
	return item
}

// getEarlier is Get for a key that an earlier step has put or added to.
func (tx *Tx) getEarlier(e *entry) (model.Item, error) {
	if e.read && e.kind == model.OpPut {
		return tx.asCommitted(e.item(), e.stored), nil
	}
	item, written := e.item(), e.write // Another call may replace them during the read.
	stored, err := tx.load(e.key, e)
	if err == nil && written.kind == model.OpAdd {
		item, err = tx.sum(e.key, written.delta, stored, stored.ModRevision != 0)
	}
	if err != nil {
		return model.Item{}, err
	}
	return tx.asCommitted(item, stored), nil
}
