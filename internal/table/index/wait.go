package index

import (
	"cmp"
	"fmt"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/base/clock"
	"github.com/ledgerkv/ledgerkv/internal/table/schema"
	"github.com/ledgerkv/ledgerkv/internal/table/source"
	"github.com/ledgerkv/ledgerkv/internal/table/tablecatalog"
)

// A write that adds a value to an unfinished unique index has to read the rows that the build has not passed. Many such
// writes would starve the build, so they wait while it advances. Its builder may be any program, and only the stored
// progress shows that it lives. A wrong judgment costs time, but no safety: the write reads whatever rows remain.

const (
	// buildPatience is how long a build may stand still before it counts as stopped.
	buildPatience = 3 * time.Second
	// A waiting write looks at the build after firstBuildPause, and then less often.
	firstBuildPause, maxBuildPause = 5 * time.Millisecond, 200 * time.Millisecond
)

// sighting is a position of a table's builds, and when it was first seen.
type sighting struct {
	position uint64
	since    time.Time
}

// buildStatus is what a write needs to know about the build of an index.
type buildStatus struct {
	// position changes when the build of any declared index advances. They run one after the other.
	position uint64
	// rows is how many rows the index's own build has passed.
	rows int
	// worthWaiting is set if more than a batch of rows remains, and the build is not known to have stopped.
	worthWaiting bool
}

// AwaitBuild waits while the build of an index advances, and restarts the source if it has advanced.
func (t *Table) AwaitBuild(from source.Source, x *schema.Index, r tablecatalog.Index) error {
	if r.Built() || r.Rebuild { // After a restore, refresh has just tried to build it.
		return nil
	}
	seen, err := t.readBuildStatus(from, x)
	if err != nil || !seen.worthWaiting {
		return err
	}
	ctx, db := from.Store()
	if !r.Maintained() { // Writes that read the whole table may never reach the commit after which the build begins.
		t.preparer.PrepareOnce(ctx, db)
	}
	patience := buildPatience
	if deadline, ok := ctx.Deadline(); ok {
		patience = min(patience, time.Until(deadline)/2) // The other half is for reading the rows.
	}
	work := t.indexWorkAt(ctx, db)
	latest := seen
	for pause := firstBuildPause; latest.worthWaiting; pause = min(2*pause, maxBuildPause) {
		left := patience - work.stillFor(latest.position)
		if left <= 0 {
			break
		}
		rows := latest.rows
		if err = clock.Sleep(ctx, min(pause, left)); err == nil {
			latest, err = t.readBuildStatus(source.Latest(ctx, db), x)
		}
		if err != nil {
			return from.Fail(fmt.Errorf("table %s: gave up waiting for the build of the unique index %s, "+
				"which has passed %d rows: %w", t.schema.Name, x.Name, rows, cmp.Or(ctx.Err(), err)))
		}
	}
	if latest.position == seen.position {
		return nil
	}
	return from.Restart()
}

// stillFor returns how long the builds have been seen at a position. So only the first write waits for a builder that
// has stopped, or that is itself making the write.
func (w *indexWork) stillFor(position uint64) time.Duration {
	last := w.builds.Load()
	if last == nil || last.position != position {
		last = &sighting{position, time.Now()}
		w.builds.Store(last)
	}
	return time.Since(last.since)
}

func (t *Table) readBuildStatus(from source.Source, x *schema.Index) (s buildStatus, _ error) {
	c, err := t.schema.ReadAnyCatalog(from)
	if err != nil {
		return s, err
	}
	var own tablecatalog.Progress
	for _, other := range t.schema.Indexes() {
		r := c.Indexes[other.Name]
		if !r.Maintained() {
			continue
		}
		at, err := t.schema.ReadProgress(from, t.schema.Layout(other.Name, r).Progress())
		if err != nil {
			return s, err
		}
		s.position += r.Generation + uint64(at.Rows)
		if other == x {
			own = at
		}
	}
	s.rows = own.Rows
	if r := c.Indexes[x.Name]; r.Built() || r.Unwanted() || r.Abandoned() || own.Failure != "" {
		return s, nil
	}
	remaining, err := from.Count(source.StartingAt(t.schema.Rows, own.Next, source.DefaultBatchRows+1))
	s.worthWaiting = remaining > source.DefaultBatchRows
	return s, err
}
