package table

import (
	"context"

	"github.com/ledgerkv/ledgerkv/internal/table/prepare"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// Any is a *Table with any key and value types.
type Any interface{ untyped() *core }

func (t *Table[K, V]) untyped() *core { return t.core }

// PrepareOptions configure PrepareWith.
type PrepareOptions struct {
	// Progress, if set, is called after each batch with the number of rows that a step has passed. The
	// step is a text such as "jobs: index owner" or "jobs: comparison of index owner".
	Progress func(step string, rows int)
	// DropUndeclared removes the indexes and index versions that this program does not declare. Set it once
	// no running program queries them. A program that declares them builds them again in its Prepare.
	// The option acts once for each set of declared indexes, so that a restart spares the indexes of a newer
	// program. [Table.RetireIndex] says more exactly what to remove.
	DropUndeclared bool
}

// Prepare runs the tables' pending migrations, builds their indexes, and compares those with all rows unless this build
// of the program has done so before. A table does that itself at its first use of a store, so call Prepare to have it
// done early, or to build an index again that was dropped.
//
// All replicas may call it at the same time, while others read and write. It blocks until the
// work is done, which takes a few reads if nothing is pending. A later call resumes interrupted work.
// If the replica is catching up, as after a restore, Prepare waits for it until ctx is done.
//
// A row that can't be migrated, or added to a new index, causes an error that names it, such as a
// *DuplicateError. Prepare then continues with the next index, or after a migration with the next table, but it
// runs no further [Convert].
// Replace or delete the row, and call it again. Once an index has been built, no row fails Prepare, so
// you can always roll back. Queries and [Secondary.Verify] report such a row.
//
// Queries can use the new indexes once all of them are built. If one doesn't fit into the store, Prepare stops, removes
// them, and fails with kv.ErrQuota. A replica that is building them too may fail with ErrNotBuilt. What precedes a
// migration or the drop of a retired index is not undone.
//
// Prepare fails with ErrEncodingMismatch or ErrIndexMismatch if a declaration contradicts the store, for
// example if a field has changed from a number to a string. It has then changed nothing for other programs.
func Prepare(ctx context.Context, db model.DB, tables ...Any) error {
	return PrepareWith(ctx, db, PrepareOptions{}, tables...)
}

// PrepareWith is Prepare with options.
func PrepareWith(ctx context.Context, db model.DB, opts PrepareOptions, tables ...Any) error {
	parts := make([]*prepare.Table, len(tables))
	for i, table := range tables {
		parts[i] = &table.untyped().prepare
	}
	return prepare.Run(ctx, db, prepare.Options(opts), parts)
}
