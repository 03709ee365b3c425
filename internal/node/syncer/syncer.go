package syncer

import (
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/internal/base/fs/journal"
	"github.com/ledgerkv/ledgerkv/internal/node/loop"
	"github.com/ledgerkv/ledgerkv/internal/node/process"
	"github.com/ledgerkv/ledgerkv/ledger"
)

// syncWork is what one syncer turn does for one group.
type syncWork struct {
	log     *Log
	batches []Batch
	// begun: a flush of the ledger was begun, and waits for its files.
	begun bool
	// done is how many of the batches are durable. The rest found no space and wait for it.
	done int
	err  error
}

// Syncer is the loop that writes and flushes. It never touches a core.
type Syncer struct {
	node *process.Process
	// journal makes the writes of several logs durable with one flush.
	journal *journal.FS
	Disk    DiskWatch
	Loop    *loop.Loop
	work    *loop.Worklist[*Log]
	batch   []syncWork
	// files are those that are flushed together. Each turn reuses the slice.
	files []fs.File
	// flushes is odd while files are being written or flushed, and rises whenever a group's are done.
	// Syncer to ticker.
	flushes atomic.Uint64
	// Turns counts the turns that have begun. Shared: the latest one has work for several groups.
	// Syncer to Raft loops.
	Turns  atomic.Uint64
	Shared atomic.Bool
}

// New adds the syncer's loop to a process.
func New(n *process.Process, files *journal.FS) *Syncer {
	s := &Syncer{node: n, journal: files}
	s.Disk = DiskWatch{node: n, flushes: &s.flushes}
	s.Loop = n.AddLoop("syncer", process.DeviceStep, s.Turn)
	s.work = loop.NewWorklist(s.Loop, func(l *Log) *atomic.Bool { return &l.listed })
	return s
}

// Turn makes everything that is queued durable, and only then reports it: to the Raft loops by
// watermark, and to peers by the messages that were waiting.
func (s *Syncer) Turn() (more bool) {
	s.batch = s.batch[:0]
	logs := s.work.Take()
	for _, l := range logs {
		batches := l.queue.Take()
		if len(batches) > 0 && !l.client.Failed() {
			s.batch = append(s.batch, syncWork{log: l, batches: batches})
		}
	}
	s.Turns.Add(1)
	s.Shared.Store(len(s.batch) > 1)
	s.flushes.Add(1)
	s.flushEach(s.flushTogether(s.batch))
	s.flushes.Add(1)
	for _, l := range logs {
		l.client.TurnEnded()
	}
	clear(s.batch)
	return false
}

// reportDurable completes what waited for the flush, and keeps the batches that found no space.
func (s *Syncer) reportDurable(w *syncWork) {
	l := w.log
	if w.err != nil {
		l.client.Fail(w.err)
		return
	}
	for _, u := range w.batches[:w.done] {
		l.seq.Raise(u.Seq)
		if u.Dirty {
			s.node.Runs.NoteWrite()
		}
	}
	l.client.Flushed()
	// Only these batches are durable. A vote or an acknowledgement of another one could be lost in a crash.
	for _, u := range w.batches[:w.done] {
		l.client.Send(u.Messages)
	}
	blocked := w.done < len(w.batches)
	if blocked {
		l.queue.PutBack(w.batches[w.done:])
	}
	l.client.Blocked(blocked)
}

// flushTogether makes the batches of all groups durable, with one flush of the node's journal if
// there are several groups. It returns the groups that have to be flushed one by one: those with
// jobs between their writes, and those with an error.
func (s *Syncer) flushTogether(work []syncWork) (rest []syncWork) {
	start := time.Now()
	if len(work) > 1 {
		s.journal.Gather(true) // writes go to the journal, too, so that flushing it is enough
		defer s.journal.Gather(false)
	}
	n := 0
	for i := range work {
		if s.prepare(&work[i]) {
			work[n], work[i] = work[i], work[n]
			n++
		}
	}
	began := s.node.Opts.Clock.Monotonic()
	err := s.journal.Sync(s.files)
	if len(s.files) > 0 {
		s.Disk.noteFlush(s.node.Opts.Clock.Monotonic().Sub(began))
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
			w.err, w.done = w.log.ledger.EndFlush(), len(w.batches)
		}
		s.finish(w, start)
	}
	return work[n:]
}

// prepare writes the batches of a group and adds its files to those that are to be flushed. It
// returns false if the group has to be flushed by itself.
func (s *Syncer) prepare(w *syncWork) bool {
	dirty := false
	for i := range w.batches {
		u := &w.batches[i]
		dirty = dirty || u.Dirty
		if u.Job != nil {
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
	files, err := w.log.ledger.BeginFlush(s.files)
	if err == nil {
		s.files, w.begun = files, true
	}
	return err == nil
}

// finish ends the work on a group.
func (s *Syncer) finish(w *syncWork, start time.Time) {
	if h := s.node.HooksOf(w.log.group).Flushed; h != nil && w.done > 0 {
		h(w.log.group, w.done, time.Since(start))
	}
	s.Progressed()
	s.reportDurable(w)
}

// Progressed tells the ticker, which watches the disk, and the watchdog that something was flushed.
// It adds 2, as flushes has to stay odd until the turn ends. Any goroutine.
func (s *Syncer) Progressed() {
	s.flushes.Add(2)
	s.Loop.Step()
}

// maxFlushes bounds the concurrent flushes, as each blocks a thread.
const maxFlushes = 16

// flushEach flushes each group by itself, several at a time: sixteen concurrent flushes take about
// half as long as sixteen in a row.
func (s *Syncer) flushEach(work []syncWork) {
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
		s.node.Spawn(&others, flush)
	}
	flush()
	others.Wait()
}

// write writes a batch, if that has not been done yet. full: there is no space for it.
func (w *syncWork) write(u *Batch) (full bool, err error) {
	if !u.Dirty || u.written {
		return false, nil
	}
	err = w.log.ledger.Write(u.Write)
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
		if u.Job == nil {
			continue
		}
		if full, err := w.flushWritten(written); full || err != nil {
			return err
		}
		err = u.Job()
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
// switch to a snapshot: until that is done, the Raft loop asks for trims of the old log only.
func (w *syncWork) freeSpace(blocked int) error {
	for i := blocked; i < len(w.batches); {
		if !w.batches[i].Frees {
			i++
			continue
		}
		if err := w.batches[i].Job(); err != nil {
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
		dirty = dirty || u.Dirty
	}
	if dirty {
		_, err := w.log.ledger.Flush()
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
