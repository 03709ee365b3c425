package ledger

import (
	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/raft"
)

// Trim removes the log's oldest segments. It keeps the segment that holds entry keepFrom-1, and all
// later segments. Trim returns the log's new base, which describes the last removed entry. Pass the
// base to [raft.Core.Compacted]. All entries before keepFrom must be committed. The segment with
// the last durable entry is always kept. Trim returns false if there is no segment to remove. It
// also removes nothing and returns false if the replica does not know who the group's members were
// at the last entry to be removed.
//
// When Trim succeeds, the trim is durable. Reading a removed entry then fails with a
// *CompactedError. As an exception, a reader from [Ledger.HoldingReader] can finish reading its
// current segment. [Ledger.Provision] later deletes or recycles the files of the removed segments.
//
// An error that wraps ErrNoSpace leaves the log untrimmed. A *FailedError means that the ledger has
// stopped. Only the syncer, the goroutine that calls [Ledger.Flush], may call Trim.
func (l *Ledger) Trim(keepFrom raft.Index) (raft.Base, bool, error) {
	if err := l.usable(); err != nil {
		return raft.Base{}, false, err
	}
	l.mu.Lock()
	b, gone, ok := l.planTrim(keepFrom)
	l.mu.Unlock()
	if !ok {
		return b, false, nil
	}
	err := l.moveBase(b, gone)
	b.Configuration = b.Configuration.Clone()
	return b, err == nil, err
}

// moveBase makes b the base, durably. gone are segments whose sidecars may be removed for space.
func (l *Ledger) moveBase(b raft.Base, gone []uint64) error {
	l.mu.Lock()
	l.lastBaseEpoch++
	epoch := l.lastBaseEpoch
	l.mu.Unlock()
	if err := l.moveMark(); err != nil {
		return err
	}
	if err := l.writeBase(epoch, b, gone); err != nil {
		return err
	}
	old := l.group.baseEpoch
	if err := l.flushGroup(func(g *groupState) { g.baseEpoch = epoch }); err != nil {
		return err
	}
	l.mu.Lock()
	l.keepHead(b)
	for _, s := range l.idx.rebase(b) {
		if s.number < segmentOf(b.Position, l.segmentSize) {
			l.discard(s)
		}
	}
	l.mu.Unlock()
	l.opts.Logger.Info("log trimmed", "group_id", uint64(l.opts.Identity.Group), "first", uint64(b.ID.Index)+1)
	l.removeOld(l.names.base(old))
	return nil
}

// moveMark makes the mark durable in the segment with the last durable entry, which is kept. The
// current mark may be in a segment that is about to be removed. Without it, a mark from before a
// truncation would become current again.
func (l *Ledger) moveMark() error {
	s := &l.sync
	wf, err := l.openWrite(lastSegmentOf(s.durable.End, l.idx.base.Position, l.segmentSize))
	if err != nil {
		return err
	}
	if err := l.writeMark(wf, markOf(s.lastMark.truncations, s.durable)); err != nil {
		return err
	}
	return l.datasync(wf.f, wf.path)
}

// planTrim returns the base that a trim would create, and the numbers of the segments that it would
// remove. While a truncation has not reached the files, the segment with the entry before it is
// kept, because the Write with the truncation needs it. The first entry that is kept is below
// keepFrom, and therefore committed. It can no longer be replaced, so the base may record where it
// begins. REQUIRES: the mutex, and that the caller is the syncer.
func (l *Ledger) planTrim(keepFrom raft.Index) (b raft.Base, gone []uint64, ok bool) {
	x, durable := &l.idx, l.sync.durable.ID
	if x.truncations != l.sync.truncations {
		keepFrom = min(keepFrom, x.truncatedFrom)
	}
	n := lastWhere(len(x.segs), func(n int) bool {
		first := x.segs[n].first.Index
		return first < keepFrom && first <= durable.Index
	})
	if n == 0 {
		return b, nil, false
	}
	for _, s := range x.segs[:n] {
		gone = append(gone, s.number)
	}
	b = x.baseAt(x.segs[n-1].tip)
	if len(b.Configuration.Members) == 0 {
		return b, nil, false // a base must name the members, but only an entry that is kept does
	}
	// The base lies at the start of the first segment that is kept, after the previous one's filler.
	b.Position = raft.Position(x.segs[n].number * l.segmentSize)
	return b, gone, true
}

// writeBase durably writes a base file. On a full disk, it gets the space by deleting the sidecars
// of the segments that will be removed.
func (l *Ledger) writeBase(epoch uint32, b raft.Base, gone []uint64) error {
	path := l.names.base(epoch)
	err := l.retryAfterFreeing(gone, func() error {
		return fs.WriteFileAtomic(l.opts.FS, l.names.dir, path, encodeBase(b))
	})
	if err != nil {
		l.removeOld(path + ".tmp")
		return l.failUnlessNoSpace("write", path, err)
	}
	return nil
}

// retryAfterFreeing calls write. If the disk is full, it removes files that can be recreated, and calls
// write once more. Those are the segment files kept for recycling, and the sidecars of the given
// segments. The space's lock keeps the provisioner from using the freed space.
func (l *Ledger) retryAfterFreeing(segments []uint64, write func() error) error {
	if err := write(); !fs.IsFull(err) {
		return err
	}
	p := &l.space
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, number := range segments {
		l.mu.Lock()
		l.sidecarsFrom = max(l.sidecarsFrom, number+1)
		l.mu.Unlock()
		l.removeOld(l.names.sidecar(p.epoch, number))
	}
	l.unlinkSpares()
	return write()
}

// RemoveSpares frees disk space by deleting the files of trimmed segments that the ledger has kept
// for reuse. It reports whether it deleted any. Only the provisioner, the goroutine that calls
// [Ledger.Provision], may call RemoveSpares.
func (l *Ledger) RemoveSpares() bool {
	l.space.mu.Lock()
	defer l.space.mu.Unlock()
	if len(l.space.spare) == 0 || l.usable() != nil {
		return false
	}
	l.unlinkSpares()
	return true
}

// unlinkSpares removes the spare files at once. REQUIRES: the space's lock.
func (l *Ledger) unlinkSpares() {
	for _, d := range l.space.spare {
		l.removeOld(l.names.segment(d.epoch, d.number))
		l.files.retire(d) // an open file takes space
	}
	l.space.spare = nil
}

// removeOld removes an obsolete file. If that fails, the next start removes it.
func (l *Ledger) removeOld(path string) {
	if err := removeIfThere(l.opts.FS, path); err != nil {
		l.opts.Logger.Warn("leftover stays until the next start", "path", path, "err", err)
	}
}
