// Package tableview reads the tables of package kv/table without their Go types, for the command and the console.
//
// A [Reader] finds and opens tables at one revision, and a [Table] returns rows. Neither writes. The catalog
// says how keys and values are encoded; where it does not, the caller may (see [Declared]).
//
// An index function exists only in its program, so a query can't tell which pending rows match. Callers must
// report [Selection.Pending].
package tableview
