package undo

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
	"github.com/ledgerkv/ledgerkv/internal/table/tablecatalog"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

const (
	// burstGap is the longest pause within a burst of small deletes.
	burstGap = time.Second
	// maxBursts limits the bursts that are followed at a time.
	maxBursts = 4096
	// minBatchRows tells a batch of a bulk delete from a program's routine, which could prolong a series for ever.
	minBatchRows = 32
	// fullBatchRows is the default size of such a batch.
	fullBatchRows = 256
)

// search groups the deletes of consecutive revisions, and keeps the newest large groups.
type search struct {
	opts DeletesOptions
	// since is the first revision from opts.Since on, or 0 until that is reached. last is the last one that was read.
	since, last model.Revision
	// read reads the replayed store. entry is the body of the last log entry that was applied to it.
	read  func(model.RangeOptions) (model.RangeResult, error)
	entry []byte
	// until is the time of the snapshot whose history is read.
	until time.Time
	// trace, if not nil, is told of every change.
	trace *trace
	// hasLease reports whether the replayed store has a lease.
	hasLease func(model.LeaseID) bool
	// dropped has the tables whose catalog was deleted. A range delete reaches their rows after that.
	dropped map[string]bool
	// open are the range deletes that may continue, in the order of their last steps.
	open []*rangeDelete
	// bursts are the groups of small deletes that may continue, by the first segment of their keys.
	bursts map[string]*burst
	found  Found
}

// burst is a group of deletes.
type burst struct {
	LargeDelete
	// head is the first revision of the group that a step has joined, or its own.
	head     model.Revision
	lastTime time.Time
	lastKey  []byte
	parts    parts
}

func (b *burst) extend(next *burst) {
	next.head = b.Revision
	b.Prefix = commonPrefix(b.Prefix, next.Prefix)
	b.Keys += next.Keys
	b.parts.merge(next.parts)
	b.LastRevision, b.lastTime, b.lastKey = next.LastRevision, next.lastTime, next.lastKey
}

func commonPrefix(a, b []byte) []byte {
	n := 0
	for n < min(len(a), len(b)) && a[n] == b[n] {
		n++
	}
	return a[:n]
}

// observe processes the events of whole revisions. at is their time, or zero if it is unknown.
func (s *search) observe(events []model.Event, at time.Time) error {
	for len(events) > 0 {
		d := &deletion{search: s, revision: events[0].Item.ModRevision, at: at}
		n := 0
		for ; n < len(events) && events[n].Item.ModRevision == d.revision; n++ {
			if events[n].Deleted {
				d.keys = append(d.keys, events[n].Item.Key)
			}
		}
		if len(d.keys) > 0 && !at.IsZero() {
			d.bulk, d.more = tablecatalog.BulkOf(kvmachine.AsTxn(s.entry))
		}
		keys := d.usersKeys()
		step := s.group(d, keys)
		if s.trace != nil {
			if err := s.trace.note(d, events[:n], keys, step); err != nil {
				return err
			}
		}
		events = events[n:]
	}
	return nil
}

// group adds the keys that a user has deleted in one revision to a group. It returns nil if there are none.
func (s *search) group(d *deletion, keys [][]byte) *burst {
	if len(keys) == 0 {
		return nil
	}
	step := d.step(keys)
	for _, key := range keys {
		step.parts.add(d.partOf(key))
	}
	if d.bulk != 0 {
		s.addTagged(step, d.bulk, d.more)
	} else {
		s.add(step, d.span(keys))
	}
	return step
}

// add processes the deletes of one revision. span is nil unless they may be a step of a range delete.
func (s *search) add(step *burst, span *model.Span) {
	switch {
	case span != nil && s.follow(step, *span):
	case s.isTooEarly(step):
	case span == nil && s.addBatch(step):
	case step.Keys >= s.opts.MinKeys || step.Time.IsZero():
		s.keep(step)
	default:
		s.addToSeries(segment(step.Prefix), step)
	}
}

