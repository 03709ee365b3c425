package restorer

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/base/spool"
	"github.com/ledgerkv/ledgerkv/internal/offline/replay"
	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
	"github.com/ledgerkv/ledgerkv/internal/table/tablecatalog"
	"github.com/ledgerkv/ledgerkv/kv/archive"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/node"
)

// This file keeps a restore from lowering the ID counters of tables, so that table.NextID repeats no ID.

// laterIDs returns, by table, the highest ID in a verified group and in all that the archive has after its end. That
// is its own later history, and that of the later stores with its name or with newName, which may descend from it.
// The result is empty if the archive has nothing later, unless always is set.
func laterIDs(
	ctx context.Context, c *archive.Catalog, g archivedGroup, newName string, always bool,
) (map[string]int64, error) {
	if g.Kind != archive.Store {
		return nil, nil
	}
	counters := tablecatalog.NewCounters()
	since := entryTime(g.end.Time)
	for _, series := range c.Series {
		for _, other := range series.Groups {
			if !continues(other, g, newName) {
				continue
			}
			if err := replay.CountersInArchive(ctx, counters, series, other, since); err != nil {
				return nil, fmt.Errorf("reading the IDs that the tables of %q have used: %w", other.Name, err)
			}
		}
	}
	if len(counters.Highest()) == 0 && !always {
		return nil, nil
	}
	// The result replaces the restored counters, so it must cover them, even if the later files were damaged.
	err := replay.CountersInReader(ctx, counters, g.Reader, g.records(ctx))
	return counters.Highest(), err
}

// continues reports whether an archived store may have handed out IDs after the end of g.
func continues(other archive.GroupRanges, g archivedGroup, newName string) bool {
	last := other.Ranges[len(other.Ranges)-1]
	switch {
	case other.Kind != archive.Store:
		return false
	case other.Name != g.Name && other.Name != newName:
		return false
	case other.ID == g.ID:
		return last.LastIndex != g.end.ID.Index || last.LastRevision != g.LastRevision
	default:
		return other.ID > g.ID // An earlier store has passed its IDs on to g, or is another customer's.
	}
}

// withCounters makes a store set its counters, after its other first commands, to what ids has by then.
func withCounters(begin node.BeginFunc, ids map[string]int64) node.BeginFunc {
	return func(g node.HeldGroup, now, written time.Time) (node.FirstCommand, error) {
		first, err := begin(g, now, written)
		return then(first, counterCommands(ids)...), err
	}
}

// raiseCounters raises the counters of a restored store that already serves.
func (l *Loader) raiseCounters(ctx context.Context, name string, ids map[string]int64) error {
	err := errors.New("this node can't reach it")
	if db := l.Store(name); db != nil {
		err = tablecatalog.RaiseCounters(ctx, db, ids)
	}
	if err != nil {
		return unfinished("the store was restored, but NextID may repeat IDs in it", err)
	}
	return nil
}

// takeLaterIDs plans the counters of the stores that are restored to an earlier point.
func (p *restorePlan) takeLaterIDs(ctx context.Context, c *archive.Catalog) (err error) {
	spool.From(ctx).Seal() // Dir need not have room for the later files.
	p.ids = map[node.GroupID]map[string]int64{}
	for _, g := range p.groups {
		if p.ids[g.ID], err = laterIDs(ctx, c, g, g.Name, false); err != nil {
			return err
		}
	}
	return nil
}

// counterCommands sets the counters of tables. It removes the holds that the state of a replaced store has. Each table
// has its own command, because a quota that refuses one put refuses the whole transaction.
func counterCommands(ids map[string]int64) (commands [][]byte) {
	for _, table := range slices.Sorted(maps.Keys(ids)) {
		ops := []model.Op{model.Delete(tablecatalog.HoldKey(table))}
		if ids[table] > 0 {
			ops = append(ops, model.Put(tablecatalog.CounterKey(table), strconv.AppendInt(nil, ids[table], 10)))
		}
		commands = append(commands, kvmachine.AppendTxn(nil, model.Do(ops...)))
	}
	return commands
}
