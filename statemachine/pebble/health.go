package pebble

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/statemachine"
)

// health tracks a store's background work: whether it has failed permanently, how often it has
// failed for lack of space, and how far it is behind. Pebble reports to it through events and its
// logger while holding its own locks. So no method blocks or calls back into Pebble, unless its
// comment says so.
type health struct {
	dir    string
	logger *slog.Logger
	// stopBytes is where folds begin to wait, and so is stopSublevels.
	stopBytes     int64
	stopSublevels atomic.Int64
	retry         time.Duration

	fatal atomic.Pointer[failure] // set once, under writing
	// writing is read-locked during each file change, so that fatal is set between two changes.
	writing sync.RWMutex
	// load is what the engines hold, and commits counts their commits.
	load    heldLoad
	commits atomic.Uint64
	// written counts the bytes that Pebble has got. flushing and flushed are its values when the last flush began and
	// when the last flush that succeeded began: the bytes after flushed wait for the disk, give or take a memtable.
	written       atomic.Int64
	flushing      atomic.Int64
	flushed       atomic.Int64
	awaited       atomic.Int64 // folds wait until flushed reaches it; see Store.noteBatch
	sublevels     atomic.Int64 // of L0, as of the last check
	compacting    atomic.Int64 // the compactions in progress
	failing       atomic.Bool  // the last background job hit a temporary failure, such as a full disk
	failures      atomic.Int64 // total number of such failures
	retryingReads atomic.Int64 // writers that wait until they can read

	// waiters counts the calls that wait for a fold, a flush or a compaction.
	waiters atomic.Int32
	// searches counts the gets and ranges that have read Pebble.
	searches atomic.Int64

	abandoned atomic.Bool // set once nobody waits for Pebble's Open any more

	stopping chan struct{} // closed by Stop, which ends all waits for the disk
	closing  chan struct{} // closed when the store begins to close

	mu              sync.Mutex
	changed         chan struct{} // closed and replaced at each change
	lastShortageErr error         // the latest temporary failure
}

// failure is an error that is the same for every caller.
type failure struct{ err error }

func newHealth(dir string, opts Options) *health {
	h := &health{
		dir:       dir,
		logger:    opts.Logger,
		stopBytes: stopMemTables * opts.MemTableBytes,
		retry:     retryInterval,
		stopping:  make(chan struct{}),
		closing:   make(chan struct{}),
		changed:   make(chan struct{}),
	}
	h.load.limits = newHeldLimits(opts.heldUnit())
	h.stopSublevels.Store(stopSublevels)
	if opts.NoCompactions {
		h.stopSublevels.Store(math.MaxInt64) // or commits would wait for ever
	}
	return h
}

// err returns the error that stopped the store, or nil.
func (h *health) err() error {
	if f := h.fatal.Load(); f != nil {
		return f.err
	}
	return nil
}

// fail stops the store. Only the first cause is kept.
func (h *health) fail(cause error) error {
	f := &failure{err: fmt.Errorf("%w: %s: %w", statemachine.ErrFailed, h.dir, cause)}
	h.writing.Lock()
	first := h.fatal.CompareAndSwap(nil, f)
	h.writing.Unlock()
	if first {
		h.logger.Error("the store has failed", "dir", h.dir, "error", cause)
		h.signal()
	}
	return h.err()
}

// check converts an error that Pebble returned to a reader or writer into one of ours. Damage stops
// the store. A temporary error, such as a file that can't be opened for now, does not.
func (h *health) check(err error) error {
	switch {
	case err == nil || h.err() != nil:
		return h.err()
	case errors.Is(err, ErrNoSpace):
		return err
	case isTemporary(err):
		return &shortageError{h.dir, err}
	case isCorruption(err):
		return h.corrupt("", err)
	default:
		return h.fail(err)
	}
}

// retryRead retries a writer's read for as long as it fails with ErrNoSpace, because half a batch
// can't be committed. do must return errors that check has converted.
func (h *health) retryRead(do func() error) error {
	err := do()
	if !errors.Is(err, ErrNoSpace) {
		return err
	}
	h.recordShortage(err)
	h.retryingReads.Add(1)
	defer h.retryingReads.Add(-1)
	h.logger.Warn("a write waits for data that is temporarily unreadable", "dir", h.dir, "error", err)
	for ; errors.Is(err, ErrNoSpace); err = do() {
		h.recordShortage(err)
		select {
		case <-time.After(h.retry):
		case <-h.closing:
			return statemachine.ErrClosed
		case <-h.stopping:
			return statemachine.ErrClosed
		}
	}
	return err
}

// corrupt stops the store because a file is damaged. An empty path means some file in the store's
// directory.
func (h *health) corrupt(path string, err error) error {
	if path == "" {
		path = h.dir
		var info *pebble.DataCorruptionInfo
		if info = pebble.ExtractDataCorruptionInfo(err); info != nil {
			path = info.Path
		}
	}
	return h.fail(&CorruptionError{Path: path, Err: err})
}

// failed notes that a background job of Pebble failed, or one of its writes. Pebble tries the job
// again.
func (h *health) failed(err error) {
	switch {
	case errors.Is(err, pebble.ErrCancelledCompaction):
	case isTemporary(err):
		h.recordShortage(&shortageError{h.dir, err})
		h.failures.Add(1)
		if !h.failing.Swap(true) {
			h.logger.Warn("the store can't write for now; writes wait until the shortage ends",
				"dir", h.dir, "cause", fs.Shortage(err), "error", err)
		}
		h.signal()
	case isCorruption(err):
		_ = h.corrupt("", err)
	default:
		_ = h.fail(err)
	}
}

