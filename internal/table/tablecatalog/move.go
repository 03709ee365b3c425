package tablecatalog

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/api/limits/kvlimit"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// After the rows, the records of their migrations go back. A record speaks for all rows, and no transaction can compare
// all rows of a large table. So each pass moves in steps, together with the marks of the rows that it crosses, and no
// step changes which migrations a row has had.

const (
	// stepRows limits the rows of a step, and maxStepAttempts its conflicts with other writers.
	stepRows        = 512
	maxStepAttempts = 100
)

// RestoreMigrations is MoveMigrations for all migrations of each table that the Guard has written. It returns the
// names of the tables that keep a migration which the source lacks.
func (g *Guard) RestoreMigrations(ctx context.Context, onlyRange bool) (mixed []string, _ error) {
	for _, name := range slices.Sorted(maps.Keys(g.tables)) {
		t := g.tables[name]
		from := g.originOf(name).passes
		// A range may end before the records.
		showsRecords := !onlyRange || (t.source != nil && (t.rowsWritten || len(from) > 0))
		if !t.written || !t.exists() || !showsRecords {
			continue
		}
		if err := g.knowPasses(ctx, name); err != nil {
			return nil, err
		}
		all := slices.AppendSeq(slices.Collect(maps.Keys(from)), maps.Keys(t.passes))
		kept, err := g.MoveMigrations(ctx, name, all)
		if err != nil {
			return nil, err
		}
		if t.rowsWritten && slices.ContainsFunc(kept, func(migration string) bool { return !from.has(migration) }) {
			mixed = append(mixed, name)
		}
	}
	return mixed, nil
}

// MoveMigrations gives migrations of a table the records that they have in the source, or none. It returns those that
// stay: a migration that the source lacks and a row has had, and one whose pass a program is running.
//
// REQUIRES: IsTable holds, or the Guard has written the table.
func (g *Guard) MoveMigrations(ctx context.Context, name string, migrations []string) (kept []string, err error) {
	m := mover{guard: g, name: name, table: g.tables[name], target: g.originOf(name).passes}
	m.migrations = slices.Compact(slices.Sorted(slices.Values(migrations)))
	if err := m.run(ctx); err != nil {
		return nil, fmt.Errorf("restoring the migrations of table %s: %w", name, err)
	}
	return m.kept, nil
}

// mover is the state of a call of MoveMigrations.
type mover struct {
	guard *Guard
	name  string
	table *table
	// target has the records that migrations are to get. Those in kept have been removed from migrations.
	target           Passes
	migrations, kept []string
}

func (m *mover) run(ctx context.Context) error {
	g := m.guard
	if m.table.current == nil { // The records come with the catalog.
		if err := g.mark(ctx, tableKey{table: m.name, section: "catalog"}); err != nil {
			return err
		}
	}
	if err := g.knowPasses(ctx, m.name); err != nil {
		return err
	}
	differs := func(name string) bool { return !bytes.Equal(m.table.passes[name].data, m.target[name].data) }
	if !slices.ContainsFunc(m.migrations, differs) {
		return nil
	}
	for _, backward := range []bool{true, false} {
		if err := m.sweep(ctx, backward); err != nil {
			return err
		}
	}
	return m.clearMarked(ctx)
}

// due returns the migrations whose records have yet to move in one direction.
func (m *mover) due(backward bool) []string {
	return slices.DeleteFunc(slices.Clone(m.migrations), func(name string) bool {
		now := m.table.passes[name]
		to := m.target[name]
		goesBack := !m.target.has(name) || to.isBefore(now.position)
		return bytes.Equal(now.data, to.data) || goesBack != backward
	})
}

func (m *mover) keep(name string) {
	m.migrations = withName(m.migrations, name, false)
	m.kept = withName(m.kept, name, true)
}

