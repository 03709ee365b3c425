// Package txscope is the part of a transaction that tables, consumers and stores need, and that kv/txn does
// not export.
package txscope
