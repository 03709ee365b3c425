package sim

import (
	"fmt"
	"math/rand/v2"
	"path"

	"github.com/ledgerkv/ledgerkv/internal/base/disk"
	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/internal/base/fs/journal"
	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/raft"
)

// rot flips a bit on the disk, in one of a node's files. From then on the node counts as having
// lost data: it may keep running, whether or not it notices, but does not come back once it is
// down.
func (w *World) rot(l *host, r *rand.Rand) bool {
	name, ok := l.anyFile(r)
	if !ok {
		return false
	}
	var size int64
	var err error
	l.disk.Peek(func() { size, err = l.disk.Stat(name) })
	if err != nil || size == 0 {
		return false
	}
	l.noteDataLoss()
	switch path.Base(name) {
	case "NODE":
		w.coverage.add(rotInNodeFile)
	case "GROUP":
		w.coverage.add(rotInGroupFile)
	}
	before := l.journalWrites()
	if l.disk.Flip(name, r.Int64N(size), 1<<r.IntN(8)) != nil {
		return false
	}
	// If the last record is gone, that looks just like a torn write.
	if left := l.journalWrites(); left >= 0 && left < before {
		l.rotten = false
	}
	return true
}

// journalWrites is how many writes the next start finds in the journal; -1 when it refuses that.
func (l *host) journalWrites() int {
	var writes []journal.Write
	var err error
	l.disk.Peek(func() { writes, err = journal.Read(l.disk, "data", l.directory) })
	if err != nil {
		return -1
	}
	return len(writes)
}

// loseName removes the directory entry of a file, or sometimes of a directory.
func (w *World) loseName(l *host, r *rand.Rand) bool {
	name, ok := l.anyFile(r)
	if !ok {
		return false
	}
	for path.Dir(name) != "data" && r.IntN(6) == 0 {
		name = path.Dir(name)
	}
	l.noteDataLoss()
	w.coverage.add(nameLost)
	return l.disk.LoseName(name) == nil
}

// anyFile draws a file of a node: the node file, the journal, or one of a group.
func (l *host) anyFile(r *rand.Rand) (string, bool) {
	switch r.IntN(12) {
	case 0, 1:
		return "data/NODE", true
	case 2:
		return journalFile, true
	}
	files := filesOf(l.disk, groupDir(r.IntN(groupCount)))
	if len(files) == 0 {
		return "", false
	}
	return files[r.IntN(len(files))], true
}

// noteDataLoss records that durable data is about to be damaged. It also records how far each log has to
// reach after a restart, unless the node detects the damage: to its durable mark, as far as that is
// committed and can't be overwritten. After more than one damage there is no such bound, because
// the mark may be lost first, and then the data it covered.
func (l *host) noteDataLoss() {
	alone := !l.lost
	l.excused, l.lost, l.rotten = true, true, true
	l.promised = [groupCount]raft.Position{}
	if !alone {
		return
	}
	for at, g := range l.groups {
		known := l.world.laws.committed[at]
		var in *ledger.Inspection
		var err error
		l.disk.Peek(func() { in, err = ledger.Inspect(l.disk, groupDir(at)) })
		if i := g.Committed(); err == nil && i > g.Ledger().Base().ID.Index && i <= raft.Index(len(known)) {
			l.promised[at] = min(in.DurableEnd, known[i-1].end)
		}
	}
}

// filesOf lists the files below a directory, in order.
func filesOf(d *disk.Disk, dir string) []string {
	var names []string
	var err error
	d.Peek(func() { names, err = d.List(dir) })
	if err != nil {
		return []string{dir}
	}
	var files []string
	for _, name := range names {
		files = append(files, filesOf(d, dir+"/"+name)...)
	}
	return files
}

// oldDisk restores a node's disk as it was when the cluster had just formed, in a directory with
// another UUID. (With the same UUID the node would have forgotten votes, and nothing could detect
// that.) The node has to refuse the disk, and is retired.
func (w *World) oldDisk(l *host) bool {
	if l.old == nil {
		return false
	}
	l.die(false)
	mixed, err := w.staleDisk(l)
	if err != nil {
		w.violate(fmt.Errorf("sim: giving %s an older disk: %w", l.id, err))
		return false
	}
	l.disk = mixed
	l.excused, l.lost, l.gone = true, true, true
	active := w.active
	w.active = nil
	if l.start() {
		w.violate(fmt.Errorf("%s started with the groups of an older directory", l.id))
	} else if l.Err == nil {
		w.coverage.add(oldDiskRefused)
	}
	w.active = active
	w.note(traceEntry{what: stayedAway, lane: l.number})
	return true
}

// staleDisk makes a disk with a new node file and the groups of the old disk.
func (w *World) staleDisk(l *host) (*disk.Disk, error) {
	identity := disk.New(w.random.Uint64())
	old := l.old.Clone()
	l.disk = identity
	if err := l.createDirectory(); err != nil {
		return nil, err
	}
	for _, name := range []string{"data/NODE", journalFile} {
		raw, err := fs.ReadFile(l.disk, name)
		if err == nil {
			err = fs.WriteFileAtomic(old, "data", name, raw)
		}
		if err != nil {
			return nil, err
		}
	}
	return old, nil
}
