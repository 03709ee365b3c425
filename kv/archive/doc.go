// Package archive keeps backups of a whole cluster in a directory or an object store.
//
// A backup of a group is a snapshot and an exact copy of the log records after that snapshot. The
// first run of [Archive.Backup] copies both. Later runs copy the new records, and occasionally a
// new snapshot; see BackupOptions.SnapshotEvery. You can restore from an archive to any time or
// revision in the ranges that [Archive.Open] lists. [Archive.Verify] checks the backups' checksums,
// and needs no cluster.
//
// Data files are never modified. A run takes effect only when it writes the manifest, which lists
// the archive's contents. An interrupted run therefore damages nothing. Several processes can back
// up to one archive concurrently.
package archive