// sweep crosses all rows in one direction.
func (m *mover) sweep(ctx context.Context, backward bool) error {
	rows := []byte(m.name + "/row/")
	rest := model.RangeOptions{From: rows, To: model.PrefixEnd(rows), Reverse: backward, MaxBytes: 1 << 20}
	for attempts := 0; len(m.due(backward)) > 0; {
		if m.table.current == nil {
			return errors.New("it was dropped meanwhile")
		}
		if attempts == maxStepAttempts {
			return errors.New("other clients keep writing the same rows; pause them")
		}
		rest.Limit = max(1, stepRows>>attempts)
		s, err := m.read(ctx, rest)
		if err != nil {
			return err
		}
		done, err := m.step(ctx, s)
		if err != nil && (!errors.Is(err, model.ErrTooLarge) || rest.Limit == 1) {
			return err
		}
		if !done {
			attempts++
			continue
		}
		attempts = 0
		if backward {
			rest.To = s.From
		} else {
			rest.From = s.To
		}
	}
	return nil
}

// stretch is the part of a table that one step crosses.
type stretch struct {
	model.Span
	backward bool
	// edge is the row key at which the passes stop. It is nil in the last step.
	edge []byte
	rows []model.Item
	// marks are by row key.
	marks map[string][]byte
	// unchanged holds if none of the rows and marks was written since.
	unchanged []model.Compare
}

func (m *mover) read(ctx context.Context, rest model.RangeOptions) (stretch, error) {
	page, err := m.guard.readPage(ctx, rest)
	if err != nil {
		return stretch{}, err
	}
	s := stretch{backward: rest.Reverse, rows: page.Items, marks: map[string][]byte{}}
	s.Span = model.Span{From: rest.From, To: rest.To}
	rows := m.name + "/row/"
	if page.More && len(page.Items) > 0 {
		last := page.Items[len(page.Items)-1].Key
		if s.backward {
			s.From = last
			s.edge = s.From[len(rows):]
		} else {
			s.To = append(bytes.Clone(last), 0)
			s.edge = s.To[len(rows):]
		}
	}
	marks := model.RangeOptions{From: m.markBound(s.From), To: m.markBound(s.To)}
	if bytes.Compare(marks.From, marks.To) < 0 {
		_, err = scanRange(ctx, m.guard.readPage, marks, func(mark model.Item) {
			s.marks[string(splitKey(mark.Key).rest[len(MarksDir):])] = append([]byte{}, mark.Value...)
		})
		s.unchanged = unchangedSince(page.Revision, marks.From, marks.To, len(s.marks))
	}
	s.unchanged = append(s.unchanged, unchangedSince(page.Revision, s.From, s.To, len(s.rows))...)
	return s, err
}

// markBound returns the bound among the marks that corresponds to one among the rows.
func (m *mover) markBound(bound []byte) []byte {
	rowKey, isInside := bytes.CutPrefix(bound, []byte(m.name+"/row/"))
	if !isInside {
		return model.PrefixEnd(markKey(m.name, nil))
	}
	key := markKey(m.name, rowKey)
	if len(key) > kvlimit.MaxKeyBytes {
		return append(key[:kvlimit.MaxKeyBytes], 0)
	}
	return key
}

func unchangedSince(revision model.Revision, from, to []byte, keys int) []model.Compare {
	return []model.Compare{
		model.ModRevision(from).Less(revision + 1).ForRange(to),
		model.Count(from, to).Equals(uint64(keys)),
	}
}

// passesAfter returns the records after a step.
func (m *mover) passesAfter(s stretch) (_ Passes, err error) {
	now := m.table.passes
	next := maps.Clone(now)
	edge := position{Next: s.edge}
	for _, name := range m.due(s.backward) {
		to := m.target[name]
		switch damaged := now[name].damaged || to.damaged; {
		case !m.target.has(name) && !damaged && s.anyHasHad(name, now):
			m.keep(name) // Without the record, old programs would write that row as if it lacked the migration.
		case s.edge == nil && !m.target.has(name):
			delete(next, name)
		case s.edge == nil, damaged && m.target.has(name):
			next[name] = to
		case damaged:
		case s.backward && edge.isBefore(now[name].position):
			next[name], err = now[name].at(slices.MaxFunc([][]byte{s.edge, to.Next}, bytes.Compare))
		case !s.backward && now[name].isBefore(edge) && edge.isBefore(to.position):
			next[name], err = to.at(s.edge)
		case !s.backward && now[name].isBefore(edge):
			next[name] = to
		}
		if err != nil {
			return nil, err
		}
	}
	return next, nil
}

