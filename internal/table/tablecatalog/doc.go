// Package tablecatalog encodes the catalog of a table, for kv/table and for the tools that write a
// table's keys directly. docs/internals/format/keys.md describes the format.
package tablecatalog
