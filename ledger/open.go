package ledger

import (
	"errors"
	"fmt"
	"strings"

	"github.com/ledgerkv/ledgerkv/raft"
)

// Open opens the ledger in o.Dir, and recovers it after a crash. It first checks the directory's
// identity, and verifies the newest part of the log. For older segments it relies on their index
// files, so it does not detect every damaged record. Open writes nothing until these checks have
// passed. It then rewrites and flushes the records that were not known to be durable, and cleans up
// files left over from a crash.
//
// Open returns an *IdentityError if the directory belongs to another replica. It returns a
// *FormatError for an unsupported format, and a *CorruptionError if it finds damage. It also passes
// on errors from the file system. The error wraps fs.ErrNotExist if no ledger has been created in
// the directory; see [Create]. After an error that wraps ErrNoSpace, Open can be called again.
func Open(o Options) (*Ledger, error) {
	if err := o.validate(); err != nil {
		return nil, err
	}
	o = o.withFS()
	names := layout{o.Dir}
	g, err := readGroup(o.FS, names.group())
	if err != nil {
		return nil, err
	}
	if err := o.Identity.check(names.group(), g.id); err != nil {
		return nil, err
	}
	if o.SegmentSize != 0 && o.SegmentSize != g.segmentSize {
		return nil, &IdentityError{Path: names.group(), Field: "segment size",
			Want: fmt.Sprint(o.SegmentSize), Found: fmt.Sprint(g.segmentSize)}
	}
	o.SegmentSize = g.segmentSize
	share := tailShare{isDefault: o.TailBytes == 0}
	o = o.withDefaults()
	share.limit = o.TailBytes
	r := &recovery{fs: o.FS, names: names, group: g, progress: o.Progress}
	if err := r.run(); err != nil {
		return nil, err
	}
	if f := r.idx.formatAt(r.idx.tip.ID.Index); f > o.Format {
		return nil, &FormatError{
			Path: names.ledger(g.ledgerEpoch),
			What: fmt.Sprintf("entry format %d is active, but this program supports only up to format %d", f, o.Format),
		}
	}
	l := &Ledger{
		opts: o, names: names, segmentSize: o.SegmentSize, idx: r.idx, group: g, holds: map[segmentID]*hold{},
		tailShare: share,
		files: fileCache{
			fs: o.FS, names: names, keep: idleReadFiles(o.SegmentSize), fileBytes: pageSize + int64(o.SegmentSize),
		},
	}
	if err := l.makeDurable(r); err != nil {
		return nil, errors.Join(err, l.Close())
	}
	l.idx.durable = l.idx.tip
	return l, nil
}

// makeDurable makes the recovered state durable, and the ledger ready for use.
func (l *Ledger) makeDurable(r *recovery) error {
	l.hard = l.group.hard
	l.owner = ownerState{epoch: l.idx.epoch, lastCut: l.idx.tip}
	if err := l.syncNames(); err != nil {
		return err
	}
	if err := l.syncLengths(r); err != nil {
		return err
	}
	s := &l.sync
	s.written, s.durable, s.lastMark = r.durable, r.durable, r.mark
	f, err := l.opts.FS.Open(l.names.group())
	if err != nil {
		return err
	}
	s.groupFile = f
	if err := l.rewriteGroup(); err != nil {
		return err
	}
	if l.idx.tip.End > r.durable.End {
		l.opts.Logger.Info("entries above the durable mark are written again",
			"group_id", uint64(l.opts.Identity.Group), "mark", r.durable.ID.String(), "last", l.idx.tip.ID.String())
		if err := l.rewrite(r.durable.End, l.idx.tip.End); err != nil {
			return err
		}
		s.written = l.idx.tip
		if _, err := l.Flush(); err != nil {
			return err
		}
	}
	if err := l.Idle(); err != nil {
		return err
	}
	l.clean(r)
	l.space.epoch = l.idx.epoch
	l.space.begin(l.idx.base.Position, l.segmentSize)
	l.space.end.Store(r.provisioned())
	return nil
}

// syncNames syncs the directories in which recovery found files. The process may have been killed
// between a rename and its sync. A power failure could then lose the directory entry of a segment
// with acknowledged records.
func (l *Ledger) syncNames() error {
	for _, dir := range [...]string{l.names.dir, l.names.ledger(l.idx.epoch)} {
		if err := l.opts.FS.SyncDir(dir); err != nil {
			return l.failUnlessNoSpace("syncdir", dir, err)
		}
	}
	return nil
}

