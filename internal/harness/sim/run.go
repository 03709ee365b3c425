package sim

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"runtime/debug"
	"slices"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/harness/manualnet"
	"github.com/ledgerkv/ledgerkv/internal/harness/sim/check"
	"github.com/ledgerkv/ledgerkv/internal/store/image"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/raft"
)

// Outcome is the result of a run.
type Outcome struct {
	// Violation is the first law that was broken; nil when none was.
	Violation error
	// Hash is the hash of the trace. It is the same for two runs of one plan.
	Hash uint64
	// Events is how many things happened, Virtual how long the run took in virtual time.
	Events  uint64
	Virtual time.Duration
	// Operations is how many operations the clients began.
	Operations int
	Reached    Reached
	// Undecided is set if the clients' history is valid for each key, but the checker reached its
	// work limit before it could decide about all keys together.
	Undecided bool
	// Trace is what happened, if it was asked for.
	Trace *Trace
}

// RunOptions select what is recorded of a run.
type RunOptions struct {
	// Trace records the events for Outcome.Trace.
	Trace bool
	// Logger receives what the nodes log. Default: nothing.
	Logger *slog.Logger
}

// Run runs a plan. A panic of the code under test is a violation, too.
func Run(p Plan, o RunOptions) (out Outcome) {
	w := NewWorld(p, o.Trace, o.Logger)
	defer func() {
		if r := recover(); r != nil {
			out = w.outcome(fmt.Errorf("panic: %v\n%s", r, debug.Stack()))
		}
	}()
	return w.outcome(w.play())
}

func (w *World) outcome(err error) Outcome {
	if err != nil {
		w.note(traceEntry{what: lawBroken, text: err.Error()})
	}
	out := Outcome{
		Violation:  err,
		Hash:       w.trace.hash,
		Events:     w.events,
		Virtual:    w.Now(),
		Operations: w.history.Len(),
		Undecided:  w.unsettled,
		Reached:    w.coverage,
	}
	if w.trace.record {
		out.Trace = &Trace{Plan: w.Plan, all: w.trace.all}
	}
	return out
}

const (
	// leaderWithin is how soon a healed quorum has to have leaders: ten election timeouts.
	leaderWithin = 10 * electionTimeout
	// convergeWithin is how soon healed nodes have to converge, including snapshot transfers.
	convergeWithin = 60 * time.Second
)

// play runs all phases: the faults, the recovery of a quorum, the recovery of all nodes, and the
// final checks.
func (w *World) play() error {
	if w.Plan.Network != nil {
		return w.playNetwork()
	}
	w.calm = !w.Plan.Rough
	w.begin()
	if err := w.formCluster(); err != nil {
		return err
	}
	end := w.Now() + w.Plan.Length
	if err := w.run("the end of the faults", w.Plan.Length+time.Second, func() bool {
		return w.Now() >= end
	}); err != nil {
		return err
	}
	if err := w.recoverInSteps(); err != nil {
		return err
	}
	if err := w.recoverFromRollbacks(); err != nil {
		return err
	}
	if err := w.finishRejoins(); err != nil {
		return err
	}
	if err := w.finishTurnover(); err != nil {
		return err
	}
	if err := w.checkTimesAfterFaults(); err != nil {
		return err
	}
	if err := w.checkLeaseFailover(w.healthy()); err != nil {
		return err
	}
	if err := w.checkAtRest(); err != nil {
		return err
	}
	w.laws.lostAcknowledged()
	if err := w.laws.checkAppendOrder(); err != nil {
		return err
	}
	// A leader may have trimmed its log.
	if err := w.run("convergence before the comparison", convergeWithin, func() bool {
		return w.converged(w.healthy())
	}); err != nil {
		return err
	}
	if err := w.compareAll(); err != nil {
		return err
	}
	if err := w.outgrowLag(); err != nil {
		return err
	}
	if err := w.outgrowStreams(); err != nil {
		return err
	}
	return w.drainStreams()
}

