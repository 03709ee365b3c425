package pebble

import (
	"cmp"
	"errors"
	"fmt"
	iofs "io/fs"
	"runtime"
	"slices"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2"

	"github.com/ledgerkv/ledgerkv/statemachine"
)

// checkpointName names the database in a checkpoint's directory, by group and epoch. Its tables may
// also hold parts of other namespaces.
const checkpointName = "pebble-%x-%x"

// Checkpoint durably links the engine's files into dir, an empty directory. It returns the applied index of the state
// in those files, and roughly the size of that state's snapshot. It may be called while batches are committed, and
// blocks on disk I/O.
//
// The state may lack recent commits; see statemachine.Checkpointer. Call Flush first to include them.
//
// The error is errors.ErrUnsupported if dir can't have hard links to the database. After any error,
// remove dir. A failure to write to dir does not affect the engine.
func (e *Engine) Checkpoint(dir string) (applied statemachine.Index, bytes uint64, err error) {
	files := e.store.files.disk.FS
	_, err = files.Stat(dir)
	// Windows can't remove any link to a file that is open.
	if errors.Is(err, iofs.ErrNotExist) || runtime.GOOS == "windows" {
		return 0, 0, errors.ErrUnsupported
	}
	if err := e.flushForCheckpoint(); err != nil {
		return 0, 0, err
	}
	if err := e.linkFiles(&checkpointFiles{FS: files, dir: files.PathJoin(dir)}); err != nil {
		return 0, 0, err
	}
	folded, _ := e.held.extent() // The files have no later commit.
	raise(&e.checkpoints.covered, folded.commit)
	linked, err := openCheckpoint(dir, Options{FS: files})
	if err != nil {
		return 0, 0, err
	}
	defer linked.store.db.Close() // nothing was written
	bytes, err = linked.versionBytes()
	raise(&e.durable, uint64(linked.Applied()))
	return linked.Applied(), bytes, err
}

// checkpointMarks are the commits that the next checkpoint must include, and the one that it must exceed.
type checkpointMarks struct {
	// asked is the last commit before the previous call of Checkpoint. covered is the last one in any snapshot.
	asked, covered atomic.Uint64
}

// flushForCheckpoint flushes what Pebble has, and as few held commits as statemachine.Checkpointer allows. The history
// of the others may expire before they have to reach Pebble.
func (e *Engine) flushForCheckpoint() error {
	if err := e.enter(); err != nil {
		return err
	}
	s := e.store
	defer s.leave()
	folded, last := e.held.extent()
	needed := max(e.checkpoints.asked.Swap(last.commit), e.checkpoints.covered.Load()+1)
	if last.bytes-folded.bytes < uint64(s.memTableBytes) {
		needed = last.commit // Little is gained by leaving so few out.
	}
	if err := e.foldUpTo(needed, s.health.closing); err != nil {
		return err
	}
	return e.flushStored()
}

// linkFiles has Pebble write a checkpoint. Pebble waits for any write to its manifest, which lasts as
// long as the disk is full, or until a failed store is closed. The caller does not wait for that.
func (e *Engine) linkFiles(to *checkpointFiles) error {
	if err := e.enter(); err != nil {
		return err
	}
	s := e.store
	if !s.checkpoint.CompareAndSwap(nil, to) {
		s.leave()
		return errors.New("statemachine/pebble: another checkpoint is still being made")
	}
	done := make(chan struct{})
	attempt := forced{done: done, failures: s.health.failures.Load()}
	var result error
	go func() {
		defer close(done)
		defer s.leave() // Close waits for it.
		defer s.checkpoint.Store(nil)
		span := []pebble.CheckpointSpan{{Start: e.ns.table(tableStart), End: e.ns.table(tableEnd)}}
		dir := to.PathJoin(to.dir, fmt.Sprintf(checkpointName, e.at.group, e.at.epoch))
		result = s.db.Checkpoint(dir, pebble.WithRestrictToSpans(span))
	}()
	if err := s.await(attempt, s.health.closing); err != nil {
		to.fail(err)
		return err
	}
	return cmp.Or(to.err(), result)
}

// versionBytes estimates the size of the versions that are not deleted. The limit of a store's history
// grows with it, so counting garbage, as Size does, would let the history grow without bound.
func (e *Engine) versionBytes() (uint64, error) {
	levels, err := e.store.db.SSTables(pebble.WithProperties(), pebble.WithApproximateSpanBytes(),
		pebble.WithKeyRangeFilter(e.lower, e.upper))
	var bytes, puts, deletes float64
	for _, t := range slices.Concat(levels...) {
		share := min(float64(t.ApproximateSpanBytes)/float64(max(t.Size, 1)), 1)
		p := t.Properties
		bytes += share * float64(p.RawKeySize+p.RawValueSize)
		puts += share * float64(p.NumEntries-p.NumDeletions)
		deletes += share * float64(p.NumDeletions)
	}
	return uint64(bytes * max(puts-deletes, 0) / max(puts, 1)), err
}
