package runs

import (
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/internal/cluster/catalog"
	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/node/model"
	"github.com/ledgerkv/ledgerkv/node/transport"
	"github.com/ledgerkv/ledgerkv/raft"
)

// markInterval is the shortest time between two steps of a run. A rollback by less than that is
// detected only by a leader that has not changed since.
const markInterval = time.Second

// promptGap is the longest gap between two marks at which the second may have waited for its step.
//
// A write is on the peers' disks as a mark within two markIntervals: one until the step, and one until they save it.
// A mark that follows the previous one by more than promptGap has not waited for its step, so its save may take both.
const promptGap = markInterval + markInterval/4

// Options is all that a Log knows of its node.
type Options struct {
	FS           fs.FS
	Dir          string
	Directory    model.UUID
	Boot         uint64
	TickInterval time.Duration
	Logger       *slog.Logger
	Node         Node
}

// Node is what a Log asks of its node. No method may block.
type Node interface {
	// OpenGroups returns the groups that have a replica.
	OpenGroups() []raft.GroupID
	// RolledBack makes the replicas look at Log.Count.
	RolledBack()
	// WantTick asks for an early call of Log.Tick.
	WantTick()
}

// Log is the record of a directory's runs, and of the marks of its peers. Load must be its first call.
type Log struct {
	opts Options
	// held are the groups that the directory held when it was opened, and still holds. mu guards it.
	held []raft.GroupID
	// rollbacks counts those that this process has detected. Any goroutine may read it.
	rollbacks atomic.Uint64
	// metPeer: a peer was admitted. wrote: a log was written since the last step. unsaved: the file is
	// out of date. urgent: it is saved without waiting for markInterval.
	metPeer, wrote, unsaved, urgent atomic.Bool
	// due asks the provisioner to save the file.
	due atomic.Bool
	// savedAt is the tick of the last save, and steppedAt that of the last one with a step. Ticker.
	savedAt, steppedAt uint64
	// mayWait: the file lacks peers' marks that may wait for this node's next step; see expectsNext.
	mayWait atomic.Bool
	// failing: the last attempt to save failed. Provisioner.
	failing bool
	copies  runsCopies

	mu   sync.Mutex // never held during I/O
	file runsFile
	// begun: this process has a run in file.own.
	begun bool
	// durable is the mark that is announced; zero until this run is on disk.
	durable runMark
	// revealedBy is the peer whose handshake last revealed a rollback.
	revealedBy raft.NodeID
}

// Load reads the runs file. If it is missing or damaged, peers that remember a mark treat the
// directory as an older copy, which is safe.
func (l *Log) Load(opts Options, held []raft.GroupID) error {
	l.opts = opts
	l.held = held
	file, err := l.copies.load(&l.opts)
	if err != nil {
		return err
	}
	l.file = file
	l.file.own = slices.DeleteFunc(l.file.own, func(m runMark) bool { return m.directory != l.opts.Directory })
	return nil
}

// CheckHello compares this directory with what a peer remembers of it. Any goroutine.
func (l *Log) CheckHello(h transport.Hello) {
	if !l.metPeer.Swap(true) {
		l.saveSoon()
	}
	remembered := decodeRunMark(h.PeerMark)
	l.mu.Lock()
	defer l.mu.Unlock()
	if at := l.file.latest(); remembered.directory == l.opts.Directory && !l.file.hasReached(remembered) {
		l.revealedBy = h.Node
		l.rolledBack(remembered.run, fmt.Sprintf("%s remembers step %d of its run %d, which is not in its history "+
			"up to step %d of run %d", h.Node, remembered.step, remembered.run, at.step, at.run))
	}
}

// RemembersPeers reports whether any peer has ever announced a mark. Any goroutine.
func (l *Log) RemembersPeers() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.file.peers) > 0
}

// Remembers reports whether the peer with a directory has ever announced a mark. Any goroutine.
func (l *Log) Remembers(directory model.UUID) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.file.peerMark(directory).run != 0
}

// IsForgotten reports whether a peer's mark shows that this directory was reset. Any goroutine.
func (l *Log) IsForgotten(mark transport.Mark) bool {
	remembered := decodeRunMark(mark)
	l.mu.Lock()
	defer l.mu.Unlock()
	return remembered.directory == l.opts.Directory && !l.file.hasReached(remembered)
}

// ReportRollback handles evidence of a rollback other than a mark. It is ignored if a rollback was
// detected since the caller saw the given count. Any goroutine.
func (l *Log) ReportRollback(rollbacks uint64, evidence string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if rollbacks == l.rollbacks.Load() {
		l.rolledBack(0, evidence)
	}
}

// rolledBack makes every group forget its votes, because they share the disk. lostRun is the
// highest run that is known to be lost, or 0. mu is held.
func (l *Log) rolledBack(lostRun uint64, evidence string) {
	run := max(l.file.latest().run, lostRun) + runsSkipped
	l.file.own = []runMark{{directory: l.opts.Directory, run: run, process: l.opts.Boot}}
	l.begun = true
	// Peers keep their evidence until the rollback is on disk.
	l.durable = runMark{}
	l.file.pending = append(slices.Clone(l.held), catalog.GroupID) // The copy may be older than the catalog.
	l.file.pending = append(l.file.pending, l.opts.Node.OpenGroups()...)
	slices.Sort(l.file.pending)
	l.file.pending = slices.Compact(l.file.pending)
	l.rollbacks.Add(1)
	l.opts.Logger.Error("this node's directory is older than what it has told its peers; it neither votes nor "+
		"acknowledges until all other voters have answered, and then catches up; "+config.RollbackManual,
		"evidence", evidence)
	l.saveSoon()
	l.opts.Node.RolledBack()
}