// recoverInSteps ends the faults, and requires progress of a quorum, then of a quorum beside full
// disks, and then of all nodes.
func (w *World) recoverInSteps() error {
	running := w.healQuorum()
	w.note(traceEntry{what: phaseBegan, text: "a quorum alone healed"})
	w.startHosts(running)
	if err := w.settle("a quorum alone", running); err != nil {
		return err
	}
	w.coverage.add(quorumHealed)
	if err := w.serveWithFullMinority(running); err != nil {
		return err
	}
	w.note(traceEntry{what: phaseBegan, text: "all nodes healed"})
	for _, l := range w.hosts {
		l.freeDisk()
	}
	w.startHosts(w.healthy())
	w.startHosts(w.wiped()) // to see that they stay out
	if err := w.settle("all nodes", w.healthy()); err != nil {
		return err
	}
	return w.awaitRepairs()
}

// settle waits until nodes that were healed lead, agree and serve. Those with full disks may lag.
func (w *World) settle(name string, hosts []*host) error {
	// The nodes have to catch up without the help of new writes, and then a new write has to succeed.
	ownRequests := w.ownRequests()
	for _, step := range []struct {
		name   string
		within time.Duration
		done   func() bool
	}{
		{"leaders of ", leaderWithin + startWithin, func() bool { return w.led(hosts) }},
		{"convergence of ", convergeWithin, func() bool { return w.converged(hosts) }},
		{"a write in each group of ", servedWithin, func() bool { return w.served(ownRequests, hosts) }},
		{"convergence after a write of ", convergeWithin, func() bool { return w.converged(hosts) }},
	} {
		if err := w.run(step.name+name, step.within+handOversWithin(hosts), step.done); err != nil {
			return err
		}
	}
	return nil
}

// startWithin is how long it may take until a node that failed to start is tried again.
const startWithin = time.Second

// healQuorum ends all scheduled and background faults, and lets the clients finish. It chooses a
// random quorum of the nodes that have lost nothing. Of the others, those with full disks stay
// full, and the rest are taken down. It returns the quorum and the full nodes.
func (w *World) healQuorum() []*host {
	full := slices.DeleteFunc(w.healthy(), func(l *host) bool { return !l.full && !l.knowsNoSpace() })
	for i := range w.Plan.Faults {
		if c := &w.targets[i]; c.host != nil || len(c.ways) > 0 || c.client != nil || c.script != nil {
			w.endFault(i)
		}
	}
	w.calm, w.healed = true, true
	w.network.HealAll()
	w.network.SetFaults(manualnet.Faults{})
	for _, c := range w.clients {
		c.stopped = true
	}
	for _, l := range w.hosts {
		l.paused, l.stalled = 0, 0
		l.clock.wake()
		l.freeDisk()
		l.disk.ClearFaults()
		for _, x := range l.loops {
			x.held = 0
		}
	}
	well := w.healthy()
	w.random.Shuffle(len(well), func(i, j int) { well[i], well[j] = well[j], well[i] })
	well = slices.DeleteFunc(well, func(l *host) bool { return slices.Contains(full, l) })
	var quorum []*host
	// Any node may have the only intact copy of a damaged entry.
	needsAll := w.awaitsAllVoters() ||
		slices.ContainsFunc(w.hosts, func(l *host) bool { return l.harmed() && l.corruption.active })
	for _, l := range slices.Concat(well, full) {
		// Founding a group needs every node, and so may a change that is in progress.
		if needsAll || !w.founded() || w.undecided() || w.promoting(l) ||
			!w.keepsQuorum(func(x *host) bool { return slices.Contains(quorum, x) }) {
			quorum = append(quorum, l)
		}
	}
	running := quorum
	for _, l := range full {
		if !slices.Contains(quorum, l) {
			l.keepFull()
			running = append(running, l)
		}
	}
	for _, l := range w.hosts {
		if !slices.Contains(running, l) && l.up() {
			l.die(w.random.IntN(2) == 0)
		}
		l.starts++ // cancel scheduled starts
	}
	return running
}

