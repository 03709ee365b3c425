// Package tablecatalog encodes the catalog and the index keys of a table, for kv/table and for the tools that use a
// table's keys directly. docs/internals/format/keys.md describes the format.
package tablecatalog
