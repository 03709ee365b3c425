// Package archive keeps backups of a whole cluster in a directory or an object store.
//
// For a store or your own state machine, a backup consists of a snapshot and an exact copy of the
// log records after that snapshot. For a log, a backup needs only the records. The first call of
// [Archive.Backup] makes a full backup. Later calls copy the new records, and occasionally a new
// snapshot; see BackupOptions.SnapshotEvery. You can restore from an archive to any time or
// revision in the ranges that [Archive.Open] lists. [Archive.Verify] checks the backups' checksums,
// and needs no cluster.
//
// Snapshot and log files in an archive are never modified. A backup becomes part of the archive
// only when Backup writes the manifest, the file that lists the archive's contents. An interrupted
// backup therefore damages nothing. Several processes can back up to one archive concurrently.
//
// An archive belongs to the cluster that first wrote to it. A restored or recovered cluster continues
// it only after an explicit takeover; see BackupOptions.TakeOver.
package archive
