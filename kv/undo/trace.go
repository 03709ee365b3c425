package undo

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/internal/offline/replay"
	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
	"github.com/ledgerkv/ledgerkv/kv/archive"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/raft"
)

// trace follows a store's changes from a past revision to the present, and notes what has removed each key. A
// comparison of two states can't tell a mistake from the deletes that came after it.
type trace struct {
	cluster cluster
	opts    *Options
	notes   notes
	// prefixes select the keys to follow.
	prefixes [][]byte
	// last is the revision up to which the changes have been followed.
	last model.Revision
	// lastEntry is the revision at the end of the store's log, or the highest of all if that was not read.
	lastEntry model.Revision
	// gap is set if some of them were in no origin.
	gap bool
	// foreign is the ID of an archived store that the present one does not continue, or 0.
	foreign raft.GroupID
	// origin is the one that is being read.
	origin Origin
	// target is the delete to take back, or nil.
	target *target
}

func newTrace(ctx context.Context, c cluster, opts *Options, after model.Revision) (*trace, error) {
	m, err := replay.NewMap(ctx)
	if err != nil {
		return nil, err
	}
	return &trace{
		cluster: c, opts: opts, notes: notes{m}, prefixes: opts.disjointPrefixes(), last: after, lastEntry: math.MaxInt64,
	}, nil
}

// run reads each stretch from the best origin that has it. Only log entries show how deletes belong together.
func (t *trace) run(ctx context.Context) error {
	if t.foreign != 0 {
		return t.readArchive(ctx, t.newSearch())
	}
	s := t.newSearch()
	done, err := t.readLog(ctx, s, t.opts.Archive != nil)
	if err == nil && !done && t.opts.Archive != nil {
		if err := t.readArchive(ctx, s); err != nil {
			return err
		}
		_, err = t.readLog(ctx, s, false)
	}
	if err != nil {
		return err
	}
	if t.target != nil && t.target.sawLast && !t.opts.selects() {
		t.prefixes = (&Options{Prefixes: t.target.prefixes}).disjointPrefixes()
	}
	return t.readHistory(ctx, true)
}

func (t *trace) newSearch() *search {
	s := &search{
		opts:   DeletesOptions{MinKeys: defaultMinKeys, Limit: 1},
		bursts: map[string]*burst{}, since: t.last + 1, last: t.last, trace: t,
	}
	if t.target != nil {
		s.opts.MinKeys = t.target.minKeys
	}
	return s
}

// readLog does nothing if the caller may not read the log, or with onlyWhole, if it lacks an entry that is needed.
func (t *trace) readLog(ctx context.Context, s *search, onlyWhole bool) (done bool, _ error) {
	log, group, err := t.cluster.openLog(ctx)
	if isDenied(err) || errors.Is(err, client.ErrUnsupported) {
		return false, nil
	} else if err != nil {
		return false, err
	}
	defer log.Close()
	snapshot, err := log.OldestSnapshot(ctx, group.Name)
	if isDenied(err) {
		return false, nil
	} else if err != nil {
		return false, err
	}
	if onlyWhole && model.Revision(snapshot.Revision) > t.last {
		if snapshot.Close != nil {
			snapshot.Close()
		}
		return false, nil
	}
	past, err := replay.FromSource(ctx, log, group, snapshot)
	if err != nil {
		return false, err
	}
	err = t.scan(ctx, s, FromLog, past)
	t.lastEntry = t.last
	return true, err
}

// scan closes past.
func (t *trace) scan(ctx context.Context, s *search, origin Origin, past *replay.Store) error {
	defer past.Close()
	t.origin = origin
	err := s.scan(ctx, past)
	t.last = s.last
	return err
}

func (t *trace) readArchive(ctx context.Context, s *search) error {
	catalog, present, err := openArchive(ctx, t.opts.Archive, t.opts.ArchiveClusterID, t.cluster)
	if err != nil {
		return err
	}
	if t.foreign == 0 {
		if unrelated, err := isUnrelated(ctx, t.opts, t.cluster); unrelated || err != nil {
			return err
		}
	}
	// Only the newest timeline that has the store is read. Another may have changes that the store never had.
	for _, series := range slices.Backward(catalog.Series) {
		for _, g := range series.Groups {
			switch {
			case g.Name != present.Group, g.Kind != archive.Store:
			case g.ID == t.foreign, t.foreign == 0 && isPresent(g, present):
				return t.readRanges(ctx, s, series, g)
			}
		}
	}
	return nil
}

func (t *trace) readRanges(ctx context.Context, s *search, series *archive.Series, g archive.GroupRanges) error {
	for _, r := range g.Ranges {
		if r.LastRevision <= int64(t.last) {
			continue
		}
		from := archive.Target{Group: g.Name, GroupID: g.ID, Revision: max(int64(t.last), r.FirstRevision, 1)}
		reader, err := findArchived(ctx, series, from)
		if err != nil {
			return err
		}
		past, err := replay.FromArchive(ctx, reader)
		if err != nil {
			return err
		}
		if err := t.scan(ctx, s, FromArchive, past); err != nil {
			return err
		}
	}
	return nil
}

