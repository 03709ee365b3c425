package ledger

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"path"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/raft"
)

// The repair of a ledger that Open has refused starts from the durable mark, and follows the chain
// down to the part that recovery can read. Three things can't be restored like that:
//
//   - An entry that the peers have trimmed. The log then takes a peer's base (setBase).
//   - An entry that was never committed. The log then ends with the leader's entry in its place, or
//     before it if no other voter has it (setEnd).
//   - The mark. The log then ends with the leader's last entry (setEnd).
//
// In each case the log keeps every entry that is committed or may yet be, so the replica can vote as
// soon as it is open.

// RepairOptions are the settings of BeginRepair.
type RepairOptions struct {
	// Member is the ID under which the group's Raft configuration lists this replica.
	Member raft.NodeID
	// Path is the damaged file, as named by the *CorruptionError that prompted the repair.
	Path string
	// Applied is the last index that the replica's state machine has applied. The repaired log must
	// reach that index.
	Applied raft.Index
	// EngineEpoch identifies the active copy of the state machine's data (see
	// [Ledger.EngineEpoch]). It is used only if the repair has to recreate the ledger's metadata
	// file. Default 1.
	EngineEpoch uint32
	// Joined must be true if the replica was created to join an existing group, without a list of
	// the group's members. The repair may then make the log begin at a point where the members are
	// unknown.
	Joined bool
}

// closedLog holds a repair's findings about the files of a ledger that is not open.
type closedLog struct {
	opts RepairOptions
	// rec has read the log from the base up to the first damage, which is fault.
	rec       *recovery
	fault     error
	baseKnown bool
	// groupLost is set if the group file is unusable, so that Repair.group is a guess.
	groupLost bool
	// badHeaders are the segments whose header is damaged.
	badHeaders []uint64
	// last is the log's last entry, which ends in or just before the segment lastFile. endLost: there
	// may have been later ones.
	last     raft.EntryID
	lastFile uint64
	endLost  bool
	// stalledOn is the fault of the last survey, until something is changed.
	stalledOn string
}

// BeginRepair starts repairing a closed ledger. Call it after a *CorruptionError from Open or from
// a read. Keep the ledger closed for as long as you use the Repair. Options.SegmentSize must be
// set. BeginRepair reads the directory, and writes nothing.
func BeginRepair(o Options, damage RepairOptions) (*Repair, error) {
	if err := o.validate(); err != nil {
		return nil, err
	}
	o = o.withFS()
	r := &Repair{opts: o.withDefaults(), names: layout{o.Dir}, path: damage.Path,
		closed: &closedLog{opts: damage}}
	if err := r.inspect(); err != nil {
		return nil, err
	}
	return r, nil
}

// inspect reads the directory.
func (r *Repair) inspect() (err error) {
	c := r.closed
	*c = closedLog{opts: c.opts, stalledOn: c.stalledOn}
	r.group, err = readGroup(r.opts.FS, r.names.group())
	if c.groupLost = isCorruption(err) || errors.Is(err, fs.ErrNotExist); c.groupLost {
		r.group, err = r.guessGroup()
	}
	if err == nil {
		err = r.opts.Identity.check(r.names.group(), r.group.id)
	}
	if err != nil {
		return err
	}
	base, err := readBase(r.opts.FS, r.names.base(r.group.baseEpoch))
	c.baseKnown = err == nil
	if isCorruption(err) {
		base = raft.Base{}
	} else if err != nil {
		return err
	}
	c.rec = &recovery{fs: r.opts.FS, names: r.names, group: r.group, durable: baseTip(base),
		idx: index{base: base, epoch: r.group.ledgerEpoch, tip: baseTip(base)}}
	if err := c.rec.list(); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err := errors.Join(r.readLocalPages(), r.findLast()); err != nil || !c.baseKnown {
		return err
	}
	if c.fault = c.rec.readSegments(); c.fault != nil && !isCorruption(c.fault) {
		return c.fault
	}
	return nil
}

func isCorruption(err error) bool { return errors.As(err, new(*CorruptionError)) }