// LastRevealedBy returns the peer whose handshake last revealed a rollback, or None. Any goroutine.
func (l *Log) LastRevealedBy() raft.NodeID {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.revealedBy
}

// IsPending reports whether a group has yet to record a rollback.
func (l *Log) IsPending(id raft.GroupID) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Contains(l.file.pending, id)
}

// Recorded notes that a group's own files record the given number of rollbacks. Syncer.
func (l *Log) Recorded(id raft.GroupID, rollbacks uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if i := slices.Index(l.file.pending, id); i >= 0 && rollbacks == l.rollbacks.Load() {
		l.file.pending = slices.Delete(l.file.pending, i, i+1)
		l.saveSoon() // Until then, a restart makes the group ask all voters again.
	}
}

// Forget drops a retired replica. The registration of the group's next one shows what that may have lost.
func (l *Log) Forget(id raft.GroupID) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.held = slices.DeleteFunc(l.held, func(held raft.GroupID) bool { return held == id })
	if i := slices.Index(l.file.pending, id); i >= 0 {
		l.file.pending = slices.Delete(l.file.pending, i, i+1)
		l.unsaved.Store(true)
	}
}

// MarkOf returns what this node remembers of a peer, for the hello. Any goroutine.
func (l *Log) MarkOf(directory model.UUID) transport.Mark {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.file.peerMark(directory).encode()
}

// Receive records the mark that a peer's heartbeat has carried. Receiver.
func (l *Log) Receive(from model.UUID, mark []byte, sinceLast func() time.Duration) {
	if len(mark) != len(transport.Mark{}) {
		return
	}
	m := decodeRunMark(transport.Mark(mark))
	if from != m.directory {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	old := l.file.peerMark(m.directory)
	if !old.before(m) {
		return
	}
	others := slices.DeleteFunc(l.file.peers, func(x runMark) bool { return x == old })
	l.file.peers = appendRecent(others, m, maxPeerMarks)
	switch expected := expectsNext(sinceLast()); {
	case m.run != old.run:
		l.saveSoon()
	case expected:
		l.mayWait.Store(true)
	default:
		l.unsaved.Store(true)
	}
}

// expectsNext reports whether a peer writes at a slow, steady pace, as it does to renew a lease. This node's next step
// then probably comes in time to save the mark, too. gap is the time between its last two marks.
func expectsNext(gap time.Duration) bool {
	return gap > promptGap && gap < 2*markInterval
}

// NoteWrite is called after a log was written and flushed. Syncer.
func (l *Log) NoteWrite() { l.wrote.Store(true) }

func (l *Log) saveSoon() {
	l.unsaved.Store(true)
	l.urgent.Store(true)
	l.opts.Node.WantTick()
}

// Tick reports whether SaveIfDue has work. Ticker.
func (l *Log) Tick(now uint64) (due bool) {
	if !l.metPeer.Load() {
		return false
	}
	interval := uint64(markInterval / l.opts.TickInterval)
	wrote := l.wrote.Load()
	switch {
	case l.urgent.Swap(false):
	case wrote && now >= l.steppedAt+interval:
	case l.unsaved.Load() && now >= l.savedAt+interval:
	case l.mayWait.Load() && now >= l.savedAt+2*interval:
	default:
		return false
	}
	l.savedAt = now
	if wrote {
		l.steppedAt = now
	}
	l.due.Store(true)
	return true
}

// SaveIfDue advances the mark and writes the file. It reports whether there is a new mark to announce. Provisioner,
// Close.
func (l *Log) SaveIfDue() (advanced bool) {
	if !l.due.Swap(false) {
		return false
	}
	l.unsaved.Store(false)
	l.mayWait.Store(false)
	l.mu.Lock()
	if !l.begun {
		next := runMark{directory: l.opts.Directory, run: l.file.latest().run + 1, process: l.opts.Boot}
		l.file.own = appendRecent(l.file.own, next, maxRuns)
		l.begun = true
	}
	if l.wrote.Swap(false) {
		l.file.own[len(l.file.own)-1].step++
	}
	l.file.generation = l.copies.nextGeneration()
	raw, mark := l.file.encode(), l.file.latest()
	l.mu.Unlock()

	err := l.copies.save(raw)
	if err != nil && !l.failing && !errors.Is(err, fs.ErrNoSpace) { // a full disk is reported elsewhere
		l.opts.Logger.Warn("the runs file can't be written; until it can, peers may not detect a rollback", "err", err)
	}
	l.failing = err != nil
	if l.failing {
		l.unsaved.Store(true)
		return false
	}
	l.mu.Lock()
	advanced = mark != l.durable && mark == l.file.latest() // unless a rollback was detected meanwhile
	if advanced {
		l.durable = mark
	}
	l.mu.Unlock()
	return advanced
}

// Close saves the latest marks of the peers. Every loop has ended.
func (l *Log) Close() {
	l.due.Store(l.unsaved.Load() || l.mayWait.Load())
	l.SaveIfDue()
}

// Count returns how many rollbacks this process has detected. Any goroutine.
func (l *Log) Count() uint64 { return l.rollbacks.Load() }

// OwnMark returns the mark to announce, once this run is on disk. Any goroutine.
func (l *Log) OwnMark() (_ transport.Mark, ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.durable.encode(), l.durable.run != 0
}

// ForgetPeer drops the mark of a directory. Any goroutine.
func (l *Log) ForgetPeer(directory model.UUID) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.file.peers = slices.DeleteFunc(l.file.peers, func(m runMark) bool { return m.directory == directory })
	l.unsaved.Store(true)
}
