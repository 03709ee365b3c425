package undo

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/table/tablecatalog"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// A row returns with the migrations that it had had. The plan gives it its past mark, and tablecatalog.Guard turns that
// into one for the present records. The records go back last, in a way that changes the meaning of no row.

func (t *table) marksPrefix() string { return t.name + "/migration/" + tablecatalog.MarksDir }

// readMigrations reads a table's records. past and now are its catalogs.
func (p *plan) readMigrations(ctx context.Context, t *table, past, now tablecatalog.Catalog) (err error) {
	t.passesThen, err = tablecatalog.ReadPasses(ctx, p.past, t.name, p.result.Revision)
	if err == nil {
		t.passesNow, err = tablecatalog.ReadPasses(ctx, p.cluster, t.name, model.Latest)
	}
	if isDenied(err) && !past.HasMigrations() && !now.HasMigrations() {
		return nil // The caller may have rights on the rows and the catalog alone.
	}
	if err != nil {
		return fmt.Errorf("undo: reading %s/migration/* to tell which migrations rows have had: %w", t.name, err)
	}
	t.migrates = len(t.passesThen)+len(t.passesNow) > 0 || past.HasMigrations() || now.HasMigrations()
	t.sameStamp = slices.Equal(past.Fields[tablecatalog.MigrationsRecord], now.Fields[tablecatalog.MigrationsRecord])
	p.tables.SetPasses(t.name, t.passesThen)
	return nil
}

// marksOf returns a row's past mark, and its present one as of seen or later. Either may be nil.
func (p *plan) marksOf(ctx context.Context, t *table, key []byte, seen model.Revision) (then, now []byte, _ error) {
	past, present, err := p.findBoth(ctx, t, t.marksPrefix(), append([]byte(t.marksPrefix()), t.rowKey(key)...), seen)
	if past != nil {
		then = past.Value
	}
	if present != nil {
		now = present.Value
	}
	return then, now, err
}

// addMark adds its past mark to the edit of a row that returns.
func (p *plan) addMark(ctx context.Context, t *table, e *edit) error {
	mark, _, err := p.marksOf(ctx, t, e.Key, 0)
	if err == nil && len(t.stages) > 0 {
		mark, err = p.markAfterStages(t, e.Past, mark)
	}
	if mark != nil {
		e.With = append(e.With, model.Item{Key: append([]byte(t.marksPrefix()), t.rowKey(e.Key)...), Value: mark})
	}
	return err
}

// markAfterStages returns the mark that a row needs beside t.passesThen, although it has left its table before that.
func (p *plan) markAfterStages(t *table, row *model.Item, mark []byte) ([]byte, error) {
	r, err := p.trace.notes.removal(row.Key)
	i := slices.IndexFunc(t.stages, func(s stage) bool { return r.revision < s.until })
	if i < 0 || err != nil {
		return mark, err
	}
	return t.stages[i].passes.CarryMark(*row, mark, t.passesThen)
}

// meansTheSame reports whether a row that has its past value also needs the same migrations as then.
func (p *plan) meansTheSame(ctx context.Context, row *model.Item, seen model.Revision) (bool, error) {
	t, err := p.tableOf(ctx, row.Key)
	if t == nil || !t.migrates {
		return true, err
	}
	then, now, err := p.marksOf(ctx, t, row.Key, seen)
	return t.passesThen.SameMeaning(*row, then, t.passesNow, now), err
}

// leavesMark reports whether a mark that differs is left to its row. The exception is one that was deleted by mistake,
// from a row that has not been written since.
func (p *plan) leavesMark(ctx context.Context, t *table, e *edit) (bool, error) {
	if e.Current != nil || !p.mayRepair(t) {
		return true, nil
	}
	key := append([]byte(t.name+"/row/"), e.Key[len(t.marksPrefix()):]...)
	then, now, err := p.findBoth(ctx, t, t.name+"/row/", key, 0)
	e.Repairs = then != nil && same(then, now) && now.ModRevision == then.ModRevision
	return !e.Repairs, err
}

// mayRepair reports whether the options ask for a table's missing records and marks themselves, and not for its rows.
func (p *plan) mayRepair(t *table) bool {
	return p.opts.Delete != "" || !covers(p.opts.prefixes(), []byte(t.name+"/row/"))
}

