package replica

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/cluster/apply"
	"github.com/ledgerkv/ledgerkv/internal/cluster/catalog"
	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/internal/node/loop"
	"github.com/ledgerkv/ledgerkv/internal/node/process"
	"github.com/ledgerkv/ledgerkv/internal/node/request"
	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/node/model"
	"github.com/ledgerkv/ledgerkv/raft"
	"github.com/ledgerkv/ledgerkv/statemachine"
)

// applyState applies one group's entries, completes their callers and begins snapshots. Applier.
type applyState struct {
	r         *Replica
	ledger    *ledger.Ledger
	progress  *progress
	snapshots *snapshotState
	waiting   *request.Waiters

	// machine is nil in a log-only group. Users read it through the replica's current pointer.
	machine statemachine.Machine
	reader  *ledger.Reader
	loan    ledger.Loan
	done    []request.Waiter
	// term is that of the last entry whose callers were completed.
	term raft.Term
	// unreadable is set while the log can't be read; the applier retries periodically. Applier to
	// ticker.
	unreadable atomic.Bool
	// abandon, if not nil, is why the machine must not be used any more. Any goroutine to applier.
	abandon atomic.Pointer[error]
	// displaced is a machine whose memory a snapshot needs. Snapshots loop to applier.
	displaced atomic.Pointer[currentMachine]
	// inTurn is set while the applier may be using the machine. Applier to snapshots loop.
	inTurn atomic.Bool
	// answering is set while writes have been removed from waiting or readWaiting but may not have their
	// outcome yet. Applier to Drain.
	answering atomic.Bool
	// blocked: the machine's gate was closed at the last turn. Applier to snapshots loop.
	blocked atomic.Bool
	// ended: the machine has refused a batch because the node is closing. Later entries must not be
	// applied without it.
	ended bool
	size  sizeWatch
}

// applier applies committed and synced entries to state machines and completes their proposals. It
// never touches a core. Each group with a state machine has a loop of its own, as a machine may
// block. Logs and the catalog share one, and so do all groups under Options.Manual.
type applier struct {
	node *Runtime
	// loop is the shared one.
	loop *loop.Loop
	work applyWork
}

// applyWork leads to the worklist of each replica's applier loop.
type applyWork struct{ shared *loop.Worklist[*Replica] }

func (w applyWork) of(r *Replica) *loop.Worklist[*Replica] {
	return cmp.Or(r.ownApplier.work, w.shared)
}

func (w applyWork) add(r *Replica) { w.of(r).Add(r) }

func newApplier(n *Runtime) *applier {
	shared := newApplyLoop(n.AddLoop)
	return &applier{node: n, loop: shared.Loop, work: applyWork{shared}}
}

// newApplyLoop makes an applier loop with newLoop, and returns its worklist.
func newApplyLoop(newLoop func(string, time.Duration, func() bool) *loop.Loop) (work *loop.Worklist[*Replica]) {
	work = newWorklistFor(applierStage, newLoop("applier", process.DeviceStep, func() (more bool) {
		for _, r := range work.Take() {
			if r.apply.turn() {
				work.Add(r)
				more = true
			}
			work.Loop.Step()
		}
		return more
	}))
	return work
}

// ownApplier is the applier loop of a single replica. It is zero if the replica uses the shared one.
type ownApplier struct {
	work *loop.Worklist[*Replica]
	quit chan struct{}
}

func (n *Runtime) newOwnApplier(opts *config.GroupOptions) ownApplier {
	if opts.Factory == nil || opts.ID == catalog.GroupID || n.Opts.Manual {
		return ownApplier{}
	}
	return ownApplier{work: newApplyLoop(n.NewLoop), quit: make(chan struct{})}
}

func (a ownApplier) start(n *Runtime) {
	if a.work != nil {
		n.Run(a.work.Loop, a.quit)
	}
}

func (a ownApplier) stop() {
	if a.work != nil {
		close(a.quit)
	}
}

// retry wakes the applier for the groups whose log could not be read, or whose only voter could not
// replace its checkpoint. Ticker.
func (a *applier) retry() {
	for _, r := range a.node.Replicas() {
		lacksCopy := r.snapshots.failed.Load() && r.needsOwnCopy()
		if r.apply.unreadable.Load() || r.apply.abandon.Load() != nil || lacksCopy {
			a.work.add(r)
		}
	}
}

// applyBytes bounds what one step applies at a time, in bytes of records.
const applyBytes = 1 << 20

