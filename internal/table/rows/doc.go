// Package rows reads and writes single rows as they are stored, with their index entries, deadlines and leases.
//
// [Table.Put] describes the steps of a write. [Table.Get] hides a row that has expired, but doesn't migrate it. An
// [EntryChange] is what a write or a build changes for one row in one index.
//
// These hold after every commit:
//
//   - In an index that is built, a row either has all its entries, or has none and is marked as unindexed. The format
//     and the command call such a row pending.
//   - A row's entries, marks and deadline have its lease, so that they all expire in the same revision.
//   - A program that declares a unique index adds no value that another row has, even one without entries.
//
// A write may find that other work has to come first. It asks for that through [Indexer], [Migrator] and [Preparer].
package rows