func (s stretch) anyHasHad(migration string, passes Passes) bool {
	return slices.ContainsFunc(s.rows, func(row model.Item) bool {
		rowKey := splitKey(row.Key).rest
		mark, err := parseStoredMark(s.marks[string(rowKey)], row.Value)
		return err != nil || passes.hasHad(migration, rowKey, mark)
	})
}

// step moves the passes across a stretch, unless another client has written it.
func (m *mover) step(ctx context.Context, s stretch) (done bool, _ error) {
	t := m.table
	now := t.passes
	next, err := m.passesAfter(s)
	if err != nil {
		return false, err
	}
	compares := append(s.unchanged, model.ModRevision(catalogKey(m.name)).Equals(t.revision))
	var ops []model.Op
	for _, name := range m.migrations {
		key := recordKey(m.name, name)
		compares = append(compares, model.ModRevision(key).Equals(now[name].revision))
		if !next.has(name) && now.has(name) {
			ops = append(ops, model.Delete(key))
		} else if !bytes.Equal(next[name].data, now[name].data) {
			ops = append(ops, model.Put(key, next[name].data))
		}
	}
	if len(ops) == 0 {
		return true, nil
	}
	for _, row := range s.rows {
		stored := s.marks[string(splitKey(row.Key).rest)]
		mark, err := now.carryMark(row, stored, next, false)
		if err == nil && !bytes.Equal(mark, stored) {
			ops, err = appendMark(ops, row, mark)
		}
		if err != nil {
			return false, err
		}
	}
	// Writers rely on a pass that only advances, so those in flight have to conflict.
	ops = append(ops, model.Put(catalogKey(m.name), m.catalogWith(next, ops).data))
	result, err := m.guard.repeat(ctx, model.If(compares...).Then(ops...))
	if err != nil {
		return false, err
	}
	return result.Succeeded, m.refresh(ctx, now, next)
}

// catalogWith returns the catalog that accompanies a step.
func (m *mover) catalogWith(next Passes, ops []model.Op) *stored {
	t := m.table
	c := t.current.Catalog
	if len(next.names(t.passes)) > 0 {
		c = c.withRecord(MigrationsRecord, t.newStamp())
	}
	if t.source != nil && next.equal(m.target) {
		c.Fields = t.source.Fields
	}
	putsMark := func(op model.Op) bool { return op.Kind == model.OpPut && splitKey(op.Key).isMark() }
	if t.current.isMarked() || slices.ContainsFunc(ops, putsMark) {
		c = c.withRecord(MarkedRecord, "true")
	}
	return encodeLike(c, t.source, t.current)
}

// refresh reads the table after a step, whose outcome may have been unknown at first.
func (m *mover) refresh(ctx context.Context, before, after Passes) error {
	if _, err := m.guard.refresh(ctx, m.name); err != nil {
		return err
	}
	if _, err := m.guard.readPasses(ctx, m.name); err != nil {
		return err
	}
	for _, name := range m.migrations {
		data := m.table.passes[name].data
		if !bytes.Equal(data, before[name].data) && !bytes.Equal(data, after[name].data) {
			m.keep(name) // A program runs its pass, and would undo each step.
		}
	}
	return nil
}

// clearMarked lets the writers stop looking for marks if none is left.
func (m *mover) clearMarked(ctx context.Context) error {
	t := m.table
	if t.current == nil || !t.current.isMarked() || (t.source != nil && t.source.isMarked()) {
		return nil
	}
	marks := markKey(m.name, nil)
	page, err := m.guard.readPage(ctx, model.RangeOptions{Prefix: marks, Limit: 1, KeysOnly: true})
	if err != nil || len(page.Items) > 0 {
		return err
	}
	key := catalogKey(m.name)
	txn := model.If(model.ModRevision(key).Equals(t.revision), model.Count(marks, model.PrefixEnd(marks)).Equals(0))
	next := encodeLike(t.current.withRecord(MarkedRecord), t.source)
	if _, err := m.guard.repeat(ctx, txn.Then(model.Put(key, next.data))); err != nil {
		return err
	}
	_, err = m.guard.refresh(ctx, m.name)
	return err
}
