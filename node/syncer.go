package node

import (
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/raft"
)

// writeBatch is what one turn of an owner hands to the syncer for one group.
type writeBatch struct {
	// seq is the core's output that is durable once this batch and all before it are.
	seq   uint64
	write ledger.Write
	// dirty: write is not empty. written: it is in the files, but not durable yet.
	dirty, written bool
	// messages may leave once the batch is durable.
	messages []raft.Message
	// job, when not nil, is rare work that must run between writes, on the goroutine that writes the
	// group's files: a trim, or the switch to an installed snapshot.
	job func() error
	// frees: the job frees space, and may run ahead of an earlier write that finds none.
	frees bool
}

// writeQueue carries batches to the syncer. The owner bounds it by accepting no entries while too
// much is unsynced.
type writeQueue struct{ mailbox[writeBatch] }

// maxQueuedWrites is more batches than ever queue up while the syncer makes progress.
const maxQueuedWrites = 1 << 10

// full reports whether batches pile up.
func (q *writeQueue) full() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return len(q.items) >= maxQueuedWrites
}

// putBack returns batches that could not be written, ahead of those that have come since.
func (q *writeQueue) putBack(batches []writeBatch) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.items = append(append([]writeBatch(nil), batches...), q.items...)
}

// syncWork is what one syncer turn does for one group.
type syncWork struct {
	replica *replica
	batches []writeBatch
	// begun: a flush of the ledger was begun, and waits for its files.
	begun bool
	// done is how many of the batches are durable. The rest found no space and wait for it.
	done int
	err  error
}

// syncer is the loop that writes and flushes. It never touches a core.
type syncer struct {
	node  *Node
	loop  *Loop
	work  worklist
	batch []syncWork
	// files are those that are flushed together. Each turn reuses the slice.
	files []fs.File
	// flushes is odd while files are being written or flushed, and rises whenever a group's are done.
	// Syncer to ticker.
	flushes watermark
	// turns counts the turns that have begun. shared: the latest one has work for several groups.
	// Syncer to owners.
	turns  atomic.Uint64
	shared atomic.Bool
}

func newSyncer(n *Node) *syncer {
	s := &syncer{node: n}
	s.loop = n.newLoop("syncer", deviceStep, s.turn)
	s.work = worklist{stage: syncerStage, loop: s.loop}
	return s
}

// turn makes everything that is queued durable, and only then reports it: to the owners by
// watermark, and to peers by the messages that were waiting.
func (s *syncer) turn() (more bool) {
	s.batch = s.batch[:0]
	replicas := s.work.take()
	for _, r := range replicas {
		batches := r.writes.take()
		if len(batches) > 0 && !r.failed() {
			s.batch = append(s.batch, syncWork{replica: r, batches: batches})
		}
	}
	s.turns.Add(1)
	s.shared.Store(len(s.batch) > 1)
	s.flushes.v.Add(1)
	s.flushEach(s.flushTogether(s.batch))
	s.flushes.v.Add(1)
	for _, r := range replicas {
		if !r.proposals.empty() { // see proposer.holdBack
			r.owner.work.add(r)
		}
	}
	clear(s.batch)
	return false
}

// reportDurable completes what waited for the flush, and keeps batches that found no space until
// the provisioner finds some.
func (s *syncer) reportDurable(w *syncWork) {
	r := w.replica
	if w.err != nil {
		r.fail(w.err)
		return
	}
	for _, u := range w.batches[:w.done] {
		r.progress.syncedSeq.raise(u.seq)
		if u.dirty {
			s.node.runs.noteWrite()
		}
	}
	r.owner.work.add(r)
	for _, u := range w.batches[:w.done] {
		s.node.send(r, u.messages)
	}
	blocked := w.done < len(w.batches)
	wasBlocked := r.space.writeBlocked.Swap(blocked)
	if blocked {
		r.writes.putBack(w.batches[w.done:])
		r.space.full.Store(true) // the ticker has the provisioner try again
		return
	}
	// The provisioner also tells the others when a lack of space is over.
	if wasBlocked || r.space.full.Load() || r.space.lacking.Load() || r.ledger.NeedsProvision() {
		s.node.provisioner.work.add(r)
	}
}