// segment returns a key up to and including its first slash, not counting one at the start. It
// returns "" if there is none.
func segment(key []byte) string {
	if len(key) == 0 {
		return ""
	}
	if i := bytes.IndexByte(key[1:], '/'); i >= 0 {
		return string(key[:i+2])
	}
	return ""
}

// addBatch joins the large transactions that delete one table's rows, and the small one that ends them. An undo to
// the revision before the last would otherwise miss most rows. It returns false for any other step. It serves the
// transactions without a tag: those of release 0.12, and of programs that make their own batches.
func (s *search) addBatch(step *burst) bool {
	part := step.parts.only()
	if part.Table == "" {
		return false
	}
	name := part.Table + "/row" // No segment ends like that.
	if step.Keys >= s.opts.MinKeys && part.Rows >= minBatchRows {
		s.addToSeries(name, step)
		return true
	}
	b := s.bursts[name]
	if b == nil || step.Time.Sub(b.lastTime) > burstGap {
		return false
	}
	if b.Revision == b.LastRevision && b.parts.only().Rows < fullBatchRows {
		return false // Nothing suggests that more was to come, so this is somebody else's delete.
	}
	b.extend(step)
	s.keep(b)
	delete(s.bursts, name)
	return true
}

// addTagged joins the batches of a table's bulk delete, however much lies between them.
func (s *search) addTagged(step *burst, id tablecatalog.BulkID, more bool) {
	name := fmt.Sprint(id) // A segment ends in a slash.
	switch b := s.bursts[name]; {
	case b != nil:
		b.extend(step)
		if !more {
			s.keep(b)
			delete(s.bursts, name)
		}
	case more:
		s.beginSeries(name, step)
	case step.Keys >= s.opts.MinKeys:
		s.keep(step)
	case !s.isTooEarly(step):
		s.addToSeries(segment(step.Prefix), step)
	}
}

func (s *search) addToSeries(name string, step *burst) {
	if b := s.bursts[name]; b != nil && step.Time.Sub(b.lastTime) <= burstGap {
		b.extend(step)
		return
	}
	s.beginSeries(name, step)
}

func (s *search) beginSeries(name string, step *burst) {
	s.keep(s.bursts[name])
	if len(s.bursts) == maxBursts {
		delete(s.bursts, name)
		s.endBursts()
	}
	s.bursts[name] = step
}

func (s *search) endBursts() {
	for _, b := range s.bursts {
		s.keep(b)
	}
	clear(s.bursts)
}

// isTooEarly reports whether b ended before opts.Since.
func (s *search) isTooEarly(b *burst) bool { return s.since == 0 || b.LastRevision < s.since }

// keep adds a group that has ended to the result, unless it is nil, too small or too early.
func (s *search) keep(b *burst) {
	if b == nil || b.Keys < s.opts.MinKeys || s.isTooEarly(b) {
		return
	}
	b.Parts = b.parts.list(b.Prefix)
	b.ID = deleteID{first: b.Revision, last: b.LastRevision, minKeys: s.opts.MinKeys}.String()
	if s.found.Deletes = append(s.found.Deletes, b.LargeDelete); len(s.found.Deletes)/2 >= s.opts.Limit {
		s.trim()
	}
}

// trim sorts the result, and removes the oldest deletes beyond the limit.
func (s *search) trim() {
	slices.SortFunc(s.found.Deletes, func(a, b LargeDelete) int { return cmp.Compare(a.Revision, b.Revision) })
	if excess := len(s.found.Deletes) - s.opts.Limit; excess > 0 {
		s.found.Deletes, s.found.More = slices.Delete(s.found.Deletes, 0, excess), true
	}
}

func (s *search) finish() Found {
	for _, d := range s.open {
		s.keep(&d.burst)
	}
	s.endBursts()
	s.trim()
	return s.found
}
