package tablecatalog

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/base/fault"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// errUncertain matches the error of any write whose outcome is unknown, from any package.
var errUncertain = fault.New(fault.Uncertain, "tablecatalog: the outcome of the write is unknown")

// Guard writes keys from a source, such as a backup, without leaving an index that disagrees with
// its rows. Each transaction that writes to a table also marks the table's indexes for rebuilding.
// So the caller may crash, and others may write or rebuild, at any time. Unmark removes the marks
// that turn out to be unnecessary. A row also keeps the migrations that it has had; see carry.go.
//
// A Guard is not safe for concurrent use.
type Guard struct {
	db      model.DB
	timeout time.Duration
	denied  func(error) bool
	// tables lacks the names that are not known to have a catalog key in the source or the store.
	tables map[string]*table
	// origins has the migrations of the source, by table.
	origins map[string]*origin
	// kept has the indexes that the caller maintains, by table; see Keep.
	kept map[string]map[string]Index
}

// table is what a Guard knows about one table.
type table struct {
	// source and current are the catalogs in the source and in the store, or nil.
	source, current *stored
	// revision is the mod revision of the catalog's key, or 0 if that is assumed to be missing.
	revision model.Revision
	// denial is the error of reading the catalog's key, if the caller may not do that.
	denial error
	// expected is the digest of the source's rows and index keys.
	expected digest
	// written and rowsWritten are set once a write of any key, or of a row, was attempted.
	written, rowsWritten bool
	// passes are the store's records, as of revision or later. It is nil until they are read.
	passes Passes
	// moving is set once a pass has advanced between two writes. The later ones don't depend on where it is.
	moving bool
}

// NewGuard returns a Guard for a store. Unless timeout is 0, it limits each request of Unmark and
// MoveMigrations. denied, if not nil, recognizes the errors for missing rights.
func NewGuard(db model.DB, timeout time.Duration, denied func(error) bool) *Guard {
	return &Guard{
		db: db, timeout: timeout, denied: denied,
		tables: map[string]*table{}, origins: map[string]*origin{}, kept: map[string]map[string]Index{},
	}
}

func (g *Guard) isDenied(err error) bool { return err != nil && g.denied != nil && g.denied(err) }

// Survey notes an item of the source. Call it for all items before the first write. The marks of
// migrations stay in memory.
func (g *Guard) Survey(item model.Item) {
	switch k := splitKey(item.Key); {
	case k.isCatalog():
		if source := recognize(item); source != nil {
			g.tables[k.table] = &table{source: source}
		}
	case k.isMigration():
		g.originOf(k.table).passes.Add(item)
	case k.isMark():
		g.originOf(k.table).marks[string(k.rest[len(MarksDir):])] = append([]byte{}, item.Value...)
	case k.section == "row":
		g.originOf(k.table) // for CheckSource
	}
}

// Txn executes a transaction that has only comparisons of single keys, and puts and deletes to
// make if they hold. A write to a catalog is merged with the store's catalog, so comparisons of
// catalogs are ignored.
func (g *Guard) Txn(ctx context.Context, compares []model.Compare, ops []model.Op) (succeeded bool, _ error) {
	succeeded, err := g.commit(ctx, compares, ops, writesByTable(ops))
	if errors.Is(err, model.ErrTooLarge) && len(ops) == 1 && splitKey(ops[0].Key).isContent() {
		err = g.markAround(ctx, ops[0], func() error {
			result, err := g.db.Txn(ctx, model.If(compares...).Then(ops...))
			succeeded = result.Succeeded
			return err
		})
	}
	return succeeded, err
}

// Put executes a put that is too large for a transaction.
func (g *Guard) Put(ctx context.Context, op model.Op) error {
	return g.markAround(ctx, op, func() error {
		_, err := g.db.PutWith(ctx, op.Key, op.Value, model.PutOptions{Lease: op.Lease})
		return err
	})
}

// markAround marks a table before and after a write that has no space for the mark.
func (g *Guard) markAround(ctx context.Context, op model.Op, write func() error) error {
	k := splitKey(op.Key)
	if !k.isContent() {
		return write()
	}
	if _, err := g.refresh(ctx, k.table); err != nil {
		return err
	}
	if err := g.checkUnmarked(ctx, op); err != nil {
		return err
	}
	// An empty store has to stay empty if it refuses the write. But no row may precede the records of its migrations.
	if t := g.tables[k.table]; t != nil && (t.current != nil || t.denial != nil || len(g.originOf(k.table).passes) > 0) {
		if err := g.mark(ctx, k); err != nil {
			return err
		}
	}
	if err := write(); err != nil {
		return err
	}
	return g.mark(ctx, k)
}