// healthy are the hosts that have lost nothing.
func (w *World) healthy() []*host {
	var well []*host
	for _, l := range w.hosts {
		if l.isHealthy() {
			well = append(well, l)
		}
	}
	return well
}

// wiped are the hosts that came back with an empty disk.
func (w *World) wiped() []*host {
	return slices.DeleteFunc(slices.Clone(w.hosts), func(l *host) bool { return !l.cameBackEmpty })
}

// startHosts starts the hosts that are down, and restarts those with a failed replica.
func (w *World) startHosts(hosts []*host) {
	for _, l := range hosts {
		if l.up() && l.stopped() {
			l.die(true)
		}
		if !l.up() {
			l.restartIn(time.Millisecond)
		}
	}
}

// led reports whether both groups have a ready leader among the hosts.
func (w *World) led(hosts []*host) bool {
	for at := range groupCount {
		if w.leader(hosts, at) == nil {
			return false
		}
	}
	return true
}

func (w *World) leader(hosts []*host, at int) *host {
	var leader *host
	term := raft.Term(0)
	for _, l := range hosts {
		if l.up() {
			if r := l.groups[at].Role(); r.Ready && r.Term > term {
				leader, term = l, r.Term
			}
		}
	}
	return leader
}

// converged reports whether all hosts that are members and have space have applied the same entries
// in both groups, with no change in progress: no joint configuration, and no learner that awaits
// promotion.
func (w *World) converged(hosts []*host) bool {
	for _, c := range w.clients {
		if c.stage != resting {
			return false
		}
	}
	for at := range groupCount {
		leader := w.leader(hosts, at)
		if leader == nil {
			return false
		}
		want, c := leader.groups[at].Ledger().Last().Index, leader.groups[at].Members()
		if at == kvAt && !leader.fullyCompacted() {
			return false
		}
		if c.Configuration.Joint || leader.groups[at].Committed() < c.ID.Index {
			return false
		}
		for _, l := range hosts {
			m, is := c.Configuration.Member(l.id)
			if !is || l.full {
				continue
			}
			if m.Promote {
				return false
			}
			if !l.up() || l.groups[at].Applied() != want || l.groups[at].Ledger().Last().Index != want ||
				l.groups[at].Committed() != want {
				return false
			}
		}
	}
	return true
}

// compareAll compares the converged replicas with each other, and checks the clients' history.
func (w *World) compareAll() error {
	for _, l := range w.hosts {
		l.disk.ClearFaults()
	}
	for _, l := range w.hosts {
		if l.cameBackEmpty && l.up() {
			w.coverage.add(wipedStayedOut)
		}
	}
	if err := w.compareStates(w.members(kvAt)); err != nil {
		return err
	}
	if err := w.checkCheckpoints(w.members(kvAt)); err != nil {
		return err
	}
	if err := w.compareStreams(w.members(kvAt)); err != nil {
		return err
	}
	if err := w.compareWatchers(w.members(kvAt)); err != nil {
		return err
	}
	if err := w.compareTopics(w.members(logAt)); err != nil {
		return err
	}
	for at := range groupCount {
		if err := w.compareLogs(w.members(at), at); err != nil {
			return err
		}
	}
	for i, l := range w.members(kvAt) {
		m, _ := l.store()
		if err := errors.Join(w.compareSessions(m), w.dumpStore(l, -1-i)); err != nil {
			return err
		}
	}
	for i, l := range w.members(logAt) {
		if err := w.dumpLog(l, -1-len(w.hosts)-i); err != nil {
			return err
		}
	}
	report, err := w.history.Check()
	w.unsettled = report.Undecided
	return err
}

// members are the hosts that have lost nothing and are members of a group.
func (w *World) members(at int) []*host {
	c := w.laws.members[at].last().Configuration
	return slices.DeleteFunc(w.healthy(), func(l *host) bool {
		_, is := c.Member(l.id)
		return !is
	})
}

