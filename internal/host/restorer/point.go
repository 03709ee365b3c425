package restorer

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/host/archiver"
	"github.com/ledgerkv/ledgerkv/internal/offline/replay"
	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
	"github.com/ledgerkv/ledgerkv/kv/archive"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/ledger"
)

// selectGroups returns what a restore has to read for the point that the options name.
func selectGroups(
	ctx context.Context, catalog *archive.Catalog, opts *Options,
) (*archive.Series, []archivedGroup, error) {
	target := archive.Target{Time: opts.Time, Revision: int64(opts.Revision), Group: opts.Store}
	if target.Revision != 0 && target.Group == "" {
		target.Group = archiver.FirstStore(catalog.Series[len(catalog.Series)-1])
	}
	series, err := catalog.Find(target)
	if err != nil {
		return nil, nil, err
	}
	readers, err := series.Read(ctx, target)
	if err != nil {
		return nil, nil, err
	}
	if target.Revision == 0 {
		return series, wholeGroups(readers), nil
	}
	opts.Step("locating")
	groups, err := groupsAtRevision(ctx, series, readers[0], opts.Revision)
	return series, groups, err
}

func wholeGroups(readers []*archive.Reader) (groups []archivedGroup) {
	for _, r := range readers {
		groups = append(groups, archivedGroup{Reader: r})
	}
	return groups
}

// groupsAtRevision ends a store before the entry that takes it past a revision, and the other groups
// before the time of that entry.
func groupsAtRevision(
	ctx context.Context, series *archive.Series, store *archive.Reader, revision model.Revision,
) ([]archivedGroup, error) {
	next, part, err := findEntryAfter(ctx, store, revision)
	if err != nil {
		return nil, err
	}
	others := archive.Target{AllowStale: true} // The entry may be later than a group's last backup.
	if next.ID.Index != 0 {
		others.Time = time.Unix(0, max(next.Time-1, store.Base.LogTime))
	} else if store.LastRevision > int64(revision) { // a gap in the archive follows
		others.Time = time.Unix(0, next.Time)
	}
	for _, g := range series.Groups {
		if g.ID == store.ID && !g.Dropped.IsZero() && others.Time.IsZero() {
			others.Time = g.Ranges[len(g.Ranges)-1].Until
		}
	}
	readers, err := series.Read(ctx, others)
	if err != nil {
		return nil, fmt.Errorf("kv: restoring all groups to the time of revision %d: %w", revision, err)
	}
	groups := slices.DeleteFunc(wholeGroups(readers), func(g archivedGroup) bool { return g.Name == store.Name })
	groups = append(groups, archivedGroup{Reader: store, before: next.ID.Index, part: part})
	slices.SortFunc(groups, func(a, b archivedGroup) int { return cmp.Compare(a.ID, b.ID) })
	return groups, nil
}

// findEntryAfter replays a store on a temporary engine, and returns the first entry that takes it past
// a revision. If there is none, the result has the index 0 and the time of the last entry. If the revision is inside a
// pack, part has its puts up to there.
func findEntryAfter(
	ctx context.Context, r *archive.Reader, revision model.Revision,
) (next ledger.Tip, part [][]byte, err error) {
	store, err := replay.FromArchive(ctx, r)
	if err != nil {
		return ledger.Tip{}, nil, err
	}
	defer store.Close()
	next, reached := ledger.Tip{Time: r.Base.LogTime}, store.Revision()
	for record, err := range store.Records(ctx) {
		if err == nil {
			part, err = store.StepTo(record, revision)
		}
		if err != nil {
			return next, nil, &groupError{r.Name, entryTime(next.Time), err}
		}
		next.Time = record.Time
		if store.Revision() > revision {
			next.ID = record.ID
			break
		}
		reached = store.Revision()
	}
	if part != nil {
		return next, part, nil
	}
	if reached < revision && revision < store.Revision() && !kvmachine.Gaps(store.Machine).Has(revision) {
		return next, nil, fmt.Errorf(
			"%w: revision %d of store %q is inside a transaction with several revisions, as an import writes them; "+
				"restore to revision %d before it, or %d after it",
			archive.ErrOutOfRange, revision, r.Name, reached, store.Revision())
	}
	if reached != revision {
		return next, nil, fmt.Errorf("%w: store %q never had revision %d; the one before is %d",
			archive.ErrOutOfRange, r.Name, revision, reached)
	}
	return next, nil, nil
}
