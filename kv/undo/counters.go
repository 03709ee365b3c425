package undo

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/internal/api/scan/paging"
	"github.com/ledgerkv/ledgerkv/internal/offline/replay"
	"github.com/ledgerkv/ledgerkv/internal/table/tablecatalog"
	"github.com/ledgerkv/ledgerkv/kv/archive"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// counters keeps an undo from lowering the ID counters of tables, so that table.NextID repeats no ID.
type counters struct {
	cluster cluster
	opts    *Options
	// past is read at revision.
	past     paging.Store
	revision model.Revision
	// replayedFrom is the time of the snapshot from which past was replayed, or zero.
	replayedFrom time.Time
	// recorded has the highest IDs in the store's log and archive. It is nil until it is needed.
	recorded map[string]int64
	// needed has the IDs that counters must reach after the undo. A program may have begun a deleted one anew.
	needed map[string]int64
}

// leavesAlone reports whether a key must stay as it is. If it is a counter to recreate, its past value is raised.
func (c *counters) leavesAlone(ctx context.Context, change *Change) (bool, error) {
	past, current := change.Past, change.Current
	if tablecatalog.HoldOf(change.Key) != "" { // It belongs to a replacement, like a lock to its holder.
		return (past == nil || past.Lease != 0) && (current == nil || current.Lease != 0), nil
	}
	table := tablecatalog.CounterOf(change.Key)
	wasDeleted := past != nil && (current == nil || current.CreateRevision != past.CreateRevision)
	if table == "" || (same(past, current) && !wasDeleted) {
		return false, nil
	}
	if is, err := c.isTable(ctx, table); !is || err != nil {
		return false, err
	}
	if past == nil {
		return true, nil
	}
	highest := tablecatalog.LastID(past.Value)
	if wasDeleted {
		if err := c.readRecorded(ctx); err != nil {
			return false, err
		}
		highest = max(highest, c.recorded[table])
	}
	c.needed[table] = highest
	past.Value = strconv.AppendInt(nil, highest, 10)
	return current != nil, nil
}

// keep has a table's counter raised after an undo of its rows, since it may have been deleted with them.
func (c *counters) keep(ctx context.Context, table string) error {
	key := tablecatalog.CounterKey(table)
	only := model.Span{From: key, To: keyAfter(key)}
	change, err := nextPair(ctx, newCursor(c.past, only, c.revision), newCursor(c.cluster, only, model.Latest))
	if change.Past == nil || err != nil {
		return err
	}
	_, err = c.leavesAlone(ctx, &change)
	return err
}

// isTable tells a table from another application's keys, which go back whatever their names are.
func (c *counters) isTable(ctx context.Context, table string) (bool, error) {
	key := []byte(table + "/catalog")
	read := model.RangeOptions{From: key, To: keyAfter(key), Revision: c.revision}
	for _, store := range []paging.Store{c.past, c.cluster} {
		found, err := store.Range(ctx, read)
		if err != nil && !isDenied(err) {
			return false, err
		}
		if len(found.Items) > 0 && tablecatalog.IsCatalog(found.Items[0]) {
			return true, nil
		}
		read.Revision = model.Latest
	}
	err := c.readRecorded(ctx) // A table has no catalog until it has had a row.
	_, is := c.recorded[table]
	return is, err
}

// readRecorded fills recorded from the store's log, as far as the caller may read that, and from the archive.
func (c *counters) readRecorded(ctx context.Context) error {
	if c.recorded != nil {
		return nil
	}
	found := tablecatalog.NewCounters()
	err := c.readLog(ctx, found)
	if isDenied(err) || errors.Is(err, client.ErrUnsupported) {
		err = nil // An undo from the history or the archive needs no access to the log.
	}
	// The log's oldest snapshot has the store's history, so only an older state needs the archive.
	if !c.replayedFrom.IsZero() && err == nil && c.opts.Archive != nil {
		err = c.readArchive(ctx, found, c.replayedFrom)
	}
	if err != nil {
		return fmt.Errorf("undo: reading the IDs that tables have used: %w", err)
	}
	c.recorded = found.Highest()
	return nil
}

func (c *counters) readLog(ctx context.Context, into *tablecatalog.Counters) error {
	log, group, err := c.cluster.openLog(ctx)
	if err != nil {
		return err
	}
	defer log.Close()
	snapshot, err := log.OldestSnapshot(ctx, group.Name)
	if err != nil {
		return err
	}
	return replay.CountersInSource(ctx, into, log, group, snapshot)
}

func (c *counters) readArchive(ctx context.Context, into *tablecatalog.Counters, since time.Time) error {
	catalog, present, err := openArchive(ctx, c.opts.Archive, c.opts.ArchiveClusterID, c.cluster)
	if err != nil {
		return err
	}
	for _, series := range catalog.Series {
		for _, g := range series.Groups {
			if g.Name != present.Group || g.Kind != archive.Store {
				continue
			}
			if err := replay.CountersInArchive(ctx, into, series, g, since); err != nil {
				return err
			}
		}
	}
	return nil
}
