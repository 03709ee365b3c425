package revisions

import (
	"context"
	"slices"

	"github.com/ledgerkv/ledgerkv/kv/model"
)

// Gap is a range of revisions that a store skipped: it went from Last directly to Floor.
type Gap struct{ Last, Floor model.Revision }

// Overlaps reports whether the gap may include a revision from first to last, inclusive.
func (g Gap) Overlaps(first, last model.Revision) bool { return first < g.Floor && last > g.Last }

// MaxGaps is the number of gaps that a store remembers separately.
const MaxGaps = 16

// Gaps are the gaps of a store in ascending order. They are never modified.
type Gaps []Gap

// With returns the gaps followed by a later one. Beyond MaxGaps it merges the oldest two, so that
// the revisions between them count as skipped.
func (g Gaps) With(later Gap) Gaps {
	all := slices.Concat(g, Gaps{later})
	if len(all) > MaxGaps {
		all[1].Last = all[0].Last
		all = all[1:]
	}
	return all
}

// Has reports whether a revision was skipped.
func (g Gaps) Has(revision model.Revision) bool {
	return slices.ContainsFunc(g, func(gap Gap) bool { return gap.Overlaps(revision, revision) })
}

// reportKey crosses the public KeepAlive and KeepAliveAll of a store, which may be a user's wrapper.
type reportKey struct{}

// WithReport returns a context for the renewal of a lease. If that succeeds, the store's gaps are
// in gaps afterwards.
func WithReport(ctx context.Context, gaps *Gaps) context.Context {
	return context.WithValue(ctx, reportKey{}, gaps)
}

// Report passes a store's gaps to the caller of WithReport, if there is one.
func Report(ctx context.Context, gaps Gaps) {
	if to, ok := ctx.Value(reportKey{}).(*Gaps); ok {
		*to = gaps
	}
}

// Lost returns the error for a client that has seen something that the restored cluster lacks. what
// names it, such as "revision 7".
func Lost(field, what string) error {
	return &model.InvalidError{Field: field, Err: model.ErrRestored, Problem: what +
		" was lost when the cluster was restored to an earlier state; discard what you have read, and start again"}
}
