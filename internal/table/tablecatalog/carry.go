package tablecatalog

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/api/limits/kvlimit"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// A row comes back together with a mark that says, beside the store's records, which migrations it had had in the
// source. So every revision is right about every row, whoever reads, migrates or crashes meanwhile.

// origin is what a source says about the migrations of a table's rows.
type origin struct {
	passes Passes
	// marks has the marks that Survey has seen, by row key.
	marks map[string][]byte
}

func (g *Guard) originOf(table string) *origin {
	if g.origins[table] == nil {
		g.origins[table] = &origin{passes: Passes{}, marks: map[string][]byte{}}
	}
	return g.origins[table]
}

// SetPasses gives a table's records in the source, for a caller that doesn't pass them to Survey. That caller puts a
// row's mark from the source in the same call of Txn as the row.
func (g *Guard) SetPasses(table string, passes Passes) { g.originOf(table).passes = passes }

// Carries reports whether a key that Survey has seen is a record or a mark, which the Guard writes itself.
func (g *Guard) Carries(key []byte) bool {
	k := splitKey(key)
	t := g.tables[k.table]
	return t != nil && t.source != nil && (k.isMigration() || k.isMark())
}

// CheckSource fails unless it is known which migrations each row will have had. onlyRange is set for a source that
// may lack some keys of a table.
func (g *Guard) CheckSource(ctx context.Context, onlyRange bool) (err error) {
	for _, name := range slices.Sorted(maps.Keys(g.origins)) {
		if t := g.tables[name]; t != nil && t.source != nil {
			err = g.checkStrayRows(ctx, name)
		} else if onlyRange { // The records and the marks sort between the catalog and the rows.
			err = g.checkNoMigrations(ctx, name)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// checkStrayRows fails if the source's records would speak for rows that the store has without a catalog.
func (g *Guard) checkStrayRows(ctx context.Context, name string) error {
	if len(g.origins[name].passes.names(nil)) == 0 {
		return nil
	}
	isTable, err := g.IsTable(ctx, name)
	if !isTable || g.tables[name].current != nil {
		return err
	}
	rows, err := g.readPage(ctx, model.RangeOptions{Prefix: []byte(name + "/row/"), Limit: 1, KeysOnly: true})
	if err != nil || len(rows.Items) == 0 {
		return err
	}
	return fmt.Errorf("the store has rows of table %s without its catalog, "+
		"so nothing shows which migrations they have had; first undo the catalog's delete, or delete %[1]s/row/", name)
}

func (g *Guard) checkNoMigrations(ctx context.Context, name string) error {
	isTable, err := g.IsTable(ctx, name)
	if !isTable {
		return err
	}
	if err := g.knowPasses(ctx, name); err != nil || len(g.tables[name].passes.names(g.origins[name].passes)) == 0 {
		return err
	}
	return fmt.Errorf("the file doesn't show which migrations the rows of table %s have had; "+
		"restore an export of all of %[1]s/, or use undo", name)
}

// IsTable reports whether the source or the store has a table's catalog.
func (g *Guard) IsTable(ctx context.Context, name string) (bool, error) {
	_, err := g.refresh(ctx, name)
	return g.tables[name].exists() && err == nil, err
}

func (t *table) exists() bool {
	return t != nil && t.denial == nil && (t.source != nil || t.current != nil)
}

// readPasses reads a table's records, and reports whether they differ from those that the Guard knew.
func (g *Guard) readPasses(ctx context.Context, name string) (changed bool, _ error) {
	ctx, cancel := g.limit(ctx)
	defer cancel()
	t := g.tables[name]
	passes, err := ReadPasses(ctx, g.db, name, model.Latest)
	if g.isDenied(err) && (t.current == nil || !t.current.HasMigrations()) && len(g.originOf(name).passes) == 0 {
		err = nil // The caller may have rights on the rows and the catalog alone.
	}
	if err != nil {
		return false, fmt.Errorf("reading %s* to tell which migrations rows have had: %w", migrationPrefix(name), err)
	}
	changed = !maps.EqualFunc(t.passes, passes, func(a, b pass) bool { return a.revision == b.revision })
	t.passes = passes
	return changed, nil
}

// knowPasses reads a table's records unless it has done so since its catalog last changed.
func (g *Guard) knowPasses(ctx context.Context, name string) (err error) {
	if t := g.tables[name]; t.exists() && t.passes == nil {
		_, err = g.readPasses(ctx, name)
	}
	return err
}

// carried is what migrations add to a transaction that writes to a table.
type carried struct {
	compares []model.Compare
	// ops replace the caller's writes of the same keys.
	ops []model.Op
	// passes are the store's records after ops.
	passes Passes
}

// carry returns the marks of the table's rows among ops, and the records of a table that the store lacks.
func (g *Guard) carry(name string, t *table, ops []model.Op) (carried, error) {
	from := g.originOf(name)
	c := carried{passes: maps.Clone(t.passes)}
	for _, migration := range slices.Sorted(maps.Keys(from.passes)) {
		if t.current == nil && !t.passes.has(migration) { // Any rows that are left have lost it with their catalog.
			key := recordKey(name, migration)
			c.passes[migration] = from.passes[migration]
			c.compares = append(c.compares, model.ModRevision(key).Equals(0))
			c.ops = append(c.ops, model.Put(key, from.passes[migration].data))
		}
	}
	for _, migration := range t.passes.names(nil) {
		if r := t.passes[migration]; !r.Done && !t.moving {
			c.compares = append(c.compares, model.ModRevision(recordKey(name, migration)).Equals(r.revision))
		}
	}
	given := map[string][]byte{}
	for _, op := range ops {
		if k := splitKey(op.Key); k.table == name && k.isMark() && op.Kind == model.OpPut {
			given[string(k.rest[len(MarksDir):])] = op.Value
		}
	}
	for _, op := range ops {
		k := splitKey(op.Key)
		if k.table != name || k.section != "row" {
			continue
		}
		past, isGiven := given[string(k.rest)]
		if !isGiven {
			past = from.marks[string(k.rest)]
		}
		row := model.Item{Key: op.Key, Value: op.Value, Lease: op.Lease}
		var mark []byte
		var err error
		if op.Kind == model.OpPut {
			mark, err = from.passes.carryMark(row, past, c.passes, t.moving)
		}
		// The mark of the row that is replaced says nothing about this one.
		mayReplace := isGiven || (t.current != nil && t.current.isMarked())
		if err == nil && (mark != nil || mayReplace) {
			c.ops, err = appendMark(c.ops, row, mark)
		}
		if err != nil {
			return c, err
		}
	}
	return c, nil
}

// appendMark appends the put of a row's mark, or its delete if that is nil.
func appendMark(ops []model.Op, row model.Item, mark []byte) ([]model.Op, error) {
	k := splitKey(row.Key)
	key := markKey(k.table, k.rest)
	switch fits := len(key) <= kvlimit.MaxKeyBytes; {
	case mark != nil && fits:
		return append(ops, model.PutWith(key, mark, model.PutOptions{Lease: row.Lease})), nil
	case mark != nil:
		return nil, errNoRoomForMark(row.Key)
	case fits:
		return append(ops, model.Delete(key)), nil
	}
	return ops, nil
}

func errNoRoomForMark(key []byte) error {
	return fmt.Errorf("the row %.200q is too large for a record of the migrations that it has had; "+
		"drop its table first, or restore into an empty store", key)
}

// checkUnmarked fails unless a row can be written by itself, outside a transaction.
func (g *Guard) checkUnmarked(ctx context.Context, op model.Op) error {
	k := splitKey(op.Key)
	t := g.tables[k.table]
	if k.section != "row" || !t.exists() {
		return nil
	}
	if err := g.knowPasses(ctx, k.table); err != nil {
		return err
	}
	c, err := g.carry(k.table, t, []model.Op{op})
	if err != nil {
		return err
	}
	key := markKey(k.table, k.rest)
	for _, write := range c.ops {
		if !bytes.Equal(write.Key, key) {
			continue
		}
		stored, err := g.db.Range(ctx, model.RangeOptions{From: key, To: append(bytes.Clone(key), 0), KeysOnly: true})
		if err != nil {
			return err
		}
		if write.Kind == model.OpPut || len(stored.Items) > 0 {
			return errNoRoomForMark(op.Key)
		}
	}
	return nil
}

// withMigrations returns the catalog that has to accompany ops, given the one that the indexes need.
// passes are the store's records.
func (g *Guard) withMigrations(name string, t *table, next *stored, passes Passes, ops []model.Op) *stored {
	c := next.Catalog
	from := g.originOf(name).passes
	if t.current != nil && passes.isAheadOf(from) {
		// Some rows have had later migrations. An old program would erase their new fields if the catalog lacked them.
		c.Fields = t.current.Fields
	} else if t.source != nil && !passes.equal(from) {
		c = c.withRecord(MigrationsRecord, t.newStamp()) // Writers take the source's stamp for the source's records.
	}
	for _, op := range ops {
		switch k := splitKey(op.Key); {
		case k.table != name:
		case k.isMark() && op.Kind == model.OpPut && !c.isMarked():
			c = c.withRecord(MarkedRecord, "true")
		case k.isMigration() && t.current != nil && c.HasMigrations():
			c = c.withRecord(MigrationsRecord, t.newStamp())
		}
	}
	return encodeLike(c, next, t.current)
}
