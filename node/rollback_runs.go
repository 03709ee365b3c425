package node

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/internal/cluster/catalog"
	"github.com/ledgerkv/ledgerkv/node/transport"
	"github.com/ledgerkv/ledgerkv/raft"
)

// markInterval is the shortest time between two steps of a run. A rollback by less than that is
// detected only by a leader that has not changed since.
const markInterval = time.Second

// A write is on the peers' disks as a mark within two markIntervals: one until the step, and one until they save it.
// A mark that follows the previous one by more than promptGap has not waited for its step, so its save may take both.
const promptGap = markInterval + markInterval/4

// runLog detects that the node's directory was reset to an older copy. The node counts its starts and
// its progress in the runs file, and announces each mark to its peers. They record it, and show it in
// every handshake, so the node learns of a rollback before it exchanges a vote with a peer that knows.
// A node that never meets a peer has no runs file.
type runLog struct {
	node *Node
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
	// witness is the peer whose handshake last revealed a rollback.
	witness raft.NodeID
}

// load reads the runs file. If it is missing or damaged, peers that remember a mark treat the
// directory as an older copy, which is safe.
func (l *runLog) load(n *Node) error {
	l.node = n
	for _, g := range n.identity.heldGroups() {
		l.held = append(l.held, g.ID)
	}
	file, err := l.copies.load(&n.opts)
	if err != nil {
		return err
	}
	l.file = file
	l.file.own = slices.DeleteFunc(l.file.own, func(m runMark) bool { return m.directory != n.directory })
	return nil
}

// checkHello compares this directory with what a peer remembers of it. Any goroutine.
func (l *runLog) checkHello(h transport.Hello) {
	if !l.metPeer.Swap(true) {
		l.saveSoon()
	}
	remembered := decodeRunMark(h.PeerMark)
	l.mu.Lock()
	defer l.mu.Unlock()
	if at := l.file.latest(); remembered.directory == l.node.directory && !l.file.hasReached(remembered) {
		l.witness = h.Node
		l.rolledBack(remembered.run, fmt.Sprintf("%s remembers step %d of its run %d, which is not in its history "+
			"up to step %d of run %d", h.Node, remembered.step, remembered.run, at.step, at.run))
	}
}

// remembersPeers reports whether any peer has ever announced a mark. Any goroutine.
func (l *runLog) remembersPeers() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.file.peers) > 0
}

// remembers reports whether the peer with a directory has ever announced a mark. Any goroutine.
func (l *runLog) remembers(directory UUID) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.file.peerMark(directory).run != 0
}

// isForgotten reports whether a peer's mark shows that this directory was reset. Any goroutine.
func (l *runLog) isForgotten(mark transport.Mark) bool {
	remembered := decodeRunMark(mark)
	l.mu.Lock()
	defer l.mu.Unlock()
	return remembered.directory == l.node.directory && !l.file.hasReached(remembered)
}

// reportRollback handles evidence of a rollback other than a mark. It is ignored if a rollback was
// detected since the caller saw the given count. Any goroutine.
func (l *runLog) reportRollback(rollbacks uint64, evidence string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if rollbacks == l.rollbacks.Load() {
		l.rolledBack(0, evidence)
	}
}

// rolledBack makes every group forget its votes, because they share the disk. lostRun is the
// highest run that is known to be lost, or 0. mu is held.
func (l *runLog) rolledBack(lostRun uint64, evidence string) {
	n := l.node
	run := max(l.file.latest().run, lostRun) + runsSkipped
	l.file.own, l.begun = []runMark{{directory: n.directory, run: run, process: n.boot}}, true
	l.durable = runMark{}                                          // peers keep their evidence until the rollback is on disk
	l.file.pending = append(slices.Clone(l.held), catalog.GroupID) // The copy may be older than the catalog.
	for _, r := range n.replicas() {
		l.file.pending = append(l.file.pending, r.opts.ID)
	}
	slices.Sort(l.file.pending)
	l.file.pending = slices.Compact(l.file.pending)
	l.rollbacks.Add(1)
	n.opts.Logger.Error("this node's directory is older than what it has told its peers; it neither votes nor "+
		"acknowledges until all other voters have answered, and then catches up; "+rollbackManual, "evidence", evidence)
	l.saveSoon()
	for _, r := range n.replicas() {
		r.owner.work.add(r)
	}
}

func (l *runLog) lastWitness() raft.NodeID {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.witness
}

// isPending reports whether a group has yet to record a rollback.
func (l *runLog) isPending(id raft.GroupID) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Contains(l.file.pending, id)
}

// recorded notes that a group's own files record the given number of rollbacks. Syncer.
func (l *runLog) recorded(id raft.GroupID, rollbacks uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if i := slices.Index(l.file.pending, id); i >= 0 && rollbacks == l.rollbacks.Load() {
		l.file.pending = slices.Delete(l.file.pending, i, i+1)
		l.saveSoon() // Until then, a restart makes the group ask all voters again.
	}
}

