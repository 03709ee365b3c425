// Package backup writes the keys, leases and users of a store to a file and restores them, for
// package kv and the command line. The file is JSON, a superset of what ledgerkv range -o json prints
// (docs/internals/format/backups.md, "Backup file").
package backup
