// Package fs provides the file system operations that the ledger and the snapshots need: positional
// reads and writes, datasync, zero-filled preallocation, rename and directory sync. OS is the real
// file system, and ReadOnly its read-only variant. internal/base/disk supplies one that
// simulates crashes.
//
// Nothing is durable before it is synced: a file's bytes and length by File.Datasync, and its
// existence, name or removal by SyncDir of its directory. No implementation may promise more, and
// no caller may assume more.
package fs
