package prepare

import (
	"context"
	"errors"

	"github.com/ledgerkv/ledgerkv/internal/table/source"
	"github.com/ledgerkv/ledgerkv/kv/txn"
)

// errNoTable ends a first use whose table has been dropped. It must not create that again.
var errNoTable = errors.New("table: the store has no such table")

// admit registers a table, unless a declaration contradicts an index that writers maintain. It comes before all work,
// because a version that is refused must not leave a migration, another index or its own entries behind.
func (p *preparation) admit(ctx context.Context, t *Table) error {
	c, err := t.schema.ReadCatalog(source.Latest(ctx, p.db))
	if err != nil {
		return err
	}
	if !p.firstUse {
		t.schema.StateOf(p.db).Attempted.Store(true) // A new handle has only now reached its store.
	}
	if err := p.indexes.Check(ctx, t.index, c); err != nil {
		return err
	}
	return p.register(ctx, t)
}

// checkExists fails with errNoTable if a first use would create the table.
func (p *preparation) checkExists(tx *txn.Tx, t *Table) error {
	if !p.firstUse {
		return nil
	}
	missing, err := t.schema.IsMissing(tx)
	if missing {
		return errNoTable
	}
	return err
}

// register records a table's kinds and declarations, or fails if the program can't read its rows.
func (p *preparation) register(ctx context.Context, t *Table) error {
	var checked bool
	err := source.Maintain(ctx, p.db, func(tx *txn.Tx) error {
		checked = false
		if err := p.checkExists(tx, t); err != nil {
			return err
		}
		c, err := t.schema.OpenCatalog(tx)
		if err != nil {
			return err
		}
		if err := t.owed.CheckProgram(tx, c, !p.firstUse); err != nil {
			return err
		}
		converts, err := t.schema.MustConvert(source.In(tx))
		if err == nil && !converts {
			_, err = t.schema.AdmitKinds(tx, c)
		}
		if err != nil {
			return err
		}
		checked = true
		if err := t.recordDeclarations(tx); err != nil {
			return err
		}
		return t.owed.RecordProgram(tx, c)
	})
	if err != nil && checked {
		// A program without the right or the space to write must start all the same. Its first put records its kinds.
		return source.Maintain(ctx, p.db, t.recordDeclarations)
	}
	return err
}

// recordDeclarations records the table's encoding and indexes, but not its kinds.
func (t *Table) recordDeclarations(tx *txn.Tx) error {
	_, err := t.schema.RegisterUnchecked(tx)
	return err
}
