package pebble

import (
	"cmp"
	"slices"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/batchrepr"

	"github.com/ledgerkv/ledgerkv/statemachine"
)

const (
	// recordOverhead is about how much larger a record is in a batch than in the log.
	recordOverhead = 16
	// smallBatch is the size up to which a fold's batch is on the heap.
	smallBatch = 256 << 10
	// foldStep is how many versions are about a millisecond of work.
	foldStep = 4096
)

// fold builds the batch of one fold.
type fold struct {
	engine *Engine
	// needed is the argument of Engine.fold. No reader needs the history up to floor.
	needed uint64
	floor  statemachine.Revision
	// start is the last commit that Pebble has, and end the last one in the batch. marks are those after end, up to
	// the first cut. later is set if the engine holds commits after those.
	start, end mark
	marks      []mark
	later      bool
	versions   versionList
	// swept is how far history is removed with the batch.
	swept sweepPoint

	batch   *pebble.Batch
	release func()
	deletes uint64
	// omitted has a bit for each version from start on, which is set if the batch leaves it out.
	omitted []uint64
	block   blockBuilder
	log     logReader
	scratch []byte
	pacer   *pacer
}

// newFold begins a fold. REQUIRES: lockFolds, without which another fold could free the versions.
func (e *Engine) newFold(needed uint64) *fold {
	f := &fold{engine: e, needed: needed, pacer: newPacer(e.store.health)}
	f.swept, f.floor = e.floor()
	h := &e.held
	h.mu.RLock()
	defer h.mu.RUnlock()
	f.start, f.end, f.versions = h.folded, h.folded, h.versions
	f.marks = slices.Clone(h.marks)
	if len(h.cuts) > 0 { // The first is the oldest.
		f.marks = slices.DeleteFunc(f.marks, func(m mark) bool { return m.commit > h.cuts[0].commit })
	}
	f.later = len(f.marks) < len(h.marks)
	return f
}

// remains reports whether there is work beyond end and swept.
func (f *fold) remains() bool {
	holds := len(f.marks) > 0 || f.later
	return f.swept.revision < f.floor || (holds && f.end.commit < f.needed)
}

// build fills the batch. Its errors are Pebble's and the log's.
func (f *fold) build() error {
	limit := f.engine.store.health.load.batchLimit()
	stored := min(f.floor, f.start.revision)
	f.allocate(limit, f.swept.revision < stored)
	// A delete is no larger than the record that it removes, so half of each batch keeps up with any writer. The other
	// half can't be less than one mark.
	share := limit / 2
	if len(f.marks) > 0 {
		first := f.marks[0]
		share = max(share, int(first.bytes-f.start.bytes+recordOverhead*(first.versions-f.start.versions)))
	}
	if err := f.sweepStored(stored, share); err != nil {
		return err
	}
	// While Pebble has older versions of a key, leaving out the delete that hides them would bring them back.
	expired := f.floor
	if f.swept.revision < stored {
		expired = 0
	}
	f.chooseVersions(expired, limit)
	if err := f.addVersions(expired); err != nil {
		return err
	}
	if expired > f.start.revision {
		f.swept = sweepPoint{revision: min(expired, f.end.revision)}
	}
	// The history up to the floor may be gone, although the compaction that allows that is a later commit.
	at, ns := f.end.state, f.engine.ns
	at.compacted = max(at.compacted, min(f.floor, at.revision))
	return cmp.Or(f.batch.Set(ns.table(tableSwept), appendSwept(nil, f.swept.revision), nil),
		f.batch.Set(ns.table(tableMeta), appendState(nil, at), nil))
}

// allocate makes the batch. A large one is outside the heap, so that its memory is returned at once.
func (f *fold) allocate(limit int, sweeps bool) {
	f.batch = new(pebble.Batch)
	size := 0
	if n := len(f.marks); n > 0 {
		size = 2 * int(min(f.marks[n-1].bytes-f.start.bytes, uint64(limit)))
	}
	if sweeps {
		size += limit
	}
	if size > smallBatch {
		var memory []byte
		memory, f.release = allocate[byte](f, size)
		_ = f.batch.SetRepr(memory[:batchrepr.HeaderLen]) // An empty batch is valid.
	}
}

func (f *fold) close() {
	if f.release != nil {
		f.release()
	}
}

