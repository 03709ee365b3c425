package sim

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/raft"
)

// The fault Corrupt damages files. Committed entries are damaged on any number of nodes at once, as
// long as each has an intact copy somewhere. Every other kind of damage is injected only while all
// other nodes are intact. The laws still count a damaged record as durable, so they require the
// repair to restore it. In the end all files have to be intact again.

// corruption is what Corrupt has done to a host.
type corruption struct {
	// struck are the groups whose files were damaged in this run. A report may come after the repair.
	struck [groupCount]bool
	// repairedAt is when the host was last found intact again.
	repairedAt time.Duration
	// active: the host is not repaired yet. shared: other hosts may be damaged meanwhile.
	active, shared bool
	// records are the checksums of those that were damaged or removed.
	records map[uint32]bool
	// originals are those records as they were, for each group.
	originals [groupCount][]storedRecord
	// snapshots are the damaged snapshot files, with their content.
	snapshots map[string]string
	// engine: the store's machine fails until its factory has discarded it.
	engine bool
	// owed is the last committed entry of each group that the host had when it was damaged.
	owed [groupCount]raft.Index
}

// storedRecord is a record in a host's files.
type storedRecord struct {
	ledger.Record
	file      string
	off, size int64
	// marked: it is below the durable mark, so that damage can't pass for a torn write.
	marked bool
}

// keepCopies removes from a plan with Corrupt the faults that could remove the member with the last
// intact copy of an entry, or leave too few voters to elect a leader without the damaged one.
func (p *Plan) keepCopies() {
	if slices.ContainsFunc(p.Faults, func(f Fault) bool { return f.Kind == Corrupt }) {
		p.Faults = slices.DeleteFunc(p.Faults, func(f Fault) bool {
			return f.Kind == RemoveNode || f.Kind == DemoteNode || f.Kind == ReplaceNode || f.Kind == ChangeMany
		})
	}
}

// corrupt damages one host or all, and returns one of them.
func (w *World) corrupt(f *Fault, r *rand.Rand) (struck *host) {
	var hosts []*host
	alone := true
	for _, l := range w.hosts {
		if l.harmed() {
			alone = false
			if !l.corruption.shared || len(l.repairs) > 1 || !l.corruption.active {
				return nil
			}
		}
		if l.up() && l.isHealthy() && !l.busy && !l.stopped() && !l.disk.Crashed() && l.groups[kvAt].Committed() > 0 {
			hosts = append(hosts, l)
		}
	}
	if len(hosts) == 0 {
		return nil
	}
	r.Shuffle(len(hosts), func(i, j int) { hosts[i], hosts[j] = hosts[j], hosts[i] })
	at, restart := r.IntN(groupCount), r.IntN(2) == 0
	shared := !alone || r.IntN(2) == 0
	if !shared || r.IntN(3) == 0 {
		hosts = hosts[:1]
	}
	for _, l := range hosts {
		what := ""
		l.disk.Peek(func() {
			if shared {
				what = l.damageCommitted(at, r)
			} else {
				what = l.damageAlone(at, r)
			}
		})
		if what == "" {
			continue
		}
		l.noteCorruption(at, shared)
		w.coverage.addRepair(what)
		struck = l
		if restart || what == lastSegmentLost {
			l.die(what == lastSegmentLost || r.IntN(2) == 0)
			l.restartIn(f.For)
		}
	}
	if struck != nil && w.noIntactLog(at) {
		w.coverage.addRepair(everyLogDamaged)
	}
	return struck
}

const everyLogDamaged = "different entries damaged on every node at once"

// noIntactLog reports whether a group has at least three members, each of which lacks an entry now.
// They are not all the same, because each entry keeps an intact copy.
func (w *World) noIntactLog(at int) bool {
	members := w.members(at)
	return len(members) >= 3 && !slices.ContainsFunc(members, func(l *host) bool {
		var intact []storedRecord
		var in *ledger.Inspection
		if len(l.corruption.originals[at]) > 0 {
			l.disk.Peek(func() { intact, in = l.stored(at) })
		}
		return in == nil || !slices.ContainsFunc(l.corruption.originals[at], func(lost storedRecord) bool {
			return lost.ID.Index > in.Base.ID.Index &&
				!slices.ContainsFunc(intact, func(s storedRecord) bool { return s.ID == lost.ID })
		})
	})
}

func (l *host) noteCorruption(at int, shared bool) {
	c := &l.corruption
	c.struck[at] = true
	c.struck[kvAt] = c.struck[kvAt] || c.engine || len(c.snapshots) > 0
	for at, g := range l.groups {
		c.owed[at] = min(g.Committed(), g.Synced())
	}
	if !c.active {
		l.harm(l.intactAgain)
	}
	c.active, c.shared = true, shared
}

