// Package ledger stores a replica's log on disk. It implements records, segments, recovery and
// readers; docs/internals/format/log.md specifies the files.
//
// Each entry is stored as a [Record]. The log is divided into segments of a fixed size, with one
// file for each segment. A record that does not fit into the rest of a segment starts the next
// segment. A marker called a filler shows that the remaining space is unused. A segment that is
// full or ends with a filler is called sealed. Each sealed segment gets an index file, called its
// sidecar.
//
// The segment files also hold the durable mark, which identifies an entry up to which the log is
// known to be durable. The base describes the entry just before the log's first entry, such as the
// last entry that was trimmed. Each record's header includes the previous header's checksum, so the
// records form a checksum chain. Trimming removes the log's oldest entries, and truncation removes
// its newest entries.
//
// The ledger's metadata file is called the group file. It holds the replica's identity and its Raft
// hard state, such as the term and vote. The disk can hold more than one copy of the log, of the
// base and of the state machine's data. Copies are identified by numbers called epochs, and the
// group file records which epochs are in use.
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
//     syncer. Of the owner's methods, only PrepareTruncate and Truncate may wait for the disk.
//   - The syncer, a single goroutine, writes the records and the group file (Write, Flush, Idle,
//     Trim, CommitReset).
//   - The provisioner, a single goroutine, preallocates zero-filled space, writes sidecars, and
//     removes and recycles segments (Provision).
//   - Any number of goroutines read (Records, Reader, HoldingReader, Record, RecordAt, ReadAt,
//     BaseAt).
//
// The newest part of the log, called the tail, is cached in memory. Reading the tail never waits
// for another goroutine's file operations. The syncer may have to wait for the provisioner when
// preallocated space runs out, and in CommitReset. On a full disk, Trim and PrepareReset may also
// wait for the provisioner.
//
// # Durability
//
// Three calls make an appended entry durable: Cut, then Ledger.Write with Cut's result, then a
// successful Flush. The same calls make a hard state durable if it is passed to Cut. If syncing a
// file fails, every later Write and Flush returns the same [FailedError]. A retry would be unsafe,
// because the kernel may have discarded the unwritten data and reports the failure only once.
//
// # Lifetimes
//
// Slices that were borrowed with a [Loan] are valid only until Loan.Return. All other slices that
// were read from the in-memory tail never change, even after a truncation. A [Reader] reuses its
// buffer for the data that it reads from disk. All other slices that were read from disk belong to
// the caller.
package ledger
