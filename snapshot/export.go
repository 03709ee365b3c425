package snapshot

import (
	"context"

	"github.com/ledgerkv/ledgerkv/raft"
)

// Export reads a replica's snapshots and log records for a backup. Package node implements it. An Export delays the
// trimming of the entries that it has not read yet, up to a limit. It needs neither a leader nor a quorum. An
// Export is not safe for concurrent use.
type Export interface {
	// Ages returns how old a log's entries were when the export began, in an opaque form for ReplicaData.Ages. The
	// result is empty if the group has never had GroupOptions.KeepFor.
	Ages() string
	// Records returns consecutive records of the log, starting at index after.Index+1 and ending at or
	// before last.Index. Decode them with ledger.VerifyCopy. The records total at most maxBytes,
	// except that a larger first record is returned alone. The caller owns the result. Records does not
	// check that the entries are committed. Each call allows the replica to trim the entries that
	// precede the requested records. The errors are those of ledger.Ledger.Records.
	Records(after, last raft.EntryID, maxBytes int) ([]byte, error)
	// OldestSnapshot opens the oldest stored snapshot that covers the log at least up to the given
	// index. It skips a snapshot if this replica's log does not continue from it, for example because
	// the next entry has been trimmed. OldestSnapshot returns nil if no snapshot qualifies. The caller
	// must close the reader.
	OldestSnapshot(from raft.Index) (*Reader, error)
	// NewSnapshot opens a snapshot that includes every entry that the replica has applied, and creates
	// such a snapshot if necessary. It blocks until the snapshot is written or ctx is done. It returns
	// a nil reader and no error if the replica can't create a snapshot, for example because the disk is
	// full or the group is a log. The caller must close the reader.
	NewSnapshot(ctx context.Context) (*Reader, error)
	// Close ends the export, so that it no longer delays the trimming of the replica's log.
	Close()
}