// stored returns the intact records of a group's log, and its directory.
func (l *host) stored(at int) (all []storedRecord, in *ledger.Inspection) {
	in, err := ledger.Inspect(l.disk, groupDir(at))
	if err != nil {
		return nil, nil
	}
	_, _, _ = in.Walk(func(r ledger.Record) error {
		r.Raw = bytes.Clone(r.Raw)
		r.Body = r.Raw[raft.RecordHeaderSize : raft.RecordHeaderSize+len(r.Body)]
		all = append(all, storedRecord{Record: r, file: l.world.laws.segment(at, in.LedgerEpoch, r.Position),
			off: localPage + int64(r.Position%worldSegment), size: int64(len(r.Raw)), marked: r.End() <= in.DurableEnd})
		return nil
	})
	return all, in
}

// record returns an entry of a running replica's log, as it was before any damage. The laws need it,
// because a replica may be the first to commit an entry that it can't read.
func (l *host) record(at int, i raft.Index) (rec ledger.Record, err error) {
	log := l.groups[at].Ledger()
	l.disk.Peek(func() { rec, err = log.Record(i) })
	if err == nil || !l.corruption.active || !errors.As(err, new(*ledger.CorruptionError)) {
		return rec, err
	}
	var intact []storedRecord
	l.disk.Peek(func() { intact, _ = l.stored(at) })
	term, _ := log.TermAt(i) // Without it nothing matches.
	for _, s := range slices.Concat(intact, l.corruption.originals[at]) {
		if s.ID == (raft.EntryID{Index: i, Term: term}) {
			return s.Record, nil
		}
	}
	return rec, err
}

// committed reports whether a record is known to be committed.
func (w *World) committed(at int, r *storedRecord) bool {
	known := w.laws.committed[at]
	return int(r.ID.Index) <= len(known) && known[r.ID.Index-1].checksum == r.Checksum
}

// hasOtherCopy reports whether a record is committed, and another member has it intact or trimmed.
func (l *host) hasOtherCopy(at int, r *storedRecord) bool {
	w := l.world
	return r.marked && w.committed(at, r) && slices.ContainsFunc(w.members(at), func(x *host) bool {
		return x != l && x.boots > 0 && !x.corruption.records[r.Checksum] &&
			(x.base[at].Index >= r.ID.Index || x.durable(at, r.Position, r.End(), r.Checksum))
	})
}

func (l *host) flip(name string, off, size int64, r *rand.Rand) bool {
	return l.disk.Flip(name, off+r.Int64N(size), 1<<r.IntN(8)) == nil
}

func (l *host) noteDamaged(at int, records []storedRecord) {
	l.corruption.originals[at] = append(l.corruption.originals[at], records...)
	if l.corruption.records == nil {
		l.corruption.records = map[uint32]bool{}
	}
	for i := range records {
		l.corruption.records[records[i].Checksum] = true
	}
}

// damageCommitted damages what other members have intact, and returns what it did, or "".
func (l *host) damageCommitted(at int, r *rand.Rand) string {
	all, in := l.stored(at)
	if len(all) == 0 {
		return ""
	}
	first := r.IntN(len(all))
	if r.IntN(2) == 0 { // The newest entries are the ones that peers and the applier still need.
		first = len(all) - 1 - r.IntN(min(len(all), 8))
	}
	records, kind := all[first:min(first+1+r.IntN(3), len(all))], r.IntN(8)
	file := records[0].file
	remove := kind == 0 && records[0].Position/worldSegment < (in.DurableEnd-1)/worldSegment &&
		records[0].Position/worldSegment < (l.groups[at].Ledger().End()-1)/worldSegment
	if remove {
		records = slices.DeleteFunc(all, func(s storedRecord) bool { return s.file != file })
	}
	switch {
	case kind == 1 && l.flip(file, 8, 52, r):
		return "segment header flipped"
	case slices.ContainsFunc(records, func(s storedRecord) bool { return !l.hasOtherCopy(at, &s) }):
		return ""
	case remove:
		l.noteDamaged(at, records)
		_ = l.disk.LoseName(file) // It was just read.
		return "sealed segment lost"
	}
	l.noteDamaged(at, records)
	for _, s := range records {
		l.flip(s.file, s.off, s.size, r)
	}
	return "committed entries flipped"
}

const lastSegmentLost = "last segment lost"

