// Package table stores Go values under typed keys, with secondary indexes and TTLs. It works with
// an embedded store, a client of a remote store, or a session (see package kv/coord).
//
//	var (
//		jobs    = table.New[string, Job]("jobs")
//		byState = table.Index(jobs, "state", func(j Job) string { return j.State })
//	)
//
//	err := jobs.On(db).Put(ctx, "j1", Job{State: "queued"})
//	for job, err := range byState.All(ctx, db, "queued") { ... }
//
// A [Table] holds no data and no connection, so it can be a package variable.
//
//	                  in a transaction          on a store
//	one row           jobs.Get(tx, key)         jobs.On(db).Get(ctx, key)
//	many rows         query.RowsIn(tx)          query.Rows(ctx, db)
//	changes                                     jobs.Watch(ctx, db, opts), jobs.Mirror(ctx, db)
//
// [Table.Query], [Secondary.Query] and [Secondary.Where] return a [Query].
//
// # Keys
//
// Keys and index values can be strings, byte slices, byte arrays, integers, booleans, times, named
// types based on these types, and tuples. A tuple is a struct whose fields are all exported and
// have one of these types. Keys and index values sort in their natural order, and tuples sort field
// by field. Times must be in the years 0 to 9999 and are read back in UTC.
//
// # Indexes
//
// A write updates the row and its index entries in one transaction. The indexes of a new table are
// ready for queries at once. If you add an index to a table that already has rows, call
// [Secondary.Build]. The store records which of a table's indexes are ready or being built. A
// program must declare all those indexes, or its puts fail with [ErrIndexMismatch].
//
// A table owns all keys in the store that start with the table's name and a slash. Write these keys
// only through the table.
//
// docs/tables.md is the guide, and docs/format/keys.md describes the keys.
package table