// chooseVersions moves end forward until the batch would be full, and finds the versions to leave out: those that
// are replaced or deleted by the revision expired, and the unversioned records that are replaced at all.
func (f *fold) chooseVersions(expired statemachine.Revision, limit int) {
	size := f.batch.Len()
	for len(f.marks) > 0 {
		isFull := size >= limit && f.end != f.start // Each fold takes at least one mark, or the sweep could starve it.
		isDue := f.end.commit < f.needed || f.end.revision < expired
		if isFull || !isDue {
			return
		}
		m := f.marks[0]
		words := int(m.versions-f.start.versions+63) / 64
		f.omitted = append(f.omitted, make([]uint64, words-len(f.omitted))...)
		for n := f.end.versions; n < m.versions; n++ {
			v := f.versions.at(n)
			size += int(v.size) + recordOverhead
			isVersion := v.flags.table() == heldVersions
			if isVersion && v.rev > expired {
				continue
			}
			if previous, held := f.versions.previous(n); held {
				size -= f.omit(previous)
			}
			if isVersion && v.flags.deleted() {
				size -= f.omit(n) / 2 // The delete of the replaced version may take its place.
			}
		}
		if m.versions/(8*foldStep) != f.end.versions/(8*foldStep) {
			f.pacer.endStep()
		}
		f.end, f.marks = m, f.marks[1:]
	}
}

func (f *fold) omits(n uint64) bool {
	i := n - f.start.versions
	return f.omitted[i/64]&(1<<(i%64)) != 0
}

// omit leaves a version out, and returns the bytes that this saves.
func (f *fold) omit(n uint64) int {
	if f.omits(n) {
		return 0
	}
	i := n - f.start.versions
	f.omitted[i/64] |= 1 << (i % 64)
	return int(f.versions.at(n).size) + recordOverhead
}

// addVersions adds the versions up to end to the batch.
func (f *fold) addVersions(expired statemachine.Revision) error {
	read := 0
	for n := f.start.versions; n < f.end.versions; n++ {
		_, follows := f.versions.previous(n)
		slot := f.versions.slot(n)
		replacesStored := slot.flags&heldReplaces != 0 && !follows && slot.revision() <= expired
		if f.omits(n) && !replacesStored {
			continue
		}
		read++
		if read%foldStep == 0 {
			f.pacer.endStep()
		}
		v := f.versions.at(n)
		record, _, err := f.log.read(&f.engine.held, v) // Only this fold could remove it.
		if err == nil && replacesStored {
			err = f.deleteVersion(record.key, record.replaced)
		}
		if err == nil && !f.omits(n) {
			err = f.add(v, record, expired)
		}
		if err != nil {
			return err
		}
	}
	return f.closeBlock()
}

// add adds one record. A version whose history is still needed also goes into a block of changes.
func (f *fold) add(v heldVersion, record heldRecord, expired statemachine.Revision) error {
	ns := f.engine.ns
	if table := v.flags.table(); table != heldVersions {
		f.scratch = ns.appendUnversionedKey(f.scratch[:0], table, record.key)
		if v.flags.deleted() {
			return f.batch.Delete(f.scratch, nil)
		}
		return f.batch.Set(f.scratch, record.value, nil)
	}
	f.scratch = ns.appendVersionKey(f.scratch[:0], record.key, v.rev)
	if err := f.batch.Set(f.scratch, record.value, nil); err != nil || v.rev <= expired {
		return err
	}
	ev, err := decodeVersion(record.key, v.rev, record.value)
	if err != nil {
		return err
	}
	f.block.add(change{key: record.key, rev: v.rev, sub: ev.Sub, replaced: record.replaced, deleted: ev.Deleted})
	if len(f.block.buf) < blockBytes {
		return nil
	}
	return f.closeBlock()
}

func (f *fold) deleteVersion(key []byte, rev statemachine.Revision) error {
	f.deletes++
	f.scratch = f.engine.ns.appendVersionKey(f.scratch[:0], key, rev)
	return f.batch.Delete(f.scratch, nil)
}

// closeBlock adds the block of the changes so far, if there are any.
func (f *fold) closeBlock() error {
	if f.block.rows == 0 {
		return nil
	}
	defer f.block.reset()
	f.scratch = f.block.appendTo(f.scratch[:0])
	return f.batch.Set(f.engine.ns.blockKey(f.block.last.rev, f.block.last.sub), f.scratch, nil)
}