// damageAlone does damage that needs all other nodes intact, and returns what it did, or "".
func (l *host) damageAlone(at int, r *rand.Rand) string {
	all, in := l.stored(at)
	if len(all) == 0 ||
		slices.ContainsFunc(l.world.hosts, func(x *host) bool { return x != l && x.boots > 0 && !x.isHealthy() }) {
		return ""
	}
	open := slices.DeleteFunc(slices.Clone(all),
		func(s storedRecord) bool { return !s.marked || l.world.committed(at, &s) })
	if len(open) > 0 {
		s := open[r.IntN(len(open))]
		l.noteDamaged(at, []storedRecord{s})
		l.flip(s.file, s.off, s.size, r)
		return "uncommitted entry flipped"
	}
	switch r.IntN(4) {
	case 0:
		l.noteDamaged(at, all)
		_ = l.disk.LoseName(all[len(all)-1].file) // It was just read.
		return lastSegmentLost
	case 1:
		l.flip(fmt.Sprintf("%s/base-%08x", groupDir(at), in.BaseEpoch), 8, 40, r)
		return "base flipped"
	case 2:
		l.corruption.engine = true
		l.damageCheckpoints(r)
		return "engine damaged"
	}
	l.corruption.snapshots = map[string]string{}
	for _, name := range l.snapshotPaths(".img") {
		l.damageSnapshot(name, r)
	}
	l.damageCheckpoints(r)
	if len(l.corruption.snapshots) == 0 {
		return ""
	}
	return "snapshots flipped"
}

// damagedSince reports whether a group's files may have been damaged at or after a time.
func (c *corruption) damagedSince(at int, since time.Duration) bool {
	return c.struck[at] && (c.active || c.repairedAt >= since)
}

// intactAgain reports whether the host runs on intact files.
func (l *host) intactAgain() bool {
	var err error
	l.disk.Peek(func() { err = l.remainingDamage() })
	if err == nil {
		l.corruption = corruption{struck: l.corruption.struck, repairedAt: l.world.Now()}
	}
	return err == nil
}

// remainingDamage returns why the host does not count as repaired, or nil.
func (l *host) remainingDamage() error {
	c := &l.corruption
	switch {
	case !l.up() || l.busy || l.stopped() || l.disk.Crashed():
		return errors.New("it is down, stopped or writing")
	case c.engine:
		return errEngineDamaged
	}
	for name, damaged := range c.snapshots {
		if content, _ := fs.ReadFile(l.disk, name); string(content) == damaged {
			return errors.New("a damaged snapshot is left")
		}
	}
	for at := range groupCount {
		in, err := ledger.Inspect(l.disk, groupDir(at))
		if err != nil {
			return err
		}
		d, faults, err := in.Walk(func(ledger.Record) error { return nil })
		if err = errors.Join(append(faults, err)...); err != nil {
			return err
		}
		if d.Last.Index < c.owed[at] {
			return fmt.Errorf("the log of group %d ends at %v, before entry %d", at+1, d.Last, c.owed[at])
		}
	}
	return l.groups[kvAt].Serving()
}

// checkCommittedRestored checks that a host starts with every committed entry that it had before the damage.
func (l *host) checkCommittedRestored() {
	for at, g := range l.groups {
		if owed := l.corruption.owed[at]; len(l.repairs) == 1 && g.Ledger().Last().Index < owed {
			l.world.violate(fmt.Errorf("law 2: %s had entry %d of group %d, which is committed, and starts with a "+
				"repaired log that ends at %v", l.id, owed, at+1, g.Ledger().Last()))
		}
	}
}

// continueRepair runs a node that could not open a group, until it has repaired it. The laws watch
// only nodes with both groups, so just the loops of the repair run, and the node is restarted then.
func (l *host) continueRepair() {
	w, n := l.world, l.repairing
	n.Harness().Tick()
	for range 8 {
		for _, x := range n.Harness().Loops() {
			if kind := kindOf(x); x.Ready() && x.Name() != "scrubber" && kind >= snapshotsLoop && !l.disk.Crashed() {
				x.Turn()
			}
		}
	}
	switch {
	case l.disk.Crashed():
		w.coverage.addRepair("power cut during a repair")
		l.PowerCut()
	case n.Repairing(kvAt+1) == nil && n.Repairing(logAt+1) == nil:
		w.coverage.addRepair("log repaired at a start")
		l.Kill()
	case w.chance(w.Plan.Profile.CutStart / 8):
		l.disk.CrashAt(l.disk.Ops() + 1 + w.random.IntN(8))
	}
	l.restartIn(w.Plan.Tick)
}

// awaitRepairs requires that all hosts get back what they have lost.
func (w *World) awaitRepairs() error {
	next := w.Now()
	err := w.run("the repair of all files", convergeWithin, func() bool {
		if w.Now() < next {
			return false
		}
		next = w.Now() + 250*time.Millisecond
		return !slices.ContainsFunc(w.hosts,
			func(l *host) bool { return l.corruption.active && l.isHealthy() && l.harmed() })
	})
	for _, l := range w.hosts {
		if err != nil && l.corruption.active {
			err = fmt.Errorf("%w; %s: %v", err, l.id, l.remainingDamage())
		}
	}
	return err
}
