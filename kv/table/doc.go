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
//	bulk writes                                 jobs.On(db).Load, query.Delete, jobs.Drop
//	changes                                     jobs.Watch(ctx, db, opts), jobs.Mirror(ctx, db)
//
// [Table.Query], [Secondary.Query] and [Secondary.Where] return a [Query]. [NextID] generates integer keys.
//
// # Keys
//
// Keys and index values can be strings, byte slices, byte arrays, integers, booleans, times, named
// types based on these types, and tuples. A tuple is a struct whose fields are all exported and
// have one of these types. Keys and index values sort in their natural order, and tuples sort field
// by field. Times must be in the years 0 to 9999 and are read back in UTC. Index values can also be
// floats, except NaN.
//
// # Indexes and migrations
//
// A write updates the row and its index entries in one transaction. At its first use of a store, a table
// runs the migrations of [Table.Migrate] and builds new indexes. [Prepare] does that early. Programs
// with different fields and indexes can use a table at the same time.
//
// A table's keys in the store start with its name and a slash. Write them only through the table.
//
// [Table.Put] has the rules for marshaling methods that change a value, and for callbacks that write.
// docs/guides/tables.md is the guide, and docs/internals/format/keys.md describes the keys.
package table
