// Package store tests the API of kv.Store: keys, transactions, leases, watches, read levels, backup files and read-only
// copies. It has tests only.
package store
