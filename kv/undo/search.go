package undo

import (
	"bytes"
	"cmp"
	"slices"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/consumerkeys"
	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

const (
	// burstGap is the longest pause within a burst of small deletes.
	burstGap = time.Second
	// maxBursts limits the bursts that are followed at a time.
	maxBursts = 4096
)

// search groups the deletes of consecutive revisions, and keeps the newest large groups.
type search struct {
	opts DeletesOptions
	// since is the first revision from opts.Since on, or 0 until that is reached. last is the last one that was read.
	since, last model.Revision
	// read reads the replayed store. entry is the body of the last log entry that was applied to it.
	read  func(model.RangeOptions) (model.RangeResult, error)
	entry []byte
	// open are the range deletes that may continue, in the order of their last steps.
	open []*rangeDelete
	// bursts are the groups of small deletes that may continue, by the first segment of their keys.
	bursts map[string]*burst
	found  Found
}

// burst is a group of deletes.
type burst struct {
	LargeDelete
	lastTime time.Time
	lastKey  []byte
}

func (b *burst) extend(next *burst) {
	b.Prefix = commonPrefix(b.Prefix, next.Prefix)
	b.Keys += next.Keys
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
func (s *search) observe(events []model.Event, at time.Time) {
	for len(events) > 0 {
		revision := events[0].Item.ModRevision
		step := &burst{LargeDelete: LargeDelete{Revision: revision, LastRevision: revision, Time: at}, lastTime: at}
		var firstKey []byte
		routine := true // Workers delete their own keys whenever they stop or fall asleep, which nobody should undo.
		for ; len(events) > 0 && events[0].Item.ModRevision == revision; events = events[1:] {
			if key := events[0].Item.Key; events[0].Deleted {
				if step.Keys++; step.Keys == 1 {
					firstKey, step.Prefix = key, bytes.Clone(key)
				}
				step.Prefix, step.lastKey = commonPrefix(step.Prefix, key), key
				routine = routine && consumerkeys.IsTransient(key)
			}
		}
		if step.Keys > 0 && !routine {
			step.lastKey = bytes.Clone(step.lastKey)
			s.add(step, firstKey)
		}
	}
}

// add processes the deletes of one revision.
func (s *search) add(step *burst, firstKey []byte) {
	// A snapshot has no times and no commands. Its history shows only which keys were deleted.
	span := &model.Span{From: firstKey, To: keyAfter(step.lastKey)}
	if !step.Time.IsZero() {
		span = kvmachine.DeletedRange(s.entry)
	}
	switch {
	case span != nil && s.follow(step, *span):
	case s.isTooEarly(step):
	case step.Keys >= s.opts.MinKeys || step.Time.IsZero():
		s.keep(step)
	default:
		s.addSmall(step)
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

func (s *search) addSmall(step *burst) {
	name := segment(step.Prefix)
	if b := s.bursts[name]; b != nil && step.Time.Sub(b.lastTime) <= burstGap {
		b.extend(step)
		return
	}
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