// dumpStore writes what a replica of the store holds into the history, as the last read.
func (w *World) dumpStore(l *host, reader int) error {
	m, from := l.store()
	all, err := m.Range(context.Background(), model.RangeOptions{})
	if err != nil {
		return fmt.Errorf("%s: reading the store: %w", l.id, err)
	}
	w.history.DumpStore(reader, int64(w.Now()), from, all.Revision, all.Items)
	return nil
}

// dumpLog is like dumpStore, for a replica of the log.
func (w *World) dumpLog(l *host, reader int) error {
	records, err := l.records(logAt)
	if err != nil {
		return err
	}
	entries := make([]check.Entry, len(records))
	for i := range records {
		entries[i] = entryOf(&records[i])
	}
	w.history.DumpLog(reader, int64(w.Now()), uint64(l.groups[logAt].Ledger().Base().ID.Index)+1, entries)
	return nil
}

// compareStates requires the same state of all machines. They must have applied the same entries.
func (w *World) compareStates(hosts []*host) error {
	var first [32]byte
	for i, l := range hosts {
		img, err := l.groups[kvAt].Machine().Image()
		if err != nil {
			return fmt.Errorf("%s: %w", l.id, err)
		}
		hash, err := image.Hash(img)
		if err := errors.Join(err, img.Close()); err != nil {
			return fmt.Errorf("%s: hashing the state: %w", l.id, err)
		}
		if i == 0 {
			first = hash
		}
		if hash != first {
			return fmt.Errorf("law 10: the state of %s is %x, that of %s is %x", l.id, hash, hosts[0].id, first)
		}
	}
	return nil
}

// compareLogs requires all logs to have the same bytes at the same positions, where they overlap.
func (w *World) compareLogs(hosts []*host, at int) error {
	longest := hosts[0]
	for _, l := range hosts {
		if l.groups[at].Ledger().Base().ID.Index < longest.groups[at].Ledger().Base().ID.Index {
			longest = l
		}
	}
	want, err := longest.records(at)
	if err != nil {
		return err
	}
	for _, l := range hosts {
		got, err := l.records(at)
		if err != nil {
			return err
		}
		if len(got) > len(want) {
			return fmt.Errorf("law 9: %s has %d entries of group %d, %s, whose log begins no later, %d",
				l.id, len(got), at+1, longest.id, len(want))
		}
		for i := range got {
			a, b := &want[len(want)-len(got)+i], &got[i]
			if !bytes.Equal(a.Raw, b.Raw) || a.Position != b.Position {
				return fmt.Errorf("law 9: entry %s of group %d at %s, %d bytes at %d, is %s at %s, %d bytes at %d",
					a.ID, at+1, longest.id, len(a.Raw), a.Position,
					b.ID, l.id, len(b.Raw), b.Position)
			}
		}
	}
	return nil
}

// records reads all that a replica's log holds.
func (l *host) records(at int) ([]ledger.Record, error) {
	log := l.groups[at].Ledger()
	reading := log.Reader(log.Base().ID.Index + 1)
	defer reading.Close()
	var all []ledger.Record
	for last := log.Last().Index; ; {
		n := len(all)
		var err error
		if all, err = reading.Batch(last, 1<<20, all); err != nil && !errors.Is(err, io.EOF) {
			return nil, fmt.Errorf("%s: reading the log of group %d behind %d: %w", l.id, at+1, n, err)
		}
		if len(all) == n {
			return all, nil
		}
		for i := n; i < len(all); i++ { // the reader reuses its buffer
			r := &all[i]
			r.Raw = bytes.Clone(r.Raw)
			r.Body = r.Raw[raft.RecordHeaderSize : raft.RecordHeaderSize+len(r.Body)]
		}
	}
}

// trimmed records in the history that entries before keep may be removed from now on.
func (w *World) trimmed(keep raft.Index) {
	id := w.history.Invoke(storeItself, int64(w.Now()), check.Trim{First: uint64(keep)})
	w.history.Return(id, int64(w.Now()), check.Done{})
}
