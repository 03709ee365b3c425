package txn

import (
	"errors"
	"maps"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/api/kvop"
	"github.com/ledgerkv/ledgerkv/internal/api/session/once"
	"github.com/ledgerkv/ledgerkv/internal/api/streams/openbatch"
	"github.com/ledgerkv/ledgerkv/internal/api/txscope"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// When a read waits for the appends of finished steps, another Update commits those steps early. The running step
// doesn't notice: it goes on with its revision and their buffered writes. Once it has ended, rebase leaves its own
// writes in the attempt, on the condition that the store still has what the step has seen.

var errEarlyConflict = errors.New("txn: the finished steps have conflicted")

// finishedSteps is the attempt as it was when the running step began. It changes only between steps, so an early
// commit reads it without a lock. The running step only appends to the slices that it shares.
type finishedSteps struct {
	writes                []finishedWrite
	appends               []model.Op
	spans                 []*span
	streamReads, required []model.Compare
	onCommit              []func(model.Revision)
	revision              model.Revision
	newest                model.Item
}

type finishedWrite struct {
	key      []byte
	write    write
	swing    swing
	unleased bool
}

// earlyCommit is the outcome of an early commit. It is zero if there was none.
type earlyCommit struct {
	// revision is 0 unless the commit has succeeded.
	revision model.Revision
	written  *buffer
	err      error
}

// noteFinished adds the last step to the finished ones.
func (s *steps) noteFinished() {
	tx := s.tx
	writes := s.finished.writes
	for _, r := range s.replaced {
		e := r.entry
		if e.finishedAt == 0 {
			writes = append(writes, finishedWrite{})
			e.finishedAt = int32(len(writes))
		}
		writes[e.finishedAt-1] = finishedWrite{e.key, e.write, s.swings[e], e.unleased}
	}
	s.finished = finishedSteps{
		writes: writes, appends: tx.appends, spans: tx.spans, streamReads: tx.streamReads, required: tx.required,
		onCommit: tx.onCommit, revision: tx.revision, newest: tx.newest,
	}
}

// commitFinished makes an early commit. It runs beside the current step.
func (s *steps) commitFinished(commit txscope.CommitEarly) bool {
	s.early.err = commit(s.number-1, func(into txscope.Stepper) error {
		other := (*Tx)(into.(*stepper))
		s.copyFinished(other)
		s.early.written = &other.buffer
		other.OnCommit(func(revision model.Revision) { s.early.revision = revision })
		return nil
	})
	return s.early.err == nil
}

// copyFinished adds the reads, conditions and writes of the finished steps to an attempt that has written nothing.
func (s *steps) copyFinished(to *Tx) {
	f := &s.finished
	for e := s.before.lastRead; e != nil; e = e.previousRead {
		to.carried = append(to.carried, e.unchanged())
	}
	for _, read := range f.spans {
		to.carried = read.appendUnchanged(to.carried, f.revision)
	}
	to.carried = append(to.carried, f.streamReads...)
	to.newest = f.newest
	to.required = append(to.required, f.required...)
	to.steps = &steps{tx: to, swings: map[*entry]swing{}}
	for _, w := range f.writes {
		e := to.buffer.entry(w.key)
		e.write = w.write
		e.unleased = w.unleased
		if w.swing != (swing{}) {
			to.steps.swings[e] = w.swing
		}
	}
	to.buffer.cleared = s.before.cleared
	to.appends = slices.Clip(f.appends)
	to.contention = s.tx.contention // Otherwise the commit would yield to the steps' own reservation.
	to.adopted = s
}

// endEarlyCommit ends the Update of an early commit after its one attempt, since only running the steps again can
// resolve a conflict. It returns the places in the queues to the steps' Update, which needs them for that.
func (tx *Tx) endEarlyCommit(err error) error {
	tx.adopted.tx.contention = tx.contention // A running step doesn't use it, and its end waits for this Update.
	tx.contention = contention{}
	if err == errConflict || err == errDeferred || err == errRetry {
		return errEarlyConflict
	}
	return err
}

// keepEarlyGrants keeps the leases that an early commit may have used from being reused or revoked.
func (s *steps) keepEarlyGrants() {
	if s.early.revision == 0 && !errors.Is(s.early.err, once.ErrUncertain) {
		return
	}
	grants := s.tx.grants
	earlier := len(grants) - s.granted
	spare := slices.DeleteFunc(grants[:earlier], func(g grant) bool { return g.taken })
	s.tx.grants = append(spare, grants[earlier:]...)
}

// finishEarly calls the OnCommit functions of an early commit. They run after the attempt, and so never beside a step.
func (tx *Tx) finishEarly() {
	if s := tx.steps; s != nil && s.early.revision != 0 {
		for _, f := range s.finished.onCommit {
			f(s.early.revision)
		}
	}
}

// rebase removes the steps of an early commit from the attempt, and reports whether the last step may still commit.
func (s *steps) rebase() bool {
	tx := s.tx
	if !s.rebaseStreams() || !s.rebaseKeys() || !s.rebaseSpans() || !s.rebaseWrites() {
		return false
	}
	tx.appends = tx.appends[s.before.appends:]
	tx.required = tx.required[s.before.required:]
	tx.onCommit = tx.onCommit[s.before.onCommit:]
	tx.measure()
	tx.newest = model.Item{} // The keys of the early commit are newer, so they reveal a restore.
	return true
}

// rebaseStreams leaves the stream reads of the last step, and makes them expect the appends of the early commit.
func (s *steps) rebaseStreams() bool {
	tx := s.tx
	var reads []model.Compare
	for _, c := range tx.streamReads[s.before.streamReads:] {
		stream := string(c.Key)
		appended := countAppends(s.finished.appends, stream)
		switch {
		case appended == 0:
		case c.Target == kvop.TargetNextOffset:
			// The step has seen those appends at the offsets from c.Number on, so they must be there.
			c.Number += appended
			last := model.StreamReadOptions{Offset: c.Number - 1, Limit: 1, Level: model.AtLeastRevision(s.early.revision)}
			page, err := tx.db.ReadStream(openbatch.Unrelated(tx.ctx), stream, last)
			if err != nil || len(page.Messages) == 0 || page.Messages[0].Revision != s.early.revision {
				return false
			}
			reads = append(reads, model.StreamGeneration(stream).Equals(page.Info.Generation))
		case c.Target == kvop.TargetGeneration && c.Number == 0: // The early commit has created the stream.
			continue
		}
		reads = append(reads, c)
	}
	tx.streamReads = reads
	return true
}

// rebaseKeys makes the attempt depend on the keys as the early commit has left them.
func (s *steps) rebaseKeys() bool {
	tx := s.tx
	written := s.early.written
	for e := tx.nesting.lastRead.Load(); e != s.before.lastRead; e = e.previousRead {
		if written.Wrote(e.key) && !s.heldUntilEarlyCommit(e.unchanged()) {
			return false
		}
	}
	for _, e := range tx.buffer.all() {
		if e.read && written.Wrote(e.key) {
			s.seen[string(e.key)] = true
			e.read = false
		}
	}
	// Another writer may change the keys that were only written.
	for _, key := range slices.Sorted(maps.Keys(s.seen)) {
		switch key := []byte(key); {
		case written.deletes(key):
			tx.carried = append(tx.carried, model.ModRevision(key).Equals(0))
		case written.Wrote(key):
			tx.carried = append(tx.carried, model.ModRevision(key).Equals(s.early.revision))
		}
	}
	return true
}

// rebaseSpans is rebaseKeys for ranges.
func (s *steps) rebaseSpans() bool {
	tx := s.tx
	written := s.early.written
	var untouched []*span
	var touched []span
	for i, read := range tx.spans {
		switch {
		case read.empty(), !written.cleared.overlap(read.interval) && len(written.writesIn(read.interval)) == 0:
			untouched = append(untouched, read)
		case i >= s.before.spans && !s.heldUntilEarlyCommit(read.appendUnchanged(nil, tx.revision)...):
			return false
		default:
			touched = append(touched, *read)
		}
	}
	after := tx.readerAt(s.early.revision)
	for _, read := range touched {
		result, err := after.read(model.RangeOptions{From: read.from, To: read.to, CountOnly: true})
		if err != nil {
			return false
		}
		read.count = int(result.Count)
		tx.carried = read.appendUnchanged(tx.carried, s.early.revision)
	}
	tx.spans = untouched
	return true
}

// heldUntilEarlyCommit checks reads of the last step whose keys the early commit has written. That commit did not
// check them, and it hides another writer's change from the next one.
func (s *steps) heldUntilEarlyCommit(reads ...model.Compare) bool {
	before := s.tx.readerAt(s.early.revision - 1)
	for _, c := range reads {
		if held, err := before.held(c, false); !held || err != nil {
			return false
		}
	}
	return true
}

// awaitEarlyCommit waits for an early commit that has started, and reports whether there was a successful one.
func (tx *Tx) awaitEarlyCommit() (committed bool) {
	if s := tx.steps; s != nil {
		tx.unlocked(func() { committed = s.batch.AwaitCommit() })
	}
	return committed
}

// validateBeforeEarlyCommit is validate for a step beside an early commit, which has changed what the attempt has read.
// That commit has checked the reads of the finished steps, so the attempt moves to the revision just before it.
func (tx *Tx) validateBeforeEarlyCommit(compared bool) error {
	s := tx.steps
	before := s.early.revision - 1
	valid := before == tx.revision
	if !valid && compared {
		reads := s.reads()
		tx.unlocked(func() { valid = s.heldUntilEarlyCommit(reads...) })
	}
	if !valid {
		return errRetry
	}
	tx.moveTo(before)
	return nil
}

// reads returns comparisons that hold if what the current step has read is unchanged. It omits those that a stream
// has no history for, which only a commit can check.
func (s *steps) reads() (reads []model.Compare) {
	tx := s.tx
	for e := tx.nesting.lastRead.Load(); e != s.before.lastRead; e = e.previousRead {
		reads = append(reads, e.unchanged())
	}
	for _, read := range tx.spans[s.before.spans:] {
		reads = read.appendUnchanged(reads, tx.revision)
	}
	for _, c := range tx.streamReads[s.before.streamReads:] {
		if c.Target == kvop.TargetNextOffset {
			reads = append(reads, c)
		}
	}
	return reads
}

// rebaseWrites leaves only the writes of the last step.
func (s *steps) rebaseWrites() bool {
	for _, w := range s.finished.writes {
		switch e := s.tx.buffer.find(w.key); {
		case e.lastStep < s.number:
			e.write = write{}
		case e.kind == model.OpAdd:
			own := e.delta - w.write.delta
			if overflows := (own < e.delta) != (w.write.delta > 0); overflows {
				return false
			}
			e.delta = own
		}
	}
	s.tx.buffer.cleared = s.cleared
	clear(s.swings)
	return true
}
