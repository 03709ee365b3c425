// Package tablekey encodes the row keys and index values of tables.
//
// [AppendField] and [SetField] convert one field, for package kv/table, which knows its Go type. A [Type] uses
// them for tools, which know only the classes in the catalog and take fields as text. Both get the cursors of their
// queries from a [Scope].
package tablekey