// mark marks a table as if one of its keys were put.
func (g *Guard) mark(ctx context.Context, k tableKey) error {
	for {
		_, err := g.commit(ctx, nil, nil, map[string][]keyWrite{k.table: {{tableKey: k, put: true}}})
		if !errors.Is(err, errUncertain) || ctx.Err() != nil {
			return err
		}
	}
}

// keyWrite is a put or a delete of a catalog, a row, an index key, or a migration's record or mark.
type keyWrite struct {
	tableKey
	put   bool
	value []byte
}

func writesByTable(ops []model.Op) map[string][]keyWrite {
	writes := map[string][]keyWrite{}
	for i := range ops {
		if k := splitKey(ops[i].Key); k.isCatalog() || k.isContent() || k.isMigration() || k.isMark() {
			writes[k.table] = append(writes[k.table], keyWrite{k, ops[i].Kind == model.OpPut, ops[i].Value})
		}
	}
	return writes
}

// commit repeats a transaction until it has been evaluated with the current catalogs.
func (g *Guard) commit(
	ctx context.Context, compares []model.Compare, ops []model.Op, writes map[string][]keyWrite,
) (succeeded bool, _ error) {
	for {
		if err := g.checkRights(writes); err != nil {
			return false, err
		}
		for name := range writes {
			if err := g.knowPasses(ctx, name); err != nil {
				return false, err
			}
		}
		txn, catalogs, err := g.withMarks(compares, ops, writes)
		if err != nil {
			return false, err
		}
		result, err := g.db.Txn(ctx, txn)
		if err != nil && !g.isDenied(err) {
			return false, err
		}
		if result.Succeeded {
			g.forgetWrittenPasses(txn.Success)
			for t, c := range catalogs {
				t.current = c
				t.revision = result.Revision
			}
			return true, nil
		}
		outdated := false
		for name := range writes {
			changed, err := g.recheck(ctx, name)
			if err != nil {
				return false, err
			}
			outdated = outdated || changed
		}
		if !outdated {
			return false, err
		}
	}
}

func (g *Guard) forgetWrittenPasses(ops []model.Op) {
	for _, op := range ops {
		if k := splitKey(op.Key); k.isMigration() && g.tables[k.table] != nil {
			g.tables[k.table].passes = nil
		}
	}
}

// recheck reports whether a transaction may have failed because a table's catalog or records have changed.
func (g *Guard) recheck(ctx context.Context, name string) (changed bool, err error) {
	changed, err = g.refresh(ctx, name)
	t := g.tables[name]
	if changed || err != nil || !t.exists() || len(t.passes)+len(g.originOf(name).passes) == 0 {
		return changed, err
	}
	changed, err = g.readPasses(ctx, name)
	t.moving = t.moving || changed
	return changed, err
}

// checkRights refuses writes that could invalidate the indexes of a catalog that the caller can't read.
func (g *Guard) checkRights(writes map[string][]keyWrite) error {
	for _, name := range slices.Sorted(maps.Keys(writes)) {
		t := g.tables[name]
		if t != nil && t.denial != nil && (t.source != nil || slices.ContainsFunc(writes[name], keyWrite.isContent)) {
			return fmt.Errorf("%s may be a table with indexes; grant the rights to read and write the key %s: %w",
				name, catalogKey(name), t.denial)
		}
	}
	return nil
}

// withMarks returns the transaction to send, and the catalogs that it puts.
func (g *Guard) withMarks(
	compares []model.Compare, ops []model.Op, writes map[string][]keyWrite,
) (model.Txn, map[*table]*stored, error) {
	var unchanged []model.Compare
	var marks []model.Op
	catalogs := map[*table]*stored{}
	merged := map[string]bool{}
	replaced := map[string]bool{}
	for _, name := range slices.Sorted(maps.Keys(writes)) {
		t := g.tables[name]
		if t == nil {
			t = new(table)
		}
		if t.denial != nil {
			continue
		}
		key := catalogKey(name)
		unchanged = append(unchanged, model.ModRevision(key).Equals(t.revision))
		next := t.current
		changesTable := func(w keyWrite) bool { return w.section != "migration" || t.current == nil }
		if !g.keeps(name, t) && slices.ContainsFunc(writes[name], changesTable) {
			next = t.prepare(writes[name])
		}
		if next == nil {
			continue
		}
		c, err := g.carry(name, t, ops)
		if err != nil {
			return model.Txn{}, nil, err
		}
		unchanged = append(unchanged, c.compares...)
		marks = append(marks, c.ops...)
		for _, op := range c.ops {
			replaced[string(op.Key)] = true
		}
		next = g.withMigrations(name, t, next, c.passes, slices.Concat(ops, c.ops))
		replaced[string(key)] = true
		merged[string(key)] = true
		// Putting an unchanged catalog stops the unmarkInSteps of another Guard.
		if t.current == nil || !bytes.Equal(next.data, t.current.data) || next.hasInvalid() {
			marks = append(marks, model.Put(key, next.data))
			catalogs[t] = next
		}
	}
	compares = slices.DeleteFunc(slices.Clone(compares), func(c model.Compare) bool {
		k := splitKey(c.Key)
		t := g.tables[k.table]
		mergeable := t != nil && t.source != nil && t.denial == nil
		// A catalog is merged with the stored one, not copied, so the caller's condition on it doesn't apply.
		return merged[string(c.Key)] || (k.isCatalog() && mergeable)
	})
	ops = slices.DeleteFunc(slices.Clone(ops), func(op model.Op) bool { return replaced[string(op.Key)] })
	return model.If(append(compares, unchanged...)...).Then(append(ops, marks...)...), catalogs, nil
}