// flushTogether makes the batches of all groups durable, with one flush of the node's journal if
// there are several groups. It returns the groups that have to be flushed one by one: those with
// jobs between their writes, and those with an error.
func (s *syncer) flushTogether(work []syncWork) (rest []syncWork) {
	start := time.Now()
	if len(work) > 1 {
		s.node.files.Gather(true) // writes go to the journal, too, so that flushing it is enough
		defer s.node.files.Gather(false)
	}
	n := 0
	for i := range work {
		if s.prepare(&work[i]) {
			work[n], work[i] = work[i], work[n]
			n++
		}
	}
	began := s.node.opts.Clock.Monotonic()
	err := s.node.files.Sync(s.files)
	if len(s.files) > 0 {
		s.node.disk.noteFlush(s.node, s.node.opts.Clock.Monotonic().Sub(began))
	}
	clear(s.files)
	s.files = s.files[:0]
	full := errors.Is(err, fs.ErrNoSpace)
	if err != nil && !full {
		return work // flushed one by one, only the groups that the error concerns fail
	}
	for i := range work[:n] {
		w := &work[i]
		switch {
		case !w.begun:
			w.done = len(w.batches) // there was nothing to write
		case !full:
			w.err, w.done = w.replica.ledger.EndFlush(), len(w.batches)
		}
		s.finish(w, start)
	}
	return work[n:]
}

// prepare writes the batches of a group and adds its files to those that are to be flushed. It
// returns false if the group has to be flushed by itself.
func (s *syncer) prepare(w *syncWork) bool {
	dirty := false
	for i := range w.batches {
		u := &w.batches[i]
		dirty = dirty || u.dirty
		if u.job != nil {
			return false
		}
	}
	for i := range w.batches {
		if full, err := w.write(&w.batches[i]); full || err != nil {
			return false
		}
	}
	if !dirty {
		return true
	}
	files, err := w.replica.ledger.BeginFlush(s.files)
	if err == nil {
		s.files, w.begun = files, true
	}
	return err == nil
}

// finish ends the work on a group.
func (s *syncer) finish(w *syncWork, start time.Time) {
	if h := s.node.hooksOf(w.replica.opts.ID).Flushed; h != nil && w.done > 0 {
		h(w.replica.opts.ID, w.done, time.Since(start))
	}
	s.progressed()
	s.reportDurable(w)
}

// progressed tells the ticker, which watches the disk, and the watchdog that something was flushed.
// It adds 2, as flushes has to stay odd until the turn ends. Any goroutine.
func (s *syncer) progressed() {
	s.flushes.v.Add(2)
	s.loop.step()
}

// maxFlushes bounds the concurrent flushes, as each blocks a thread.
const maxFlushes = 16

// flushEach flushes each group by itself, several at a time: sixteen concurrent flushes take about
// half as long as sixteen in a row.
func (s *syncer) flushEach(work []syncWork) {
	var next atomic.Int64
	flush := func() {
		for i := next.Add(1); i <= int64(len(work)); i = next.Add(1) {
			w, start := &work[i-1], time.Now()
			w.err = w.flush()
			s.finish(w, start)
		}
	}
	var others sync.WaitGroup
	for range min(len(work), maxFlushes) - 1 {
		s.node.spawn(&others, flush)
	}
	flush()
	others.Wait()
}

// write writes a batch, if that has not been done yet. full: there is no space for it.
func (w *syncWork) write(u *writeBatch) (full bool, err error) {
	if !u.dirty || u.written {
		return false, nil
	}
	err = w.replica.ledger.Write(u.write)
	if errors.Is(err, ledger.ErrNoSpace) {
		return true, nil
	}
	u.written = err == nil
	return false, err
}

// flush writes and flushes a group's batches, and runs the jobs among them.
func (w *syncWork) flush() error {
	written := 0
	for ; written < len(w.batches); written++ {
		u := &w.batches[written]
		full, err := w.write(u)
		if err != nil {
			return err
		}
		if full {
			break
		}
		if u.job == nil {
			continue
		}
		if full, err := w.flushWritten(written); full || err != nil {
			return err
		}
		err = u.job()
		if errors.Is(err, ledger.ErrNoSpace) {
			return nil
		}
		if err != nil {
			return err
		}
		w.done = written + 1 // a job runs once, even if a later write fails
	}
	if full, err := w.flushWritten(written); full || err != nil {
		return err
	}
	return w.freeSpace(written)
}

// freeSpace runs the space-freeing jobs that are queued after a write that ran out of space, as
// that write may be waiting for them, and removes them from the batches. They may overtake the
// switch to a snapshot: until that is done, the owner asks for trims of the old log only.
func (w *syncWork) freeSpace(blocked int) error {
	for i := blocked; i < len(w.batches); {
		if !w.batches[i].frees {
			i++
			continue
		}
		if err := w.batches[i].job(); err != nil {
			return err
		}
		w.batches = slices.Delete(w.batches, i, i+1)
	}
	return nil
}

// flushWritten makes the batches up to written durable, if any of them wrote something. full: there
// was no space for that, as some file systems need space even to overwrite; the batches wait.
func (w *syncWork) flushWritten(written int) (full bool, err error) {
	dirty := false
	for _, u := range w.batches[w.done:written] {
		dirty = dirty || u.dirty
	}
	if dirty {
		_, err := w.replica.ledger.Flush()
		if errors.Is(err, ledger.ErrNoSpace) {
			return true, nil
		}
		if err != nil {
			return false, err
		}
	}
	w.done = written
	return false, nil
}