// guessGroup reconstructs a group file for the newest files in the directory. It marks the votes as
// lost, so the replica abstains until it has every entry that it may have acknowledged.
func (r *Repair) guessGroup() (groupState, error) {
	g := groupState{generation: 1, id: r.opts.Identity, segmentSize: r.opts.SegmentSize,
		hard:        raft.HardState{VotesLost: true},
		ledgerEpoch: firstEpoch, baseEpoch: firstEpoch, engineEpoch: max(r.closed.opts.EngineEpoch, firstEpoch)}
	names, err := r.opts.FS.List(r.names.dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return g, err
	}
	for _, name := range names {
		var epoch uint32
		if scanName(name, "ledger-%08x", &epoch) {
			g.ledgerEpoch = max(g.ledgerEpoch, epoch)
		} else if scanName(name, "base-%08x", &epoch) {
			g.baseEpoch = max(g.baseEpoch, epoch)
		}
	}
	return g, nil
}

// maxFlippedBytes is how much of a segment's header may differ for the damage to count as limited to
// the header.
const maxFlippedBytes = 8

// readLocalPages finds the durable mark and the damaged headers. A file that may have lost a mark
// matters only if it is not before the mark's segment; overrideLaterMarks ensures that.
func (r *Repair) readLocalPages() error {
	c, rec := r.closed, r.closed.rec
	var unmarked []uint64
	for _, number := range slices.Sorted(maps.Keys(rec.sizes)) {
		f, err := r.opts.FS.Open(rec.path(number))
		if err != nil {
			return err
		}
		page := make([]byte, pageSize)
		n, err := f.ReadAt(page, 0)
		_ = f.Close()
		if err != nil && err != io.EOF {
			return fmt.Errorf("ledger: reading %s: %w", rec.path(number), err)
		}
		m, _, marked := bestMark(page)
		err = checkSegmentHeader(page, rec.path(number), number, &r.group)
		if err != nil && !isCorruption(err) {
			return err
		}
		_, headerErr := decodeSegmentHeader(page)
		if err != nil && headerErr == nil { // Another segment's intact header comes with that segment's marks.
			unmarked, marked = append(unmarked, number), false
		}
		if marked && rec.mark.below(m) {
			rec.mark = m
		}
		if err == nil && n == pageSize {
			continue
		}
		c.badHeaders = append(c.badHeaders, number)
		if n < pageSize || (!marked && differingBytes(page[:sectorSize], r.localPageOf(number)) > maxFlippedBytes) {
			unmarked = append(unmarked, number)
		}
	}
	r.mark = rec.mark
	c.endLost = (!c.baseKnown && r.mark == mark{}) ||
		slices.ContainsFunc(unmarked, func(number uint64) bool { return number >= rec.markSegment() })
	return nil
}

func differingBytes(a, b []byte) (n int) {
	for i := range a {
		if a[i] != b[i] {
			n++
		}
	}
	return n
}

// root returns the entry from which the chain is followed: the durable mark, or else the base.
func (r *Repair) root() Tip {
	if base := r.closed.rec.idx.base; r.mark.end <= base.Position {
		return baseTip(base)
	}
	return Tip{ID: r.mark.id, End: r.mark.end, Checksum: r.mark.checksum, Time: minTime}
}

// findLast reads the intact records above the mark.
func (r *Repair) findLast() error {
	c, rec, tip := r.closed, r.closed.rec, r.root()
	scan := scanner{segmentSize: r.group.segmentSize, block: readBlock}
	for c.lastFile = rec.markSegment(); ; c.lastFile++ {
		f, err := r.opts.FS.Open(rec.path(c.lastFile))
		if errors.Is(err, fs.ErrNotExist) {
			c.last, c.endLost = tip.ID, true
			return nil
		}
		if err != nil {
			return err
		}
		for scan.seek(f, c.lastFile); err == nil; {
			var record Record
			if record, _, err = scan.next(tip, true, true); err == nil {
				tip = record.tip()
			}
		}
		_ = f.Close() // It was only read.
		if errors.As(err, new(*badRecord)) {
			c.last, c.endLost = tip.ID, c.endLost || tip.ID.Index < c.opts.Applied
			return nil
		}
		if !errors.Is(err, errSegmentEnd) {
			return faultAt(rec.path(c.lastFile), tip, r.group.segmentSize, err)
		}
	}
}

