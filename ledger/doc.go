// Package ledger stores a replica's log on disk. It implements records, segments, recovery and
// readers; docs/format/log.md specifies the files.
//
// Each entry is stored as a [Record], in segment files of a fixed size. A record that does not fit
// into the rest of a segment starts the next segment, and a filler marks the unused space. A
// segment that is full or ends with a filler is sealed, and gets an index file called its sidecar.
// The durable mark, stored in the segment files, names an entry up to which the log is known to be
// durable. The log's base is a description of the entry just before its first entry. Each record's
// header includes the previous header's checksum, so the records form a checksum chain. Trimming
// removes the log's oldest entries, and truncation removes its newest.
//
// The group file holds the replica's identity, its Raft hard state (such as the term and vote), and
// three numbers called epochs. The log, the base and the state machine's data each have an epoch,
// which identifies the copy on disk that is in use.
//
// Most programs get a [Ledger] from node.Group.Ledger and only read it, with [Ledger.Reader],
// [Ledger.Record] or [Ledger.ReadAt].
//
// # Concurrency
//
// Four kinds of goroutines share a Ledger. Each method's comment says which kind may call the
// method:
//
//   - The owner, a single goroutine, appends and truncates in memory (Append, AppendRecord,
//     Truncate). The owner calls Cut to collect its changes into a [Write], which it passes to the
//     syncer. The owner waits for the disk only to prepare a truncation.
//   - The syncer, a single goroutine, writes the records and the group file (Write, Flush, Idle,
//     Trim, CommitReset).
//   - The provisioner, a single goroutine, preallocates zero-filled space, writes sidecars, and
//     removes and recycles segments (Provision).
//   - Any number of goroutines read (Records, Reader, HoldingReader, Record, RecordAt, ReadAt,
//     BaseAt).
//
// These goroutines share an in-memory index, which holds the bounds of the log, the locations of
// its entries, and the tail. The tail is the newest part of the log, cached in memory. The index's
// mutex is never held during file operations. The provisioner holds a separate lock during its file
// operations. When the syncer runs out of preallocated space or replaces the whole log
// (CommitReset), it waits for the provisioner's lock. On a full disk, Trim and PrepareReset also
// wait for that lock.
//
// # Durability
//
// An appended entry is durable once it has been passed to Ledger.Write and a later Flush has
// succeeded. A hard state passed to Cut is durable once Cut's result has been passed to
// Ledger.Write and a later Flush has succeeded. If syncing a file fails, every later Write and
// Flush returns the same [FailedError]. A retry would be unsafe, because the kernel may have
// discarded the unwritten data and reports the failure only once.
//
// # Lifetimes
//
// Slices that were read from the in-memory tail never change, even after a truncation. However,
// slices that were borrowed with a [Loan] are valid only until Loan.Return. Slices that were read
// from disk belong to the caller, unless a Reader returned them: a Reader reuses its buffer.
package ledger
