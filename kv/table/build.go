package table

import (
	"context"

	"github.com/ledgerkv/ledgerkv/internal/table/source"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// BuildOptions configure the build of an index.
type BuildOptions struct {
	// BatchRows is the maximum number of rows that the build indexes in one transaction. The default
	// is 256, and it can be set to at most 4,096. A batch also ends at about 1 MiB of rows, and is split if
	// it exceeds the store's limits.
	BatchRows int
	// Progress, if set, is called after each batch with the number of rows scanned so far. The number
	// includes the rows scanned by concurrent and earlier calls of Build.
	Progress func(rows int)
}

// Build adds the table's existing rows to the index. The table accepts writes during the build.
// Build returns when the index is ready for queries. If the index has already been built, Build
// only adds the rows that programs without the index have written since. The progress is kept in
// the store, so a later call resumes an interrupted build.
// All instances of your program may call Build at the same time.
//
// Most programs don't need Build: the table's first use builds all declared indexes, and so does [Prepare].
//
// Build stops at a row that it cannot index, for example with a *DuplicateError or a *DecodeError.
// The index then keeps its entries, and shows as failed in "ledgerkv table list".
// Replace or delete that row and call Build again. If the index is dropped during the build, Build
// fails with ErrNotBuilt. If a new index doesn't fit into the store, Build removes it and fails with kv.ErrQuota.
func (x *Secondary[I, K, V]) Build(ctx context.Context, db model.DB) error {
	return x.BuildWith(ctx, db, BuildOptions{})
}

// BuildWith is Build with options.
func (x *Secondary[I, K, V]) BuildWith(ctx context.Context, db model.DB, opts BuildOptions) error {
	return x.table.index.Build(ctx, db, x.index, opts.BatchRows, opts.Progress)
}

// Rebuild makes the index match this program's declaration and the table's rows. It first checks that
// every row can be indexed, and changes nothing otherwise. It then repairs the entries in place, so the
// index serves queries throughout. If Rebuild is interrupted, call it again.
//
// All programs must have the same declaration. If that has another type or uniqueness than the stored
// index, Rebuild replaces the index, and queries fail with ErrNotBuilt meanwhile. To change an index in
// a rolling deployment, use [Secondary.Version] instead.
func (x *Secondary[I, K, V]) Rebuild(ctx context.Context, db model.DB) error {
	return x.table.index.Rebuild(ctx, db, x.index)
}

// Verify compares the index with the table's rows, reading both at the same store revision. It
// fails with ErrIndexMismatch if an index entry is missing, wrong or left over. Possible causes are
// a changed index function, and writes to the table's keys that bypassed this package. Rebuild
// repairs the index. Verify fails with a *DuplicateError if a program that lacks a unique index has
// written a duplicate.
func (x *Secondary[I, K, V]) Verify(ctx context.Context, db model.DB) error {
	return x.table.query.Verify(source.Latest(ctx, db), x.index)
}

// DropIndex removes an index from the store, in all its versions, whether or not this program
// declares it. Programs that still declare the index stop maintaining it, and their queries of it fail
// with ErrNotBuilt until one of them calls Prepare or Build. If it is unique, they enforce that by reading the table.
//
// If DropIndex is interrupted, call it again. DropIndex fails with kv.ErrNotFound if
// the store has no record of the index. That record is created the first time a program that declares
// the index puts a row or calls Build.
func (t *Table[K, V]) DropIndex(ctx context.Context, db model.DB, name string) error {
	return t.core.index.Drop(ctx, db, name)
}

// RetireIndex declares that no running program queries an index any more, in any version up to the given
// one, and returns t. An index without a [Secondary.Version] has version 1. The table's first use or
// [Prepare] then deletes those versions, unless this program declares them. To use the name again, declare a higher
// version.
//
// RetireIndex panics if the name is invalid, or version is below 1.
func (t *Table[K, V]) RetireIndex(name string, version int) *Table[K, V] {
	t.core.schema.AddRetirement(name, version)
	return t
}