// forget drops a retired replica. The claim of the group's next one shows what that may have lost.
func (l *runLog) forget(id raft.GroupID) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.held = slices.DeleteFunc(l.held, func(held raft.GroupID) bool { return held == id })
	if i := slices.Index(l.file.pending, id); i >= 0 {
		l.file.pending = slices.Delete(l.file.pending, i, i+1)
		l.unsaved.Store(true)
	}
}

// markOf returns what this node remembers of a peer, for the hello. Any goroutine.
func (l *runLog) markOf(peer raft.NodeID) transport.Mark {
	directory, _ := l.node.knownNodes.directory(peer)
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.file.peerMark(directory).encode()
}

// receive records the mark that a peer's heartbeat has carried. Receiver.
func (l *runLog) receive(from raft.NodeID, mark []byte) {
	if len(mark) != len(transport.Mark{}) {
		return
	}
	m := decodeRunMark(transport.Mark(mark))
	if directory, _ := l.node.knownNodes.directory(from); directory != m.directory {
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
	switch expected := l.expectsNext(from); {
	case m.run != old.run:
		l.saveSoon()
	case expected:
		l.mayWait.Store(true)
	default:
		l.unsaved.Store(true)
	}
}

// expectsNext notes the arrival of a peer's mark. It reports whether the peer writes at a slow, steady pace, as it
// does to renew a lease. This node's next step then probably comes in time to save the mark, too.
func (l *runLog) expectsNext(from raft.NodeID) bool {
	p := l.node.peers.find(from)
	if p == nil {
		return false
	}
	now := l.node.ticks.Load()
	gap := time.Duration(now-p.control.markedAt.Swap(now)) * l.node.opts.TickInterval
	return gap > promptGap && gap < 2*markInterval
}

// announce schedules sending the current mark to a peer. Any goroutine.
func (p *peer) announce() {
	p.control.markDue.Store(true)
	p.control.loop.notify()
}

// sendMark sends the node's mark if that is due. After an error, the next connection makes it due again.
func (l *link) sendMark() {
	if !l.markDue.Swap(false) {
		return
	}
	runs := &l.node.runs
	runs.mu.Lock()
	m := runs.durable
	runs.mu.Unlock()
	if m.run != 0 {
		mark := m.encode()
		l.sendBeat(beatMark, mark[:])
	}
}

// noteWrite is called after a log was written and flushed. Syncer.
func (l *runLog) noteWrite() { l.wrote.Store(true) }

func (l *runLog) saveSoon() {
	l.unsaved.Store(true)
	l.urgent.Store(true)
	l.node.ticker.wakeAtNextTick()
}

// tick has the provisioner save the file when that is due. A node that has opened no group yet changes
// nothing, as its configuration may be wrong. Ticker.
func (l *runLog) tick(now uint64) {
	n := l.node
	if !l.metPeer.Load() || len(n.replicas()) == 0 {
		return
	}
	interval := uint64(markInterval / n.opts.TickInterval)
	wrote := l.wrote.Load()
	switch {
	case l.urgent.Swap(false):
	case wrote && now >= l.steppedAt+interval:
	case l.unsaved.Load() && now >= l.savedAt+interval:
	case l.mayWait.Load() && now >= l.savedAt+2*interval:
	default:
		return
	}
	l.savedAt = now
	if wrote {
		l.steppedAt = now
	}
	l.due.Store(true)
	n.provisioner.loop.notify()
}

// saveIfDue advances the mark, writes the file and announces the mark. Provisioner, Close.
func (l *runLog) saveIfDue() {
	n := l.node
	if !l.due.Swap(false) || n.DirectoryLost() != nil {
		return
	}
	l.unsaved.Store(false)
	l.mayWait.Store(false)
	l.mu.Lock()
	if !l.begun {
		next := runMark{directory: n.directory, run: l.file.latest().run + 1, process: n.boot}
		l.file.own, l.begun = appendRecent(l.file.own, next, maxRuns), true
	}
	if l.wrote.Swap(false) {
		l.file.own[len(l.file.own)-1].step++
	}
	l.file.generation = l.copies.nextGeneration()
	raw, mark := l.file.encode(), l.file.latest()
	l.mu.Unlock()

	err := l.copies.save(raw)
	if err != nil && !l.failing && !errors.Is(err, fs.ErrNoSpace) { // a full disk is reported elsewhere
		n.opts.Logger.Warn("the runs file can't be written; until it can, peers may not detect a rollback", "err", err)
	}
	if l.failing = err != nil; l.failing {
		l.unsaved.Store(true)
		return
	}
	l.mu.Lock()
	advanced := mark != l.durable && mark == l.file.latest() // unless a rollback was detected meanwhile
	if advanced {
		l.durable = mark
	}
	l.mu.Unlock()
	if advanced {
		for _, p := range n.peers.table.Load().order {
			p.announce()
		}
	}
}

// close saves the latest marks of the peers. Every loop has ended.
func (l *runLog) close() {
	l.due.Store((l.unsaved.Load() || l.mayWait.Load()) && len(l.node.replicas()) > 0)
	l.saveIfDue()
}
