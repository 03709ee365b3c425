package undo

import (
	"bytes"
	"slices"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/limits/kvlimit"
	"github.com/ledgerkv/ledgerkv/internal/api/scan/paging"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// Each step of a large range delete begins at the key at which the previous one ended. In doubt, steps are joined:
// the revision before two joined deletes has the keys of both, while one from the middle of a delete lacks keys.

const (
	// maxStepGap is the longest pause before a step that is not known to continue a delete.
	maxStepGap = 10 * time.Second
	// maxOpenDeletes limits the range deletes that are followed at a time.
	maxOpenDeletes = 1024
)

// rangeDelete is a range delete that may have more steps.
type rangeDelete struct {
	burst
	// from is where the first step began, and end is where the last one ended.
	from, end []byte
	// doubtful is set if the last step's size suggests that none follows. Other clients may have changed that size.
	doubtful bool
}

// follow adds a step that covers span to the delete that it continues or begins. It returns false if the caller
// still has to count the step.
func (s *search) follow(step *burst, span model.Span) bool {
	inSnapshot := step.Time.IsZero()
	if step.Keys == kvlimit.MaxDeleteKeys && !inSnapshot && s.hasOldKey(keyAfter(step.lastKey), span.To, step, step) {
		span.To = keyAfter(step.lastKey) // The store has cut the step short.
	}
	var d *rangeDelete
	var ended bool
	if i := s.continued(step, span); i >= 0 {
		d = s.open[i]
		s.open = slices.Delete(s.open, i, i+1)
		ended = !inSnapshot && s.isRemainder(d, step, span)
		d.doubtful = inSnapshot && !isNearlyFull(step.Keys)
		d.extend(step)
	} else {
		d = &rangeDelete{burst: *step, from: bytes.Clone(span.From), doubtful: !isFull(step.Keys)}
		ended = inSnapshot && !isNearlyFull(step.Keys)
	}
	d.end = bytes.Clone(span.To)
	if ended || len(d.end) == 0 || bytes.Equal(d.end, model.PrefixEnd(d.from)) {
		s.keep(&d.burst)
		return d.Revision != step.Revision || d.Keys >= s.opts.MinKeys
	}
	if len(s.open) == maxOpenDeletes {
		s.keep(&s.open[0].burst)
		s.open = slices.Delete(s.open, 0, 1)
	}
	s.open = append(s.open, d)
	return !d.doubtful || d.Keys >= s.opts.MinKeys
}

// continued returns the index of the open delete that step continues, or -1.
func (s *search) continued(step *burst, span model.Span) int {
	isWholePrefix := bytes.Equal(span.To, model.PrefixEnd(span.From)) && !isFull(step.Keys)
	nearest := -1
	for i, d := range slices.Backward(s.open) {
		switch {
		case isWholePrefix && !bytes.Equal(span.From, d.from): // Another client deletes just ahead of d.
		case !d.doubtful && bytes.Equal(d.end, span.From):
			return i // There is no time limit, because a step may have waited for a majority.
		case !d.mayPrecede(step, span):
		case nearest < 0 || bytes.Compare(d.end, s.open[nearest].end) > 0:
			nearest = i
		}
	}
	// Keys can lie between two steps only if they were written behind the delete.
	if nearest >= 0 && len(span.From) > 0 && s.hasOldKey(s.open[nearest].end, span.From, &s.open[nearest].burst, step) {
		return -1
	}
	return nearest
}

// mayPrecede reports whether step can continue d, provided that no keys are left between them.
func (d *rangeDelete) mayPrecede(step *burst, span model.Span) bool {
	switch {
	case bytes.Compare(step.lastKey, d.end) < 0, !d.lastTime.IsZero() && step.Time.Sub(d.lastTime) > maxStepGap:
		return false
	case bytes.Compare(span.From, d.end) < 0: // The delete was called again, after a failure or by a second client.
		return !d.doubtful && !step.Time.IsZero() && bytes.Equal(span.From, d.from)
	case d.doubtful && d.lastTime.IsZero(): // Without bounds, the size must tell a step from a batch of 1,000.
		directory := d.Prefix[:bytes.LastIndexByte(d.Prefix, '/')+1]
		return isFullWithin(step.Keys, step.Keys/64) && bytes.HasPrefix(span.From, directory)
	case d.doubtful:
		return isNearlyFull(step.Keys) && bytes.Equal(span.From, d.end)
	default: // The bounds are unknown, or a step in between found that others had deleted all its keys.
		return step.Keys == kvlimit.MaxDeleteKeys || segment(d.Prefix) == "" || segment(span.From) == segment(d.Prefix)
	}
}

// isRemainder reports whether step covers the rest of d's range, so that a delete that begins at its end is another.
func (s *search) isRemainder(d *rangeDelete, step *burst, span model.Span) bool {
	switch {
	case isFull(step.Keys), bytes.HasSuffix(span.To, []byte{0}): // A session ends a step just after a key.
		return false
	case step.Revision == d.LastRevision+1: // Nobody has changed the keys since the step was sized.
		return true
	case isNearlyFull(step.Keys):
		return false
	}
	before, err := s.read(model.RangeOptions{From: span.From, To: span.To, Revision: d.LastRevision, CountOnly: true})
	return err == nil && uint64(before.Count) == step.Keys
}

// hasOldKey reports whether a key from before the delete d is known to be left in [from, to) after step.
func (s *search) hasOldKey(from, to []byte, d, step *burst) bool {
	const sample = 64
	left, err := s.read(model.RangeOptions{From: from, To: to, Revision: step.Revision, KeysOnly: true, Limit: sample})
	isOld := func(item model.Item) bool { return item.CreateRevision < d.Revision }
	return err == nil && slices.ContainsFunc(left.Items, isOld)
}

// isFull reports whether a step that is not the last one is meant to have that many keys.
func isFull(keys uint64) bool { return keys == kvlimit.MaxDeleteKeys || paging.IsDeleteStep(keys) }

// isNearlyFull is like isFull, but allows for keys that other clients changed after a small step was sized.
func isNearlyFull(keys uint64) bool { return isFullWithin(keys, keys/16) }

func isFullWithin(keys, slack uint64) bool {
	for size := keys - slack; size <= min(keys+slack, paging.DeleteStepKeys); size++ {
		if paging.IsDeleteStep(size) {
			return true
		}
	}
	return isFull(keys)
}

func keyAfter(key []byte) []byte { return append(bytes.Clone(key), 0) }
