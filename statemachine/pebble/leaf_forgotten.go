package pebble

import (
	"cmp"
	"slices"

	"github.com/ledgerkv/ledgerkv/statemachine"
)

// forgotten says where and when keys were deleted whose deletes a leaf lacks. It is sorted by revision, and never
// changes.
type forgotten []forgottenRun

// forgottenRun stands for deletes in a range, up to a revision. Before that, the leaf can't tell which keys the range
// has.
type forgottenRun struct {
	keyRange
	last statemachine.Revision
}

// unknownAt returns a range that has all forgotten keys which may exist at a revision.
func (f forgotten) unknownAt(rev statemachine.Revision) (r keyRange, found bool) {
	if len(f) == 0 || f[len(f)-1].last <= rev {
		return r, false
	}
	r = f[len(f)-1].keyRange
	for _, run := range f {
		if run.last > rev {
			r = r.hull(run.keyRange)
		}
	}
	return r, true
}

// with returns the runs of both lists. It merges those that are closer in revisions to each other than to the last.
// So the list stays short, and yet a reader that is just behind at a queue's head does not pass all earlier deletes.
func (f forgotten) with(more ...forgottenRun) (merged forgotten) {
	if len(more) == 0 {
		return f
	}
	all := slices.Concat(f, more)
	slices.SortFunc(all, func(a, b forgottenRun) int { return cmp.Compare(b.last, a.last) })
	newest := all[0].last
	for _, run := range all {
		if n := len(merged) - 1; n >= 0 && merged[n].last-run.last <= newest-merged[n].last {
			merged[n].keyRange = merged[n].hull(run.keyRange)
		} else {
			merged = append(merged, run)
		}
	}
	slices.Reverse(merged)
	return merged
}

// size is about the memory of the list.
func (f forgotten) size() (size int) {
	for _, run := range f {
		size += 64 + len(run.from) + len(run.to)
	}
	return size
}