// syncLengths changes the length of each file that holds space for the log, and changes it back, so
// that the next flush makes it durable. An earlier flush may have failed before the process exited,
// and the kernel considers a length durable if it has not changed since (docs/internals/format/directory.md, assumption
// 4).
func (l *Ledger) syncLengths(r *recovery) error {
	for number := r.lastSegment(); ; number++ {
		size, ok := r.sizes[number]
		if !ok {
			return nil
		}
		path := r.path(number)
		f, err := l.opts.FS.Open(path)
		if err == nil {
			err = errors.Join(f.Truncate(size+pageSize), f.Truncate(size), f.Close())
		}
		if err != nil {
			return l.failUnlessNoSpace("truncate", path, err)
		}
	}
}

// rewriteGroup rewrites and flushes the current slots. If the process was killed, they may be only
// in the page cache, and a vote that has been seen must not be forgotten. The log can have a later
// term than the group file, because the two are not flushed together. No vote was cast in that
// term, so it is recorded without one.
func (l *Ledger) rewriteGroup() error {
	path := l.names.group()
	if err := writeGroupSlots(l.sync.groupFile, &l.group); err != nil {
		return l.failUnlessNoSpace("write", path, err)
	}
	if err := l.datasync(l.sync.groupFile, path); err != nil {
		return err
	}
	if last := l.idx.tip.ID.Term; last > l.hard.Term {
		l.hard.Term, l.hard.Vote = last, raft.None
		l.sync.hard = &l.hard
		return l.flushGroup(func(*groupState) {})
	}
	return nil
}

// rewrite writes the log's bytes in [from, to) again, as they were read, in whole pages with zeros
// after to.
func (l *Ledger) rewrite(from, to raft.Position) error {
	buf := make([]byte, readBlock)
	for pos := pageFloor(from); pos < to; {
		number := segmentOf(pos, l.segmentSize)
		boundary := raft.Position((number + 1) * l.segmentSize)
		end := min(pageCeil(to), boundary, pos+readBlock)
		if number < segmentOf(l.idx.base.Position, l.segmentSize) {
			pos = boundary
			continue
		}
		wf, err := l.openWrite(number)
		if err != nil {
			return err
		}
		b := buf[:end-pos]
		n, err := wf.f.ReadAt(b, fileOffset(pos, l.segmentSize))
		if n < len(b) && pos+raft.Position(n) < to {
			return l.failUnlessNoSpace("read", wf.path, errors.Join(err, fmt.Errorf("%d bytes of %d", n, len(b))))
		}
		clear(b[min(n, len(b)):])
		if end > to {
			clear(b[to-pos:])
		}
		if _, err := wf.f.WriteAt(b, fileOffset(pos, l.segmentSize)); err != nil {
			return l.failUnlessNoSpace("write", wf.path, err)
		}
		wf.dirty = true
		pos = end
	}
	return nil
}

// clean removes the leftovers of a crash, or queues them for the provisioner. Files that can't be
// removed are left for later.
func (l *Ledger) clean(r *recovery) {
	l.lastLedgerEpoch, l.lastBaseEpoch = l.group.ledgerEpoch, l.group.baseEpoch
	entries, err := l.opts.FS.List(l.names.dir)
	if err != nil {
		l.opts.Logger.Warn("leftovers stay until the next start", "path", l.names.dir, "err", err)
		return
	}
	for _, name := range entries {
		var epoch uint32
		path := l.names.dir + "/" + name
		switch {
		case strings.HasSuffix(name, ".tmp"):
			l.removeOld(path)
		case scanName(name, "base-%08x", &epoch) && epoch != l.group.baseEpoch:
			l.lastBaseEpoch = max(l.lastBaseEpoch, epoch)
			l.removeOld(path)
		case scanName(name, "ledger-%08x", &epoch) && epoch != l.group.ledgerEpoch:
			l.lastLedgerEpoch = max(l.lastLedgerEpoch, epoch)
			l.oldLedgers = append(l.oldLedgers, epoch)
		}
	}
	for _, name := range r.unneeded {
		l.removeOld(l.names.ledger(l.idx.epoch) + "/" + name)
	}
	for _, f := range r.below {
		l.removedSegments = append(l.removedSegments, segmentID{epoch: l.idx.epoch, number: f})
	}
}

// scanName parses the number in a file name, which must match the format exactly.
func scanName[T uint32 | uint64](name, format string, n *T) bool {
	_, err := fmt.Sscanf(name, format, n)
	return err == nil && fmt.Sprintf(format, *n) == name
}