// prepare notes writes, and returns the catalog that has to accompany them. It returns nil if they
// are to be made as they are.
func (t *table) prepare(writes []keyWrite) *stored {
	if t.source == nil && t.current == nil {
		return nil
	}
	t.written = true
	next := marked(t.current, t.source)
	for _, w := range writes {
		switch {
		case w.section == "row":
			t.rowsWritten = true
		case w.section == "index" && w.put:
			coverGenerations(next.Indexes, w)
		case w.isCatalog() && t.source == nil:
			if w.put || (len(next.Indexes) == 0 && !next.TTL) {
				return nil // The new value is not a catalog, or the old one has nothing to preserve.
			}
			next.Encoding = Encoding{}
		}
	}
	return encodeLike(next, t.source, t.current)
}

// refresh reads a table's catalog, and reports whether it differs from what the Guard had assumed.
func (g *Guard) refresh(ctx context.Context, name string) (changed bool, _ error) {
	ctx, cancel := g.limit(ctx)
	defer cancel()
	item, err := g.db.Get(ctx, catalogKey(name))
	hidden := g.isDenied(err)
	if err != nil && !hidden && !errors.Is(err, model.ErrNotFound) {
		return false, err
	}
	t := g.tables[name]
	if t == nil {
		t = new(table)
	}
	if t.revision == item.ModRevision && (t.denial != nil) == hidden {
		return false, nil
	}
	t.current = recognize(item)
	t.revision = item.ModRevision
	t.passes = nil
	t.denial = nil
	if hidden {
		t.denial = err
	}
	g.tables[name] = t
	return true, nil
}

// limit returns the context for one request.
func (g *Guard) limit(ctx context.Context) (context.Context, context.CancelFunc) {
	if g.timeout <= 0 {
		return ctx, func() {}
	}
	return context.WithTimeout(ctx, g.timeout)
}

// repeat sends an idempotent transaction until its outcome is known.
func (g *Guard) repeat(ctx context.Context, txn model.Txn) (model.TxnResult, error) {
	ctx, cancel := g.limit(ctx)
	defer cancel()
	for {
		result, err := g.db.Txn(ctx, txn)
		if !errors.Is(err, errUncertain) || ctx.Err() != nil {
			return result, err
		}
	}
}

// scan visits the keys with a prefix, and returns the revision of the first page. It reads each page
// at the newest revision, so that a compaction can't stop it.
func (g *Guard) scan(ctx context.Context, prefix []byte, visit func(model.Item)) (first model.Revision, _ error) {
	return scanRange(ctx, g.readPage, model.RangeOptions{From: prefix, To: model.PrefixEnd(prefix)}, visit)
}

func (g *Guard) readPage(ctx context.Context, opts model.RangeOptions) (model.RangeResult, error) {
	ctx, cancel := g.limit(ctx)
	defer cancel()
	return g.db.Range(ctx, opts)
}

// scanRange is scan for the bounds and the revision in opts.
func scanRange(
	ctx context.Context, read func(context.Context, model.RangeOptions) (model.RangeResult, error),
	opts model.RangeOptions, visit func(model.Item),
) (first model.Revision, _ error) {
	opts.MaxBytes = 1 << 20
	for {
		page, err := read(ctx, opts)
		if err != nil {
			return 0, err
		}
		if first == 0 {
			first = page.Revision
		}
		for _, item := range page.Items {
			visit(item)
		}
		if !page.More || len(page.Items) == 0 {
			return first, nil
		}
		opts.From = append(bytes.Clone(page.Items[len(page.Items)-1].Key), 0)
	}
}