// gate is implemented by a machine that other goroutines sometimes hold, such as those of package
// kv/fsm. The applier does not wait for them, so that it can still switch or close the machine.
type gate interface {
	// TryEnter tries to lock the machine until Leave is called, and reports whether it succeeded.
	// If TryEnter returns false, the machine later calls wake to make the node try again. An error
	// from TryEnter stops the replica.
	TryEnter(wake func()) (bool, error)
	Leave()
}

// turn switches to an installed machine, and applies a batch unless the machine is in use.
func (s *applyState) turn() (more bool) {
	if s.r.closing.requested.Load() {
		return false
	}
	s.inTurn.Store(true)
	defer s.inTurn.Store(false)
	s.switchMachine()
	s.abandonMachine()
	if s.isDisplaced() {
		return false
	}
	if g, ok := s.machine.(gate); ok {
		entered, err := g.TryEnter(func() { s.r.Node.applier.work.add(s.r) })
		s.blocked.Store(!entered)
		if err != nil {
			s.r.fail(err)
		}
		if !entered {
			return false
		}
		defer g.Leave()
	}
	more = s.advance()
	return s.watchSize() || more
}

// advance applies one batch, up to the Raft loop's limit.
func (s *applyState) advance() (more bool) {
	if s.r.Failed() || s.ended || s.snapshots.lostState.Load() != nil {
		return false
	}
	if s.abandon.Load() != nil {
		return false // it waits for an installation to end
	}
	limit, applied := raft.Index(s.progress.applyLimit.Load()), raft.Index(s.progress.applied.Load())
	if limit <= applied {
		if s.r.wantsSnapshot() || s.r.dueEarly() {
			s.maybeSnapshot()
		}
		return false
	}
	var err error
	if s.machine == nil {
		err = s.completeLog(limit)
	} else {
		limit, err = s.applyBatch(limit)
	}
	var compacted *ledger.CompactedError
	if errors.As(err, &compacted) && s.snapshots.installing.Load() {
		return false // the log has just been replaced, and the new machine is about to follow
	}
	if errors.Is(err, statemachine.ErrClosed) && s.r.Node.Stopping() {
		s.ended = true // the rest is applied after the next start
		return false
	}
	// Reading fails with ErrNoSpace when the process can't open more files.
	unread := errors.Is(err, ledger.ErrNoSpace) || s.r.awaitsRepair(err)
	if s.unreadable.Swap(unread) != unread && unread {
		s.r.Log.Warn("committed entries can't be read for now; they will be applied once they are readable", "err", err)
	}
	if unread {
		return false
	}
	if s.r.repairEngine(err) {
		return false
	}
	if err != nil {
		s.r.fail(err)
		return false
	}
	s.announceApplied()
	s.maybeSnapshot()
	s.r.maintainIfUrgent()
	if s.progress.throttled.Load() {
		s.r.raftLoop.work.Add(s.r)
	}
	return raft.Index(s.progress.applyLimit.Load()) > limit
}

// announceApplied tells the readers and a new leader how far the log is applied.
func (s *applyState) announceApplied() {
	s.r.hasCaughtUp() // It remembers a membership that ends before the first read.
	s.completeWaits()
	if role, changed := s.r.roles.applied(raft.Index(s.progress.applied.Load())); changed {
		s.r.notifyRoleChange(role)
	}
}

// applyBuffers hold a batch while it is applied. All groups share them, so that an idle group keeps none.
type applyBuffers struct {
	records []ledger.Record
	entries []statemachine.Entry
	results []statemachine.Result
}

var spareApplyBuffers = sync.Pool{New: func() any { return new(applyBuffers) }}

func (b *applyBuffers) release() {
	clear(b.records)
	clear(b.entries)
	clear(b.results)
	b.records, b.entries, b.results = b.records[:0], b.entries[:0], b.results[:0]
	spareApplyBuffers.Put(b)
}

