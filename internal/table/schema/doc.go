// Package schema has what a program declares about a table, and compares that with the table's catalog in a store.
//
// A [Table] has the table's name, its key prefixes and its codec, and the declared [Index] and [Migration] lists. It
// encodes and decodes rows, and makes the errors that name a row or an index. It has no type parameters: a value is a
// pointer to the table's V, and a key is a K.
//
// Every write reads the catalog through [Table.ReadCatalog], so a change of the catalog conflicts with all writes in
// flight. That read fails with [ErrEncodingMismatch] if the program could misread the stored rows. A program that the
// catalog has admitted passes the checks of its fields again, so that a rollback can start.
//
// Declarations are only appended to, and a catalog's maps are shared and never modified. [PerStore] and [Share] keep
// what the packages above learn about a store, without keeping that store in memory.
package schema