// leavesMarkOfNewTable is leavesMark for a key that had no table in the past state.
func (p *plan) leavesMarkOfNewTable(ctx context.Context, e *edit) (bool, error) {
	name, _ := tablecatalog.SectionOf(e.Key)
	if e.Past != nil || name == "" || !bytes.HasPrefix(e.Key, []byte(name+"/migration/"+tablecatalog.MarksDir)) {
		return false, nil
	}
	isTable, known := p.catalogs[name]
	if known {
		return isTable, nil
	}
	isTable, err := p.tables.IsTable(ctx, name)
	p.catalogs[name] = isTable
	return isTable, err
}

// examineRecord decides whether a missing record has been deleted by mistake, so that the rows have had its migration
// all the same. An undo or a restore that reverts a migration changes the catalog's stamp, except in release 0.12.
func (p *plan) examineRecord(t *table, e *edit) error {
	switch {
	case e.Action != Create, !t.exists, !t.sameStamp:
	case p.mayRepair(t):
		e.Repairs = true
	case !p.opts.Overwrite && t.now.HasMigrations():
		return fmt.Errorf("undo: can't tell whether the rows of table %s have had the migration whose record %q is "+
			"missing; if that was deleted by mistake, first undo %[1]s/migration/, "+
			"and otherwise select the table by name", t.name, e.Key)
	}
	return nil
}

// repair first writes the marks and the records that were deleted by mistake, so that the returning rows are judged by
// them. The records go together and last, because they change the stamp.
func (w *writer) repair(ctx context.Context, p *plan) error {
	if !p.repairs {
		return nil
	}
	var records []*edit
	err := p.each(func(c *edit) error {
		switch _, isRecord := tablecatalog.Classify(c.Key); {
		case !c.Repairs, !c.Action.writes():
		case isRecord:
			records = append(records, c)
		default:
			return w.add(ctx, c)
		}
		return nil
	})
	if err == nil {
		err = w.flush(ctx)
	}
	if err != nil || len(records) == 0 {
		return err
	}
	return w.write(ctx, records)
}

// deletesMigratedTable reports whether an edit deletes a catalog without which readers would ignore the rows' marks.
func (c *edit) deletesMigratedTable() bool {
	if _, section := tablecatalog.SectionOf(c.Key); section != "catalog" || c.Action != Delete {
		return false
	}
	catalog, err := tablecatalog.Parse(c.Current.Value)
	return err == nil && catalog.HasMigrations()
}

// deleteCatalog makes such an edit, after the others of its table. Those have changed the catalog.
func (w *writer) deleteCatalog(ctx context.Context, c *edit) error {
	name, _ := tablecatalog.SectionOf(c.Key)
	now, err := w.db.Get(ctx, c.Key)
	if err != nil && !errors.Is(err, model.ErrNotFound) {
		return err
	}
	records, err := w.db.Range(ctx, model.RangeOptions{Prefix: []byte(name + "/migration/"), KeysOnly: true, Limit: 1})
	if err != nil {
		return err
	}
	if len(records.Items) > 0 {
		c.Action = SkipConflict
		return w.report(c)
	}
	c.Current.ModRevision = now.ModRevision
	return w.write(ctx, []*edit{c})
}

// moveMigrations changes the records of migrations, which are by table.
func (w *writer) moveMigrations(ctx context.Context, records map[string][]*edit) error {
	for _, table := range slices.Sorted(maps.Keys(records)) {
		isTable, err := w.tables.IsTable(ctx, table)
		if err != nil {
			return err
		}
		if isTable {
			err = w.moveRecords(ctx, table, records[table])
		} else {
			err = w.write(ctx, records[table])
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (w *writer) moveRecords(ctx context.Context, table string, records []*edit) error {
	names := make([]string, len(records))
	for i, c := range records {
		names[i] = string(c.Key[bytes.LastIndexByte(c.Key, '/')+1:])
	}
	kept, err := w.tables.MoveMigrations(ctx, table, names)
	for i := 0; i < len(records) && err == nil; i++ {
		if slices.Contains(kept, names[i]) {
			records[i].Action = SkipConflict
		}
		err = w.report(records[i])
	}
	return err
}