// surveyClosed repairs what it can by itself, and decides what to do next.
func (r *Repair) surveyClosed() (done bool, err error) {
	c, fsys := r.closed, r.opts.FS
	// Without the sidecar, recovery reads the segment and finds the damage that another read hit.
	if number := uint64(0); scanName(path.Base(r.path), "%016x.seg", &number) {
		if err := removeIfThere(fsys, r.names.sidecar(r.group.ledgerEpoch, number)); err != nil {
			return false, err
		}
	}
	if err := r.inspect(); err != nil {
		return false, err
	}
	if err := fsys.MkdirAll(r.names.ledger(r.group.ledgerEpoch)); err != nil {
		return false, err
	}
	if c.groupLost {
		r.changed = true
		if err := fs.WriteFileAtomic(fsys, r.names.dir, r.names.group(), newGroupFile(&r.group)); err != nil {
			return false, err
		}
	}
	if c.endLost {
		r.ask(repairRequest{asksLeader: true})
		return false, nil
	}
	for _, number := range c.badHeaders {
		if err := r.patchLocalPage(number); err != nil {
			return false, err
		}
	}
	if c.baseKnown && c.fault == nil {
		return true, nil
	}
	if c.fault != nil && c.stalledOn == c.fault.Error() {
		c.stalledOn = ""
		return false, c.fault // There was no progress, so the caller pauses.
	} else if c.fault != nil {
		c.stalledOn = c.fault.Error()
	}
	root := r.root()
	r.spans = []span{{want: linkTo(root), known: root.ID, after: c.rec.idx.tip}}
	return false, nil
}

// skipSegment moves a span over a segment whose sidecar fits, unless recovery has stopped near it.
func (r *Repair) skipSegment(s *span) bool {
	size := r.group.segmentSize
	if s.want.end == 0 || uint64(s.want.end)%size != 0 {
		return false
	}
	number, stopped := s.want.segment(size), segmentOf(s.after.End, size)
	if _, there := r.closed.rec.sizes[number]; !there || (r.closed.baseKnown && number <= stopped+1) {
		return false
	}
	src, err := fs.ReadFile(r.opts.FS, r.names.sidecar(r.group.ledgerEpoch, number))
	if err != nil {
		return false
	}
	side, err := decodeSidecar(src)
	if err != nil || side.number != number || !s.want.matches(side.tip) {
		return false
	}
	s.want, s.known = link{side.first.Index - 1, side.prev, side.points[0].pos}, side.first
	return true
}

// ensureSegment creates a segment file with n bytes of space, unless it exists.
func (r *Repair) ensureSegment(number, n uint64) error {
	if _, err := r.opts.FS.Stat(r.segmentPath(number)); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err := removeIfThere(r.opts.FS, r.names.sidecar(r.group.ledgerEpoch, number)); err != nil {
		return err
	}
	return r.createSegment(number, n, nil)
}

// putMark writes the mark to the segment that holds a position, which it creates if necessary.
func (r *Repair) putMark(pos raft.Position) error {
	number := segmentOf(pos, r.group.segmentSize)
	if err := r.ensureSegment(number, pageCeil(uint64(pos)%r.group.segmentSize+1)); err != nil {
		return err
	}
	return r.patchLocalPage(number)
}

// mayFollow reports whether an answer comes from a leader that this replica would follow. Such a
// leader has every entry that this replica has acknowledged and that can still be committed.
func (r *Repair) mayFollow(a *repairAnswer) bool {
	return a.leaderTerm != 0 && a.leaderTerm >= r.request.term && a.end.ID.Index >= r.closed.opts.Applied
}

// setEnd makes an entry the durable mark, as a truncation does. The next survey finds what is missing
// before it.
func (r *Repair) setEnd(end Tip) error {
	c, size := r.closed, r.group.segmentSize
	r.opts.Logger.Warn("the repair changes the log's last entry", "old", c.last.String(), "new", end.ID.String())
	r.mark, r.surveyed, c.stalledOn = markOf(r.mark.truncations+1, end), false, ""
	first := lastSegmentOf(end.End, c.rec.idx.base.Position, size)
	if err := r.putMark(max(end.End-min(end.End, 1), c.rec.idx.base.Position)); err != nil {
		return err
	}
	c.rec.mark = r.mark
	if err := r.findLast(); err != nil {
		return err
	}
	for _, number := range append(slices.Sorted(maps.Keys(c.rec.sizes)), c.lastFile) {
		if number > first {
			if err := r.putMark(raft.Position(number * size)); err != nil {
				return err
			}
		}
	}
	return nil
}

