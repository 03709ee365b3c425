// Package tablekey encodes the row keys and index values of tables.
//
// A [Codec] is for package kv/table, which knows the Go type. A [Type] is for tools, which know only the classes in the
// catalog and take fields as text. Both get the cursors of their queries from a [Scope].
package tablekey
