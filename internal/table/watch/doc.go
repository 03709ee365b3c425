// Package watch turns a store's changes into those of a table's rows, for table.Table.Watch and table.Table.Mirror.
//
// [Table.Changes] yields each [Batch] of a watch, and a [Mirror] has the functions that package kv/mirror calls. Both
// check the rows' encoding, and migrate in memory the versions of rows that owed a migration when they were written. So
// they need neither the right to write nor a finished pass.
package watch
