// Package txscope is the part of a transaction that kv/table needs and that kv/txn does not export.
package txscope
