package rows

import (
	"cmp"
	"errors"
	"fmt"

	"github.com/ledgerkv/ledgerkv/internal/table/schema"
	"github.com/ledgerkv/ledgerkv/internal/table/source"
	"github.com/ledgerkv/ledgerkv/internal/table/tablecatalog"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/kv/txn"
)

// Register returns the catalog for a write. It fails if this program can't read the stored rows.
func (t *Table) Register(tx *txn.Tx) (tablecatalog.Catalog, error) {
	c, err := t.schema.OpenCatalog(tx)
	before := c
	if err == nil && t.schema.NeedsAdmission(c) {
		c, err = t.schema.AdmitKinds(tx, c)
		if err == nil { // This write changes the catalog anyway, which saves prepareAfter one of its own.
			c = t.schema.RecordBuild(tx, c)
		}
	}
	if err != nil {
		return c, err
	}
	c, err = t.schema.RecordDeclarations(tx, c)
	if err == nil {
		c, err = t.owed.AnnounceMigrations(tx, before, c)
	}
	if err == nil {
		t.prepareAfter(tx, c)
	}
	return c, err
}

// prepareAfter begins the first use for a write, if there is work. It waits for the commit, with which the work would
// conflict.
//
// The work also records the writer's build and version, with which the next one is compared. A put that adds no field
// doesn't do that itself, because it must be able to replace a row in a full store.
func (t *Table) prepareAfter(tx *txn.Tx, c tablecatalog.Catalog) {
	if t.schema.StateAt(source.In(tx)).Attempted.Load() {
		return
	}
	if c.IsLast(t.schema.Version()) && t.schema.HasRecordedBuild(c) && !t.schema.HasIndexWork(c) {
		return
	}
	ctx, db := source.In(tx).Store()
	tx.OnCommit(func(model.Revision) { t.preparer.PrepareOnce(ctx, db) })
}

// registerPut is Register for a put. While a conversion is due, it waits for that and restarts the transaction.
func (t *Table) registerPut(tx *txn.Tx) (tablecatalog.Catalog, error) {
	c, refusal := t.Register(tx)
	if refusal == nil {
		refusal = t.owed.CheckConverted(tx, c)
	}
	if !errors.Is(refusal, schema.ErrEncodingMismatch) {
		return c, refusal
	}
	from := source.In(tx)
	if converts, _ := t.schema.MustConvert(from); !converts { // The refusal says more than its error.
		return c, refusal
	}
	// If only this transaction has the old rows, no pass can convert them.
	if empty, err := source.IsEmpty(source.Bypass(from), t.schema.Rows); empty || err != nil {
		return c, cmp.Or(from.Fail(err), refusal)
	}
	ctx, db := from.Store()
	switch failure := t.preparer.AwaitMigrations(ctx, db); {
	case failure == nil:
		return c, from.Restart()
	case ctx.Err() != nil: // The refusal is permanent, so the caller would not try again.
		return c, from.Fail(failure)
	default:
		return c, fmt.Errorf("%w: %w", refusal, failure)
	}
}