// setBase makes the log begin at another replica's base. The entries after it stay.
func (r *Repair) setBase(b raft.Base) error {
	r.opts.Logger.Warn("the damaged part of the log is replaced by a peer's base", "first", uint64(b.ID.Index)+1)
	fsys, next := r.opts.FS, r.group
	r.changed, r.surveyed, r.closed.stalledOn = true, false, ""
	next.generation++
	next.baseEpoch++
	if err := r.putMark(b.Position); err != nil {
		return err
	}
	if err := fs.WriteFileAtomic(fsys, r.names.dir, r.names.base(next.baseEpoch), encodeBase(b)); err != nil {
		return err
	}
	f, err := fsys.Open(r.names.group())
	if err != nil {
		return err
	}
	if err = writeGroupSlots(f, &next); err == nil {
		err = f.Datasync()
	}
	return errors.Join(err, f.Close())
}

// suspect returns the ID of the first damaged entry, if it is certain that this entry precedes the
// span's in the same log. Otherwise it returns zero.
func (r *Repair) suspect(s *span) raft.EntryID {
	before := s.after
	if !r.closed.baseKnown || before.ID.Index >= s.want.index {
		return raft.EntryID{}
	}
	if before.ID.Term == s.known.Term {
		return raft.EntryID{Index: before.ID.Index + 1, Term: before.ID.Term}
	}
	number := segmentOf(before.End, r.group.segmentSize)
	for _, number := range []uint64{number, number + 1} {
		f, err := r.opts.FS.Open(r.segmentPath(number))
		if err != nil {
			break
		}
		scan := scanner{f: f, number: number, segmentSize: r.group.segmentSize, block: headerSize}
		h, _, err := scan.next(before, false, true)
		_ = f.Close()
		if err == nil && (h.ID.Term == s.known.Term || s.want.matches(h.tip())) {
			return h.ID
		}
		if !errors.Is(err, errSegmentEnd) {
			break
		}
	}
	return raft.EntryID{}
}

// uncommitted reports whether all other voters lack the suspect. With at least three voters, every
// quorum of this configuration or the next includes one of them.
func (r *Repair) uncommitted() bool {
	x := &r.closed.rec.idx
	c := x.baseAt(x.tip).Configuration
	mayHave := func(id raft.NodeID) bool { return id != r.closed.opts.Member && !r.answers[id].lacks }
	return r.request.suspect.Index > 0 && !c.Joint && len(c.Voters()) >= 3 && !slices.ContainsFunc(c.Voters(), mayHave)
}

// Members returns the newest Raft configuration that it finds in a closed ledger, or an empty
// configuration if it finds none. It searches the log from the beginning up to the first damaged
// record. It also searches the last 16 segments. Do not call Members when repairing an open ledger.
func (r *Repair) Members() raft.ConfigurationEntry {
	rec := r.closed.rec
	newest := raft.ConfigurationEntry{ID: rec.idx.base.ID, Configuration: rec.idx.base.Configuration}
	if n := len(rec.idx.configs); n > 0 {
		newest = rec.idx.configs[n-1]
	}
	in := &Inspection{SegmentSize: r.group.segmentSize, rec: *rec}
	for _, number := range slices.Sorted(maps.Keys(rec.sizes)) {
		if number >= segmentOf(rec.idx.tip.End, in.SegmentSize) {
			in.Segments = append(in.Segments, SegmentFile{Number: number})
		}
	}
	in.Segments = in.Segments[max(len(in.Segments)-fullSegments, 0):]
	w := &walk{in: in, lost: true, scan: scanner{segmentSize: in.SegmentSize, block: readBlock}}
	w.visit = func(record Record) error {
		p, _ := decodeSpecial(record.ID, record.Kind, record.Body)
		if p.config != nil && record.ID.Index > newest.ID.Index {
			newest = *p.config
		}
		return nil
	}
	for _, s := range in.Segments {
		if w.ended || w.segment(s.Number) != nil {
			break
		}
	}
	return newest
}