// readHistory follows the changes up to the present. Unless grouped is set, each revision counts as a user's delete,
// which spares a request for each.
func (t *trace) readHistory(ctx context.Context, grouped bool) error {
	if t.foreign != 0 {
		return nil
	}
	t.origin = FromHistory
	var now model.Revision
	for _, prefix := range t.prefixes { // A client may have rights on these alone.
		page, err := t.cluster.Range(ctx, model.RangeOptions{Prefix: prefix, KeysOnly: true, Limit: 1})
		if err != nil {
			return err
		}
		if now == 0 {
			now = page.Revision
		}
		err = t.watch(ctx, prefix, t.last+1, now, grouped)
		for errors.Is(err, model.ErrCompacted) {
			compacted, ok := errors.AsType[*model.RevisionError](err)
			t.gap = true
			if !ok || !grouped {
				return nil
			}
			err = t.watch(ctx, prefix, max(compacted.Bound, compacted.Asked+1), now, grouped)
		}
		if err != nil {
			return err
		}
	}
	t.last = max(t.last, now)
	return nil
}

// watch follows one prefix through the revisions from first to last.
func (t *trace) watch(ctx context.Context, prefix []byte, first, last model.Revision, grouped bool) error {
	if first > last {
		return nil
	}
	s := t.newSearch()
	s.until = time.Now()
	// The search does without what was compacted or is denied. After any other failure, it could take a user's delete
	// for an expiry, whose keys return without ReviveAll.
	var failed error
	noteFailure := func(err, expected error) {
		if !errors.Is(err, expected) && !isDenied(err) {
			failed = cmp.Or(failed, err)
		}
	}
	s.read = func(opts model.RangeOptions) (model.RangeResult, error) {
		page, err := t.cluster.Range(ctx, opts)
		noteFailure(err, model.ErrCompacted)
		return page, err
	}
	s.hasLease = func(id model.LeaseID) bool {
		_, err := t.cluster.LeaseStatus(ctx, id)
		noteFailure(err, model.ErrLeaseNotFound)
		return !errors.Is(err, model.ErrLeaseNotFound)
	}
	for batch, err := range t.cluster.Watch(ctx, model.WatchOptions{Prefix: prefix, Revision: first, Progress: true}) {
		if err != nil {
			return fmt.Errorf("undo: reading the changes since revision %d: %w", first, err)
		}
		if grouped {
			err = s.observe(batch.Events, time.Time{})
		} else {
			err = t.noteUngrouped(batch.Events)
		}
		if failed != nil {
			return fmt.Errorf("undo: examining the deletes since revision %d: %w", first, failed)
		}
		if err != nil || batch.Revision >= last {
			return err
		}
	}
	return ctx.Err()
}

func (t *trace) noteUngrouped(events []model.Event) error {
	for _, e := range events {
		if revision := e.Item.ModRevision; e.Deleted {
			if err := t.notes.putRemoval(e.Item.Key, removal{revision: revision, head: revision}); err != nil {
				return err
			}
		}
	}
	return nil
}

// note records the events of one revision. own are the keys that a user has deleted, and step is their delete, or nil.
func (t *trace) note(d *deletion, events []model.Event, own [][]byte, step *burst) error {
	follows := func(key []byte) bool { return covers(t.prefixes, key) }
	if t.target != nil {
		if err := t.target.collect(t, d, events, own, step); err != nil {
			return err
		}
		follows = t.target.covers
	}
	isOwn := make(map[string]bool, len(own))
	for _, key := range own {
		isOwn[string(key)] = true
	}
	for _, e := range events {
		var err error
		switch key := e.Item.Key; {
		case !follows(key):
		case !e.Deleted:
			err = t.notes.Delete(noteKey(removalNote, key))
		case isOwn[string(key)]:
			err = t.notes.putRemoval(key, removal{revision: d.revision, head: step.head, at: d.at})
		default:
			err = t.notes.putRemoval(key, removal{revision: d.revision, at: d.at})
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// beforeEntry notes the deadline of a lease that an entry is about to revoke. The lease clock stands still in an idle
// store, so the time that is left counts from the previous entry.
func (t *trace) beforeEntry(past *replay.Store, entry []byte, previous time.Time) error {
	id := kvmachine.RevokedLease(entry)
	if id == 0 || past.Revision() < t.last {
		return nil
	}
	status, keys, _, err := kvmachine.LeaseSummary(past.Machine, id)
	if errors.Is(err, model.ErrLeaseNotFound) {
		return nil
	} else if err != nil {
		return err
	}
	r := revocation{deadline: previous.Add(status.Left)}
	if keys > 0 {
		r.revision = past.Revision() + 1
	}
	return t.notes.putRevocation(id, r)
}
