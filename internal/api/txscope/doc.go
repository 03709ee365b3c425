// Package txscope is the part of a transaction that kv/table and kv/stream need, and that kv/txn does
// not export.
package txscope
