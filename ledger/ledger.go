package ledger

import (
	"errors"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/ledgerkv/ledgerkv/internal/fs"
	"github.com/ledgerkv/ledgerkv/raft"
)

// Ledger is an open ledger. The package comment says which goroutine may call what.
type Ledger struct {
	// Set by Open and never changed.
	opts        Options
	names       layout
	segmentSize uint64         // S in docs/format.md
	hard        raft.HardState // the one that Open found

	mu sync.Mutex
	// idx is guarded by mu. Only the syncer changes its epoch and base, so it reads these two without
	// mu.
	idx index
	// group is what the group file says. It is guarded in the same way: only the syncer changes it.
	group groupState
	// lastLedgerEpoch and lastBaseEpoch are the highest epochs that were ever used. New ledger
	// directories and base files get higher ones.
	lastLedgerEpoch, lastBaseEpoch uint32
	// removedSegments are segment files that are no longer part of the log, for the provisioner to
	// recycle or remove.
	removedSegments []segmentID
	// holds are the segments that holding readers are in.
	holds map[segmentID]*hold
	// oldLedgers are the epochs of ledger directories that are no longer part of the log, for the
	// provisioner to remove.
	oldLedgers []uint32
	// sidecarsFrom is the first segment whose sidecar was not removed to make room.
	sidecarsFrom uint64

	owner    ownerState
	sync     syncerState
	space    space
	files    fileCache
	shortage shortage

	// latched is the first write or flush that failed for good. Once it is set, nothing is written any
	// more.
	latched atomic.Pointer[FailedError]
	closed  atomic.Bool
}

// segmentID names a segment file, by the epoch of its ledger directory and its number.
type segmentID struct {
	epoch  uint32
	number uint64
}

// Restart is what the core is to be started from: the state that Open found. Commit is the base's
// index; the node raises it to what a machine has durably applied. It is for the goroutine that
// called Open, before any other call.
func (l *Ledger) Restart() raft.Restart {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.idx.restart(l.hard)
}

// Configurations returns copies of the base's configuration and of those in the log, ascending,
// committed or not. The first has the base's id. Any goroutine; it never touches the disk.
func (l *Ledger) Configurations() []raft.ConfigurationEntry {
	l.mu.Lock()
	defer l.mu.Unlock()
	base := raft.ConfigurationEntry{ID: l.idx.base.ID, Configuration: l.idx.base.Configuration}
	all := append([]raft.ConfigurationEntry{base}, l.idx.configs...)
	for i := range all {
		all[i].Configuration = all[i].Configuration.Clone()
	}
	return all
}

// Trims are the trim entries that the log holds, ascending, committed or not. Any goroutine.
func (l *Ledger) Trims() []TrimEntry {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.idx.trims)
}

// EngineEpoch is the epoch under which the state machine keeps its data, as the group file says.
// Any goroutine.
func (l *Ledger) EngineEpoch() uint64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return uint64(l.group.engineEpoch)
}

// SegmentSize is S, in bytes. Any goroutine.
func (l *Ledger) SegmentSize() uint64 { return l.segmentSize }

// MaxRecordSize is what the largest record may take, in bytes: S/4. Any goroutine.
func (l *Ledger) MaxRecordSize() uint32 { return uint32(min(l.segmentSize/4, maxBodyLen)) }

// Base is where the ledger begins now. Any goroutine.
func (l *Ledger) Base() raft.Base {
	l.mu.Lock()
	defer l.mu.Unlock()
	b := l.idx.base
	b.Configuration = b.Configuration.Clone()
	return b
}

// BaseID is the entry behind which the log begins, Base's ID. Any goroutine.
func (l *Ledger) BaseID() raft.EntryID {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.idx.base.ID
}

// Tip is the end of the log as the owner has built it, durable or not. Any goroutine.
func (l *Ledger) Tip() Tip {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.idx.tip
}

// Last is the last entry; the base's id when the ledger is empty. Any goroutine.
func (l *Ledger) Last() raft.EntryID { return l.Tip().ID }

// End is the position at which the last entry ends. Any goroutine.
func (l *Ledger) End() raft.Position { return l.Tip().End }

// ChecksumAt gives the header checksum of an entry, if it is the base, the last entry or in memory.
// Any goroutine; it never touches the disk.
func (l *Ledger) ChecksumAt(id raft.EntryID) (checksum uint32, ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	t, ok := l.idx.tipInMemory(id.Index)
	return t.Checksum, ok && t.ID == id
}

// tipInMemory gives the end of entry i if that is known without the disk.
func (x *index) tipInMemory(i raft.Index) (Tip, bool) {
	if i == x.tip.ID.Index {
		return x.tip, true
	}
	if i == x.base.ID.Index {
		return baseTip(x.base), true
	}
	if c, n := x.tail.find(i); c != nil {
		return c.tip(n), true
	}
	return Tip{}, false
}

// UnsyncedBytes is how many bytes of records were appended and are not known to be durable. Records
// that were truncated since count until the next flush. Any goroutine.
func (l *Ledger) UnsyncedBytes() uint64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.idx.tail.appended - l.idx.tail.synced
}

// Failed gives the error that latched the ledger, or nil. Any goroutine.
func (l *Ledger) Failed() error {
	if err := l.latched.Load(); err != nil {
		return err
	}
	return nil
}

// usable says why nothing may be written any more.
func (l *Ledger) usable() error {
	if l.closed.Load() {
		return ErrClosed
	}
	return l.Failed()
}

// fail latches the ledger, whatever the cause. It returns the error for the caller to return.
func (l *Ledger) fail(op, path string, err error) error {
	failed := &FailedError{Op: op, Path: path, Err: fs.Lost(err)}
	if l.latched.CompareAndSwap(nil, failed) {
		l.opts.Logger.Error("ledger stops", "group", uint64(l.opts.Identity.Group), "op", op, "path", path, "err", err)
	}
	return l.latched.Load()
}

// failUnlessNoSpace is fail for operations that may be repeated, which a flush may not. If space or
// something else is lacking for now, it latches nothing.
func (l *Ledger) failUnlessNoSpace(op, path string, err error) error {
	if errors.As(err, new(*NoSpaceError)) {
		return err
	}
	if errors.Is(err, fs.ErrNoSpace) {
		return &NoSpaceError{Err: err}
	}
	return l.fail(op, path, err)
}

// Close closes the files. It neither writes nor flushes. REQUIRES: the owner, the syncer and the
// provisioner have stopped; readers may still be at work and get ErrClosed.
func (l *Ledger) Close() error {
	if l.closed.Swap(true) {
		return nil
	}
	return errors.Join(l.sync.close(), l.space.close(), l.files.close())
}
