package sim

import (
	"fmt"
	"math/rand/v2"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/harness/enginetest"
	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
	"github.com/ledgerkv/ledgerkv/raft"
	"github.com/ledgerkv/ledgerkv/statemachine"
)

// In a plan with Held, the model engines hold their commits back, as the Pebble engine does. A crash loses all that is
// held, checkpoints lag as far as statemachine.Checkpointer allows, and the compacted revision of a stored state may be
// ahead of its applied index. compareStates shows that the replicas still converge, including that revision.

// snapshotEvery is the store's ImageEveryEntries.
const snapshotEvery = 40

// drawHeld lets the engines of most plans with model engines lag, by less or by more than snapshotEvery.
func (p *Plan) drawHeld(r *rand.Rand) {
	if p.Model && r.IntN(4) > 0 {
		p.Held = 10 << r.IntN(5)
	}
}

func (p *Plan) holdsCommits() bool { return p.Model && p.Held > 0 }

// maySnapshotEarly reports whether a replica may need a snapshot before it is due: by age, or to free space.
func (p *Plan) maySnapshotEarly() bool {
	early := []FaultKind{FillDisk, FillLeader, NoFiles, JumpClock, Suspend}
	return p.CleanupAge > 0 || p.Disk > 0 || p.MinorityFull || p.ReturnFull ||
		slices.ContainsFunc(p.Faults, func(f Fault) bool { return slices.Contains(early, f.Kind) })
}

// holdingMachines is like ModelMachines, for engines that lose what they hold when they are closed.
func holdingMachines(_ int, group raft.GroupID) (statemachine.Factory, func(*rand.Rand)) {
	if group != 1 {
		return nil, nil
	}
	models := &enginetest.Models{HoldCommits: true}
	return modelMachines{models}, models.Crash
}

// snapshotRecord is what a machine has seen of its snapshots.
type snapshotRecord struct {
	// begun is the applied index at which the last snapshot began. made is set once that one is complete.
	begun raft.Index
	made  bool
	// previous is begun for the snapshot before it, or 0 unless that was completed at the first attempt.
	previous raft.Index
	// retried means that the last snapshot began after one that had failed.
	retried bool
	// dueAt is the entry at which the next snapshot is due, once the last one is complete. due: it is applied.
	dueAt raft.Index
	due   bool
	// asked is the applied index at the last call of Checkpoint.
	asked raft.Index
	// flushedFrom is what was durable before a flush since the last snapshot began, or 0.
	flushedFrom raft.Index
}

func (m *recordedMachine) engine() *enginetest.Model {
	return kvmachine.EngineOf(m.Machine).(indexedModel).Model
}

// Image notes that a snapshot begins.
func (m *recordedMachine) Image() (statemachine.Image, error) {
	last := m.snapshots
	m.snapshots = snapshotRecord{begun: m.Applied(), retried: last.begun > 0 && !last.made, asked: last.asked}
	if last.made && !last.retried {
		m.snapshots.previous = last.begun
	}
	return m.Machine.Image()
}

// Flush notes what was durable without it.
func (m *recordedMachine) Flush() error {
	m.snapshots.flushedFrom = m.Durable()
	return m.Machine.Flush()
}

// foldOverflow follows each batch. It stores a random part of what the engine holds, if that is too much.
func (m *recordedMachine) foldOverflow() {
	w := m.host.world
	if held := int(m.Applied() - m.Durable()); w.Plan.holdsCommits() && held > w.Plan.Held {
		m.fold(m.Applied() - raft.Index(w.random.IntN(w.Plan.Held+1)))
	}
}

// fold stores the commits up to an entry.
func (m *recordedMachine) fold(index raft.Index) {
	if ahead := m.engine().Fold(index); ahead {
		m.host.world.coverage.add(compactionStoredEarly)
	}
}

// laggingImage stores at least what a checkpoint has to include, and returns the stored state.
func (m *recordedMachine) laggingImage() (statemachine.Image, error) {
	w, s := m.host.world, &m.snapshots
	if s.previous > 0 && s.begun < s.previous+snapshotEvery && !w.Plan.maySnapshotEarly() && !m.host.excused {
		w.violate(fmt.Errorf("%s begins a checkpoint at entry %d, expected at least %d entries since the last, at %d",
			m.host.id, s.begun, snapshotEvery, s.previous))
	}
	index := max(s.asked, m.Durable()+1)
	if index < m.Applied() && w.random.IntN(3) == 0 {
		index += raft.Index(w.random.IntN(int(m.Applied()-index) + 1))
	}
	m.fold(index)
	s.asked = m.Applied()
	if m.Durable() < s.begun {
		w.coverage.add(checkpointLagged)
	}
	return m.engine().DurableImage()
}

// checkSnapshotBegun follows each batch. It requires that a snapshot has begun if the previous batch made one due, so
// that a lag never adds up.
func (m *recordedMachine) checkSnapshotBegun() {
	s := &m.snapshots
	if s.due && !m.host.excused && !m.host.lost && !m.host.world.Plan.Damage {
		m.host.world.violate(fmt.Errorf("%s has applied entry %d, and has not begun the snapshot that was due at %d",
			m.host.id, m.Applied(), s.dueAt))
	}
	s.due = s.made && m.Applied() >= s.dueAt
}

// checkSnapshotMade requires that the engine was flushed for a new snapshot only if it had to be.
func (l *host) checkSnapshotMade(index raft.Index) {
	if !l.world.Plan.holdsCommits() || !l.up() || l.groups[kvAt].Serving() != nil {
		return
	}
	m := l.groups[kvAt].Machine().(*recordedMachine)
	s := &m.snapshots
	if s.begun == 0 {
		return // The snapshot is that of a machine that has been replaced.
	}
	s.made = true
	s.dueAt = max(s.begun, index) + snapshotEvery
	if s.flushedFrom >= index {
		l.world.violate(fmt.Errorf("%s has flushed its engine for a snapshot at entry %d, although %d was durable",
			l.id, index, s.flushedFrom))
	}
}

// checkTrimDurable requires that the store's log continues both the engine's durable state and a snapshot.
func (l *host) checkTrimDurable(base raft.Index) {
	w, g := l.world, l.groups[kvAt]
	// An installation replaces the log before the machine.
	if !w.Plan.Model || l.lost || l.disk.Crashed() || g.Serving() != nil || g.Applied() < base {
		return
	}
	if durable := g.Machine().Durable(); base > durable {
		w.violate(fmt.Errorf("law 4: the log of %s begins after entry %d, and its engine is durable only up to %d",
			l.id, base, durable))
	}
	var stored []string
	l.disk.Peek(func() { stored = append(l.snapshotPaths(".ckpt"), l.snapshotPaths(".img")...) })
	least := snapshotPathFrom(base)
	if base > 0 && !w.Plan.Damage && !slices.ContainsFunc(stored, func(path string) bool { return path >= least }) {
		w.violate(fmt.Errorf("law 4: the log of %s begins after entry %d, and it has only the snapshots %q",
			l.id, base, stored))
	}
}

// outgrowLag requires that lagging checkpoints let every replica trim all that is in its log now.
func (w *World) outgrowLag() error {
	// Streams retain the log, and a small disk may have no space for the writes.
	if !w.Plan.holdsCommits() || !w.Plan.Checkpoints || w.streams != nil || w.Plan.Disk > 0 {
		return nil
	}
	return w.awaitTrim(w.healthy(), raft.Index(len(w.laws.committed[kvAt])))
}
