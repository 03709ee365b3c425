package table

import (
	"context"
	"errors"

	"github.com/ledgerkv/ledgerkv/kv/txn"
)

// errNoTable ends a first use whose table has been dropped. It must not create that again.
var errNoTable = errors.New("table: the store has no such table")

// admit registers a table, unless a declaration contradicts an index that writers maintain. It comes before all work,
// because a version that is refused must not leave a migration, another index or its own entries behind.
func (p *preparation) admit(ctx context.Context, t *core) error {
	c, err := t.readCatalog(&snapshot{ctx: ctx, db: p.db})
	if err != nil {
		return err
	}
	if !p.firstUse {
		t.stores.of(p.db).attempted.Store(true) // A new handle has only now reached its store.
	}
	for _, x := range t.declaredIndexes() {
		if err := t.checkDefinition(x, c.Indexes[x.name]); err != nil {
			return err
		}
	}
	for _, x := range t.declaredIndexes() {
		switch r := c.Indexes[x.name]; {
		case r.Built():
			err = p.compare(ctx, t, x, r)
		case r.Maintained():
			err = p.compareUnfinished(ctx, t, x, r)
		}
		if err != nil {
			return err
		}
	}
	return p.register(ctx, t)
}

// checkExists fails with errNoTable if a first use would create the table.
func (p *preparation) checkExists(tx *txn.Tx, t *core) error {
	if !p.firstUse {
		return nil
	}
	missing, err := t.isMissing(tx)
	if missing {
		return errNoTable
	}
	return err
}

// isMissing reports whether the store has no such table. Release 0.3 writes no catalog for a table without indexes.
func (t *core) isMissing(tx *txn.Tx) (bool, error) {
	c, err := t.readAnyCatalog(inTx{tx})
	if err != nil || c.Format != 0 {
		return false, err
	}
	empty, err := isEmpty(inTx{tx}, t.rows)
	return empty && err == nil, err
}

// compare fails if an index that is built differs from the table's rows.
func (p *preparation) compare(ctx context.Context, t *core, x *index, r indexRecord) error {
	var c *comparer
	err := txn.Read(ctx, p.db, func(tx *txn.Tx) error {
		current, err := t.currentRecord(inTx{tx}, x, r)
		if !current.Built() {
			return err
		}
		c, err = t.beginComparison(inTx{tx}, x, r)
		return err
	})
	if err != nil || c == nil {
		return err
	}
	c.progress = p.reporter(t, "comparison of index "+x.name)
	return c.advance(ctx, !p.firstUse)
}

// compareBuilt is compare after a build, in which other programs may have taken part.
func (p *preparation) compareBuilt(ctx context.Context, b *builder) error {
	if p.firstUse { // The first call that uses the index compares it.
		return nil
	}
	return p.compare(ctx, b.table, b.index, b.record)
}

// compareUnfinished compares the rows that a build has passed. That proves nothing about the finished index, so it is
// not remembered.
func (p *preparation) compareUnfinished(ctx context.Context, t *core, x *index, r indexRecord) error {
	keys := t.indexKeys(x.name, r)
	return txn.Read(ctx, p.db, func(tx *txn.Tx) error {
		from := inTx{tx}
		if current, err := t.currentRecord(from, x, r); !current.Maintained() {
			return err
		}
		if denied, err := t.referencesDenied(from, keys); denied || err != nil {
			return err // The user can't continue the build either.
		}
		build, err := readProgress(from, keys.Progress())
		rows := max(build.Rows, smallTableRows)
		if p.firstUse || t.options.SkipFullComparison {
			rows = min(rows, awaitedRows)
		}
		for at := (progress{}); err == nil && !at.Done && at.Rows < rows; {
			at, err = t.compareBatch(from, x, keys, at, min(comparedPerBatch, rows-at.Rows))
		}
		return err
	})
}
