package ledger

import (
	"errors"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/raft"
)

// Ledger is a replica's log on disk, as returned by Open. Three goroutines modify a Ledger. The
// owner appends and truncates entries in memory. The syncer writes those changes to disk. The
// provisioner preallocates space and removes old files. The package comment lists the methods that
// each goroutine may call.
type Ledger struct {
	// Set by Open and never changed.
	opts        Options
	names       layout
	segmentSize uint64         // S in docs/internals/format.md
	hard        raft.HardState // as recovered by Open

	mu sync.Mutex
	// idx is guarded by mu. Only the syncer changes its epoch and base, so it reads these two without
	// mu.
	idx index
	// group is the content of the group file. It is guarded in the same way: only the syncer
	// changes it.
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
	// sidecarsFrom is the first segment whose sidecar was not removed to free disk space.
	sidecarsFrom uint64
	tailShare    tailShare

	owner    ownerState
	sync     syncerState
	space    space
	files    fileCache
	shortage shortage
	headroom headroom

	// latched is the first permanent failure of a write or flush. Once it is set, nothing more is
	// written.
	latched atomic.Pointer[FailedError]
	closed  atomic.Bool
}

// segmentID names a segment file, by the epoch of its ledger directory and its number.
type segmentID struct {
	epoch  uint32
	number uint64
}

// Restart returns the recovered state to pass to [raft.New]. It does not restart anything. The
// result's Commit is the index of the log's base (see [Ledger.Base]). The result's hard state is
// the one that Open recovered, so call Restart before a new hard state is written.
func (l *Ledger) Restart() raft.Restart {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.idx.restart(l.hard)
}

// Configurations returns the log's Raft configurations. The first element is the configuration in
// effect where the log begins, and its ID is [Ledger.BaseID]. The other elements are the
// configuration entries in the log, whether committed or not. The results are copies.
// Configurations is safe for concurrent use and never reads the disk.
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

// Trims returns the entries that request a trim of the log (see [TrimEntry]), in order, whether
// committed or not. It is safe for concurrent use.
func (l *Ledger) Trims() []TrimEntry {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.idx.trims)
}

// EngineEpoch returns the number that identifies the active copy of the state machine's data on
// disk. It is safe for concurrent use.
func (l *Ledger) EngineEpoch() uint64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return uint64(l.group.engineEpoch)
}

// SegmentSize returns the size of a segment in bytes. It is safe for concurrent use.
func (l *Ledger) SegmentSize() uint64 { return l.segmentSize }

// MaxRecordSize returns the maximum size of a record in bytes. The maximum is a quarter of the
// segment size, capped at just under 2 GiB. MaxRecordSize is safe for concurrent use.
func (l *Ledger) MaxRecordSize() uint32 { return uint32(min(l.segmentSize/4, maxBodyLen)) }

// Base describes the entry just before the log's first entry, such as the last entry that was
// trimmed. In a new log, the base has index 0. Base is safe for concurrent use.
func (l *Ledger) Base() raft.Base {
	l.mu.Lock()
	defer l.mu.Unlock()
	b := l.idx.base
	b.Configuration = b.Configuration.Clone()
	return b
}

// BaseID returns the ID of the entry just before the log's first entry; see [Ledger.Base]. It is
// safe for concurrent use.
func (l *Ledger) BaseID() raft.EntryID {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.idx.base.ID
}

// Tip returns the end of the log, including entries that are not durable yet. It is safe for
// concurrent use.
func (l *Ledger) Tip() Tip {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.idx.tip
}

// Last returns the ID of the last entry, or [Ledger.BaseID] if the ledger is empty. It is safe for
// concurrent use.
func (l *Ledger) Last() raft.EntryID { return l.Tip().ID }

// End returns the position at which the last entry ends. It is safe for concurrent use.
func (l *Ledger) End() raft.Position { return l.Tip().End }

// ChecksumAt returns an entry's header checksum (Record.Checksum), if the checksum is in memory.
// Otherwise ok is false. The checksums of the last entry and of [Ledger.Base] are always in memory.
// ChecksumAt is safe for concurrent use and never reads the disk.
func (l *Ledger) ChecksumAt(id raft.EntryID) (checksum uint32, ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	t, ok := l.idx.tipInMemory(id.Index)
	return t.Checksum, ok && t.ID == id
}

// tipInMemory returns the end of entry i if that is known without reading the disk.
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

// UnsyncedBytes returns the size of the appended records that are not known to be durable. Removing
// such records with Truncate does not lower the result. UnsyncedBytes is safe for concurrent use.
func (l *Ledger) UnsyncedBytes() uint64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.idx.tail.appended - l.idx.tail.synced
}

// Failed returns the [FailedError] that has permanently stopped writes to the ledger, or nil. It is
// safe for concurrent use.
func (l *Ledger) Failed() error {
	if err := l.latched.Load(); err != nil {
		return err
	}
	return nil
}

// usable returns the error that prevents further writes, or nil.
func (l *Ledger) usable() error {
	if l.closed.Load() {
		return ErrClosed
	}
	return l.Failed()
}

// fail stops the ledger permanently, whatever the cause, and returns the error to report.
func (l *Ledger) fail(op, path string, err error) error {
	failed := &FailedError{Op: op, Path: path, Err: fs.Lost(err)}
	if l.latched.CompareAndSwap(nil, failed) {
		l.opts.Logger.Error("ledger stops", "group_id", uint64(l.opts.Identity.Group),
			"op", op, "path", path, "err", err)
	}
	return l.latched.Load()
}

// failUnlessNoSpace is fail for operations that can be retried, which a flush cannot. A temporary
// shortage of space or another resource does not stop the ledger.
func (l *Ledger) failUnlessNoSpace(op, path string, err error) error {
	if errors.As(err, new(*noSpaceError)) {
		return err
	}
	if errors.Is(err, fs.ErrNoSpace) {
		return &noSpaceError{Err: err}
	}
	return l.fail(op, path, err)
}

// Close closes the files, without writing or flushing. The owner, syncer and provisioner goroutines
// (see [Ledger]) must have stopped. Readers may still be active. They get ErrClosed when they need
// to open a segment file.
func (l *Ledger) Close() error {
	if l.closed.Swap(true) {
		return nil
	}
	l.releaseTail(0)
	return errors.Join(l.sync.close(), l.space.close(), l.files.close())
}