// recordShortage records the latest temporary failure.
func (h *health) recordShortage(lack error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.lastShortageErr = lack
}

// lastShortage returns the latest temporary failure.
func (h *health) lastShortage() error {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.lastShortageErr
}

// succeeded notes that a background job has succeeded.
func (h *health) succeeded() {
	if h.failing.Swap(false) {
		h.logger.Info("the store has resumed writing", "dir", h.dir)
	}
	h.signal()
}

// signal wakes all waiters.
func (h *health) signal() {
	h.mu.Lock()
	defer h.mu.Unlock()
	close(h.changed)
	h.changed = make(chan struct{})
}

// watch returns a channel that is closed at the next change.
func (h *health) watch() <-chan struct{} {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.changed
}

func (h *health) isClosing() bool {
	select {
	case <-h.closing:
		return true
	default:
		return false
	}
}

// awaitsFlush reports whether Pebble has too much in memory for another fold.
func (h *health) awaitsFlush() bool {
	flushed := h.flushed.Load()
	return h.written.Load()-flushed >= h.stopBytes || flushed < h.awaited.Load()
}

// isBehind reports whether folds have to wait for flushes or compactions.
func (h *health) isBehind() bool {
	return h.awaitsFlush() || h.sublevels.Load() >= h.stopSublevels.Load()
}

// stopsCommits reports whether commits have to wait. Pebble's state counts too, because foldUpTo lowers the load
// without waiting for compactions, and even on a full disk.
func (h *health) stopsCommits() bool {
	isTooDeep := h.sublevels.Load() > h.stopSublevels.Load()
	cannotFlush := h.failing.Load() && h.awaitsFlush()
	return h.load.reaches(loadFull) || isTooDeep || cannotFlush
}

// noFailureLimit is a count of out-of-space failures that is never reached; see waitWhile.
const noFailureLimit = math.MaxInt64

// waitWhile blocks until background work has ended a condition, so that Pebble never has to block a writer
// itself. A writer that waits here can be told that the store has failed or is closing. It is told
// that the disk is full once the count of out-of-space failures exceeds failures.
func (h *health) waitWhile(blocked func() bool, failures int64) error {
	for {
		changed := h.watch()
		if err := h.err(); err != nil {
			return err
		}
		if h.isClosing() {
			return statemachine.ErrClosed
		}
		if !blocked() {
			return nil
		}
		if h.failures.Load() > failures {
			return h.lastShortage()
		}
		select {
		case <-changed:
		case <-h.closing:
		case <-h.stopping:
			return statemachine.ErrClosed
		}
	}
}

// pause briefly blocks a background job's goroutine after a temporary failure, because Pebble would
// retry immediately and endlessly.
func (h *health) pause() {
	if h.failing.Load() {
		h.wait()
	}
}

// wait blocks for a moment, or until the store closes.
func (h *health) wait() { h.sleep(h.retry) }

// sleep blocks for a time, or until the store closes.
func (h *health) sleep(d time.Duration) {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-h.closing:
	}
}

// Infof, Errorf and Fatalf make health Pebble's logger.
func (h *health) Infof(format string, args ...any) {
	if h.logger.Enabled(context.Background(), slog.LevelDebug) {
		h.logger.Debug(fmt.Sprintf(format, args...), "dir", h.dir)
	}
}

// Errorf logs an error that Pebble also returns or reports by an event.
func (h *health) Errorf(format string, args ...any) {
	h.logger.Warn(fmt.Sprintf(format, args...), "dir", h.dir)
}

// Fatalf is called where Pebble expects the process to exit: a write of its manifest failed,
// leaving the file's contents unknown, or an invariant is broken. Fatalf stops the store instead,
// and with it all writes to its directory. It blocks if Open was abandoned.
func (h *health) Fatalf(format string, args ...any) {
	stop := &fatalError{message: fmt.Sprintf(format, args...)}
	for _, arg := range args {
		if err, ok := arg.(error); ok {
			stop.cause = err
		}
	}
	_ = h.fail(stop)
	if h.abandoned.Load() {
		// Pebble repeats a flush without output at once, and makes no write at which disk.gate could stop it.
		<-h.closing
	}
}

// fatalError is an error that Pebble reported through Fatalf.
type fatalError struct {
	message string
	cause   error // nil if there was none among the arguments
}

func (e *fatalError) Error() string { return e.message }

func (e *fatalError) Unwrap() error { return e.cause }

// listener returns the handlers for the events that health tracks. wake is called for each finished
// flush and compaction.
func (h *health) listener(wake func()) *pebble.EventListener {
	return &pebble.EventListener{
		BackgroundError: h.failed,
		DataCorruption: func(info pebble.DataCorruptionInfo) {
			if !isTemporary(info.Details) {
				_ = h.corrupt(info.Path, info.Details)
			}
		},
		FlushBegin: func(pebble.FlushInfo) { h.flushing.Store(h.written.Load()) },
		FlushEnd: func(info pebble.FlushInfo) {
			if info.Err == nil {
				h.flushed.Store(h.flushing.Load())
				h.succeeded()
			}
			wake()
		},
		CompactionBegin: func(pebble.CompactionInfo) { h.compacting.Add(1) },
		CompactionEnd: func(info pebble.CompactionInfo) {
			h.compacting.Add(-1)
			if info.Err == nil {
				h.signal()
			}
			wake()
		},
	}
}
