package replica

import (
	"slices"
	"sort"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/raft"
)

// A small store would take months to reach the default ImageEveryBytes and KeepBytes. So its snapshots, moves and
// trims are also due by age and, with a continuous archive, by its size (docs/internals/data-path.md, "Small stores").
//
// Ages come from the entries' timestamps, so they outlast processes and disks. A wrong clock only changes when the
// work is done: the trims remove nothing that the state needs, or that a reader of a log can still see.

const (
	// cleanupAge is a little over a day, so that a daily backup finds the entries since the previous one.
	cleanupAge = 25 * time.Hour
	// Each bytesPerAge that have to be copied add that age again. maxPeriod prevents an overflow.
	bytesPerAge, maxPeriod = 4 << 20, 10_000 * cleanupAge
	// With less than minCleanupAge, each lookup could be outdated when it ends, and start the next.
	minCleanupAge = 100 * time.Millisecond
	// Old entries are looked up lookupsPerAge times in that age.
	lookupsPerAge = 8
	// A snapshot is due after logPerState times the state's size of log, and at least minSnapshotInterval.
	logPerState, minSnapshotInterval = 8, 8 << 20
	// The rules by size wait for busyTime, in which a store under heavy load reaches the defaults.
	busyTime = 30 * time.Second
	// cleanupPause is the least time between two checks.
	cleanupPause = time.Second
	// If the time of day leaps ahead by more than maxClockLeap, the checks pause for clockLeapPause.
	maxClockLeap, clockLeapPause = time.Minute, time.Hour
)

// cleanup decides which snapshots, moves and trims are due before the settings call for them. Raft loop.
type cleanup struct {
	d         *driver
	notBefore raft.Monotonic
	// wall is the time of day of the last check, which was at checkedAt.
	wall      time.Time
	checkedAt raft.Monotonic
	// old is the result of the last lookup, which was for the time of day lookedUpFor.
	old         oldEntries
	lookedUpFor time.Time
	lookingUp   bool
	// keepFrom is where the log should begin, even within a segment. moveBelow is where the floor should rise to.
	keepFrom, moveBelow raft.Index
}

// oldEntries has the indexes below which entries are old enough for a snapshot, a move and a trim.
type oldEntries struct{ snapshot, move, trim raft.Index }

// age returns after how long a small group's entries are cleaned up.
func (c *cleanup) age() time.Duration {
	age := cleanupAge
	if history := c.d.retention.ages.keeper(); history != nil {
		keep := history.KeepsFor()
		if keep < 0 {
			keep = maxPeriod
		}
		age = max(age, keep) // Undo needs the log to find the revision of a time.
	}
	if limit := time.Duration(c.d.r.Node.Self.AgeLimit.Load()); limit > 0 {
		age = min(age, max(limit, minCleanupAge))
	}
	return min(age, maxPeriod)
}

// check starts what is due. It has no timer: any turn calls it, and so does checkIdleLogs.
func (c *cleanup) check(now raft.Monotonic) {
	if now < c.notBefore || !c.caughtUp() {
		return
	}
	c.notBefore = now.Add(min(cleanupPause, c.age()/lookupsPerAge))
	r := c.d.r
	wall := time.Unix(0, r.Node.Links.AgreedTime(r.Node.Opts.Clock.Wall(), r.Ledger.Tip().Time))
	elapsed := now.Sub(c.checkedAt)
	if !c.wall.IsZero() && wall.Sub(c.wall) > elapsed+maxClockLeap && elapsed < clockLeapPause {
		return // A clock that is soon corrected must not cost the log that undo and backups need.
	}
	c.wall = wall
	c.checkedAt = now
	first := r.Ledger.BaseID().Index + 1
	if store := r.mover(); store != nil && r.apply.size.known.Load() {
		c.lookUp(wall, store)
		c.planStore(wall, store)
	} else if r.opts.Factory == nil && raft.Index(r.progress.trimmedTo.Load()) > first {
		c.lookUp(wall, nil)
		c.keepFrom = c.old.trim
	}
	if c.keepFrom > first || c.moveBelow > raft.Index(r.progress.floor.Load()) {
		r.tell(freeLog{})
	}
}

// caughtUp reports whether the replica works, and has applied an entry of the current term.
func (c *cleanup) caughtUp() bool {
	r := c.d.r
	if r.Failed() || r.snapshots.lostState.Load() != nil {
		return false
	}
	term, err := r.Ledger.TermAt(raft.Index(r.progress.applied.Load()))
	return err == nil && term != 0 && term == r.roles.load().Term
}

