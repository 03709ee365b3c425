// Package disk is an in-memory file system that simulates power cuts. It implements the crash model
// of docs/internals/format/directory.md ("Assumptions about disks"), with sectors of 512 bytes.
//
// A Disk implements fs.FS. It keeps two states at once: what the kernel shows to a running process,
// and what a power cut may leave. Crash turns the second into a new Disk, and KillProcess the
// first. Any consistent subset of the unsynced changes may survive a power cut:
//
//   - a sector written since the file's last Datasync is old, or any of the versions written since,
//     each on its own;
//   - a file's length is the synced one or any it has had since;
//   - a name created, renamed or removed since the last SyncDir of its directory is as before or as
//     after. A rename within a directory is one step, and a second one of the same file does not
//     survive without the first; between two directories the new name is never lost with the old
//     one gone.
//
// Operations that change something are numbered from 1 (Ops), and CrashAt stops the disk at one of
// them, so that a test can run a workload once to count and then cut the power at each. There are
// also I/O errors (Inject), a capacity (SetCapacity) and bit rot (Flip). The hook Before lets a
// simulator delay or refuse single operations.
//
// Everything is deterministic: the same seed and the same calls produce the same result. A Disk is
// safe for concurrent use, but the order of concurrent calls is up to the scheduler.
package disk