// applyBatch applies one batch and completes the proposals that wait for its entries.
func (s *applyState) applyBatch(limit raft.Index) (raft.Index, error) {
	var err error
	defer s.loan.Return()
	b := spareApplyBuffers.Get().(*applyBuffers)
	defer b.release()
	b.records, err = s.reader.BorrowBatch(&s.loan, limit, applyBytes, b.records)
	if err != nil && !errors.Is(err, io.EOF) {
		return 0, err
	}
	if len(b.records) == 0 {
		return 0, fmt.Errorf("node: no entry at %d in the ledger, though %d is committed and synced",
			s.progress.applied.Load()+1, limit)
	}
	// Entries below the first waiter are Unheard: no caller here waits for their results.
	firstWaiter, format := s.waiting.First(), s.ledger.FormatAt(b.records[0].ID.Index-1)
	b.entries, _ = apply.Entries(b.entries, b.records, format, firstWaiter)
	if cap(b.results) < len(b.entries) {
		b.results = make([]statemachine.Result, len(b.entries), 2*len(b.entries))
	}
	b.results = b.results[:len(b.entries)]
	end := &b.records[len(b.records)-1]
	before := s.r.Auth()
	if err := s.machine.Apply(b.entries, statemachine.Index(end.ID.Index), b.results); err != nil {
		return 0, fmt.Errorf("node: applying entries %d to %d: %w", b.records[0].ID.Index, end.ID.Index, err)
	}
	s.r.noteAuth(before)
	s.progress.noteFloor(s.machine, end.ID.Index)
	s.r.proposals.BeginWaking()
	defer s.r.proposals.EndWaking()
	s.progress.applied.Raise(uint64(end.ID.Index))
	s.progress.appliedEnd.Raise(uint64(end.Position) + uint64(len(end.Raw)))
	s.completeBatch(b, end.ID.Index)
	return end.ID.Index, nil
}

// completeWaits completes the reads and the forwarded writes that wait for an applied entry.
func (s *applyState) completeWaits() {
	s.answering.Store(true)
	defer s.answering.Store(false)
	s.r.readWaiting.CompleteUpTo(raft.Index(s.progress.applied.Load()))
}

// completeBatch completes the proposals among the records just applied. An entry of another term at
// a proposal's index means that the proposal was permanently replaced.
func (s *applyState) completeBatch(b *applyBuffers, last raft.Index) {
	s.answering.Store(true)
	defer s.answering.Store(false)
	s.done = s.waiting.TakeUpTo(last, s.done[:0])
	i, result := 0, 0
	for _, w := range s.done {
		for i < len(b.records) && b.records[i].ID.Index < w.At.Index {
			if b.records[i].Kind == raft.KindData {
				result++
			}
			i++
		}
		switch {
		case i == len(b.records) || b.records[i].ID.Index != w.At.Index:
			w.Pending.Complete(model.Proposed{}, config.Uncertain(errReplaced))
		case b.records[i].ID.Term != w.At.Term:
			w.Pending.Complete(model.Proposed{}, s.r.notLeaderError())
		default:
			out := w.Proposed()
			if b.records[i].Kind == raft.KindData {
				out.Result = w.Pending.OwnResult(b.results[result])
			}
			w.Pending.Complete(out, nil)
		}
	}
	clear(s.done)
	s.completeReplaced(b.records[len(b.records)-1].ID.Term)
}

// notLeaderError returns an error that redirects the caller to the current leader. If this node is
// the leader again, the error names no leader, and the caller may retry here.
func (r *Replica) notLeaderError() error {
	leader := r.roles.load().Leader
	if leader == r.Node.ID() {
		leader = raft.None
	}
	return &raft.NotLeaderError{Leader: leader}
}

// completeReplaced completes the proposals that can't be committed any more, now that an entry of a
// term is applied. Those up to that entry were completed before.
func (s *applyState) completeReplaced(term raft.Term) {
	if term == s.term {
		return
	}
	s.term = term
	s.done = s.waiting.TakeReplaced(term, s.done[:0])
	for _, w := range s.done {
		w.Pending.Complete(model.Proposed{}, s.r.replacedError(&w))
	}
	clear(s.done)
}

// completeLog is applyBatch for a group without a state machine: committed entries count as
// applied.
func (s *applyState) completeLog(limit raft.Index) error {
	s.answering.Store(true)
	defer s.answering.Store(false)
	s.r.proposals.BeginWaking()
	defer s.r.proposals.EndWaking()
	s.progress.applied.Raise(uint64(limit))
	s.done = s.waiting.TakeUpTo(limit, s.done[:0])
	for _, w := range s.done {
		term, err := s.ledger.TermAt(w.At.Index)
		var compacted *ledger.CompactedError
		switch {
		case errors.As(err, &compacted):
			w.Pending.Complete(model.Proposed{}, config.Uncertain(errReplaced))
		case err != nil:
			return err
		case term != w.At.Term:
			w.Pending.Complete(model.Proposed{}, s.r.replacedError(&w))
		case w.Pending.Ack == model.AckAll:
			s.awaitVoters(w.Pending, w.Proposed())
		default:
			w.Pending.Complete(w.Proposed(), nil)
		}
	}
	clear(s.done)
	if term, err := s.ledger.TermAt(limit); err == nil { // otherwise a snapshot is replacing the log
		s.completeReplaced(term)
	}
	return nil
}
