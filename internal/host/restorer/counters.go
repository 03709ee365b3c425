package restorer

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"

	"github.com/ledgerkv/ledgerkv/internal/base/fault"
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

// counterPlan has the counters with which a single restored store begins.
type counterPlan struct {
	// ids has the highest ID of each table. hold raises them, and is nil unless a group is replaced.
	ids  map[string]int64
	hold *counterHold
	// restored has the counters in the restored state, and holds the leases of its holds. restored is nil unless that
	// state was replayed.
	restored map[string]int64
	holds    []model.LeaseID
}

// planCounters finds the counters for a verified group that gets a name. present may be nil. It changes nothing.
func (l *Loader) planCounters(
	ctx context.Context, c *archive.Catalog, g archivedGroup, name string, present *presentGroup,
) (*counterPlan, error) {
	ids, err := laterIDs(ctx, c, g, name, present != nil)
	if err != nil {
		return nil, explainArchive(err)
	}
	p := &counterPlan{ids: ids}
	if present != nil {
		p.hold = l.counterHold(present.Group, ids)
	}
	if present != nil && !present.stalled {
		if err := p.hold.read(ctx, false); err != nil {
			return nil, err
		}
	}
	// Commands beyond one entry of the catalog shut out release 0.12, and most counters have usually not moved.
	if !l.Node.Loader.FitEntry(p.commands()) {
		if err := p.readRestored(ctx, g); err != nil && ctx.Err() == nil {
			l.Log.Warn("the restored ID counters can't be read, so all are set", "group", name, "err", err)
		}
	}
	return p, ctx.Err()
}

// readRestored replays a group for its counters. A scan would not do, because it yields only upper bounds.
func (p *counterPlan) readRestored(ctx context.Context, g archivedGroup) error {
	fault.ReportProgress(ctx, &fault.Progress{Step: "reading the ID counters"})
	store, err := g.replay(ctx)
	if err != nil {
		return err
	}
	defer store.Close()
	restored := map[string]int64{}
	holds := map[model.LeaseID]bool{}
	for table := range p.ids {
		read, err := store.ReadTxn(ctx, model.Do(
			model.Get(tablecatalog.CounterKey(table)), model.Get(tablecatalog.HoldKey(table))))
		if err != nil {
			return err
		}
		counter, hold := read.Results[0], read.Results[1]
		if hold.Found && hold.Item.Lease == 0 {
			continue // The table's command removes it.
		}
		if hold.Found {
			holds[hold.Item.Lease] = true
		}
		restored[table] = tablecatalog.LastID(counter.Item.Value)
	}
	p.restored = restored
	p.holds = slices.Sorted(maps.Keys(holds))
	return nil
}

// commands returns those that set the counters to what ids has now, and remove the holds of a replaced store.
func (p *counterPlan) commands() (commands [][]byte) {
	for _, lease := range p.holds {
		commands = append(commands, kvmachine.AppendRevoke(nil, lease))
	}
	unknown := map[string]int64{}
	for _, table := range slices.Sorted(maps.Keys(p.ids)) {
		switch restored, known := p.restored[table]; {
		case !known:
			unknown[table] = p.ids[table]
		case restored < p.ids[table]:
			id := strconv.AppendInt(nil, p.ids[table], 10)
			commands = append(commands, kvmachine.AppendPut(nil, tablecatalog.CounterKey(table), id))
		}
	}
	return append(commands, counterCommands(unknown)...)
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