// planStore sets keepFrom and moveBelow, and asks for a snapshot if one is due. The rules by age stop at the
// store's last write. Otherwise their own entries would keep an idle store writing.
func (c *cleanup) planStore(wall time.Time, store mover) {
	r, opts := c.d.r, c.d.retention.opts
	last, written := r.snapshots.newest(), store.LastWrite()
	interval := max(minSnapshotInterval, logPerState*min(r.apply.size.bytes.Load(), config.DefaultSnapshotInterval))
	busySince := wall.Add(-busyTime).UnixNano()
	// Without a continuous archive, undo and the next backup have only the log, however much is written in a day.
	bySize := r.Node.Self.Archived.Load()

	grown := bySize && r.progress.appliedEnd.Load() >= last.begunEnd+interval && last.time <= busySince
	aged := written > last.index && c.old.snapshot > last.index+1
	if (grown || aged) && opts.SnapshotsEarly() && !r.NoSpace() {
		needed := last.index + 1
		if aged {
			needed = min(written, c.old.snapshot-1)
		}
		r.snapshots.dueAt.Raise(uint64(needed))
		r.Node.applier.work.add(r)
	}

	c.keepFrom = 0
	c.moveBelow = min(c.old.move, written+1)
	if !opts.TrimsEarly() {
		return
	}
	if written > r.Ledger.BaseID().Index {
		c.keepFrom = c.old.trim
	}
	// Two intervals reach back to the previous snapshot, from which undo replays.
	if keep := 2 * interval; bySize && keep < opts.KeepBytes && keep < last.end {
		end, recent := last.end-keep, r.Ledger.IndexSince(busySince)
		c.keepFrom = max(c.keepFrom, min(recent, r.Ledger.IndexAt(raft.Position(end))))
		end -= min(end, store.Allowance())
		c.moveBelow = max(c.moveBelow, min(recent, r.Ledger.IndexAt(raft.Position(end))))
	}
	c.keepFrom = min(c.keepFrom, last.index+1, raft.Index(r.progress.floor.Load()))
}

// lookUp renews c.old when that is due. It reads the log on the snapshots loop. store is nil in a log-only group.
func (c *cleanup) lookUp(wall time.Time, store mover) {
	r, age := c.d.r, c.age()
	wall = wall.Truncate(age / lookupsPerAge) // All replicas then find the same entries, however often they restart.
	if c.lookingUp || wall.Equal(c.lookedUpFor) {
		return
	}
	c.lookingUp = true
	c.lookedUpFor = wall
	r.Node.snapshots.tell(findOldEntries{r, store, wall, age})
}

// findOldEntries reads the log for cleanup.lookUp. Snapshots loop.
func (r *Replica) findOldEntries(store mover, wall time.Time, age time.Duration) (old oldEntries) {
	if store == nil {
		old.trim = min(r.firstSince(wall.Add(-age)), raft.Index(r.progress.trimmedTo.Load()))
		return old
	}
	period := func(copied uint64) time.Duration {
		return age * min(time.Duration(1+copied/bytesPerAge), maxPeriod/age)
	}
	forKeys := period(r.apply.size.bytes.Load())
	old.snapshot = r.firstSince(wall.Add(-forKeys))
	old.move = r.firstSince(wall.Add(-period(store.Allowance())))
	old.trim = r.snapshots.firstToKeep(old.snapshot, r.firstSince(wall.Add(-2*forKeys)))
	return old
}

// finishLookUp takes the result of lookUp, and starts what is due.
func (c *cleanup) finishLookUp(old oldEntries) {
	c.old = old
	c.lookingUp = false
	c.notBefore = 0
	c.check(c.d.r.Node.Opts.Clock.Monotonic())
}

// firstSince returns the first entry that was appended at or after a time, or is not applied yet. An entry that can't
// be read counts as new. It may read the disk.
func (r *Replica) firstSince(t time.Time) raft.Index {
	end := raft.Index(r.progress.applied.Load()) + 1
	from := min(r.Ledger.IndexSince(t.UnixNano()), end)
	isNew := func(i int) bool {
		entry, err := r.Ledger.BaseAt(from + raft.Index(i))
		return err != nil || entry.LogTime >= t.UnixNano()
	}
	if from == end || isNew(0) {
		return from
	}
	return from + raft.Index(sort.Search(int(end-from), isNew))
}

// firstToKeep returns where a store's log should begin, or 0. Entries below old have reached the age, and those below
// overdue twice that. Undo replays from a snapshot or from the first entry, so a trim ends at a snapshot if it can.
func (s *snapshotState) firstToKeep(old, overdue raft.Index) raft.Index {
	stored, base := s.store.List(), s.ledger.Base()
	for _, meta := range slices.Backward(stored) {
		if meta.Base.ID.Index < old {
			return meta.Base.ID.Index + 1
		}
	}
	switch {
	case overdue <= base.ID.Index+1:
		return 0
	case base.ID.Index == 0 && len(base.Configuration.Members) > 0 && len(stored) < 2:
		return 0 // This replica is as old as the log, so its first snapshot will probably get old too.
	default:
		return old // Snapshots or whole replicas are replaced too often for that.
	}
}

// exactLimit returns the entry with which the log is to begin after a trim to keep, or 0.
func (c *cleanup) exactLimit(keep raft.Index) raft.Index {
	r := c.d.r
	if r.snapshots.lostState.Load() != nil {
		return 0
	}
	// The base may record where that entry begins, so the entry must be committed and durable.
	return min(keep, c.keepFrom, raft.Index(r.progress.commit.Load()), raft.Index(r.progress.synced.Load()))
}

// trimLog is ledger.Ledger.Trim, but also removes the entries below exact from the first segment that stays. That frees
// no space, but keeps them from being copied to new replicas and backups. It may move the base and then fail. Syncer.
func trimLog(log *ledger.Ledger, keep, exact raft.Index) (base raft.Base, moved bool, err error) {
	base, moved, err = log.Trim(max(keep, exact+1))
	if err != nil || exact <= log.BaseID().Index+1 {
		return base, moved, err
	}
	within, err := log.BaseAt(exact - 1)
	if err != nil || len(within.Configuration.Members) == 0 {
		return base, moved, nil // The entry is damaged, or a base there could not name the members.
	}
	if trimmed, err := log.TrimTo(within); !trimmed {
		return base, moved, err
	}
	return within, true, nil
}
