package archive

import (
	"context"

	"github.com/ledgerkv/ledgerkv/raft"
	"github.com/ledgerkv/ledgerkv/statemachine"
)

// Source is a cluster that [Archive.Backup] copies. Backup calls the Source from one goroutine, and
// may call any Source method while a Snapshot is still being read.
type Source interface {
	// Describe returns the cluster's groups and the commit index of each group.
	Describe(ctx context.Context) (Cluster, error)
	// Snapshot returns a snapshot of a group's state, which should be as recent as possible. The
	// source should keep the log records after the snapshot's LogBase until Records has returned
	// them.
	Snapshot(ctx context.Context, group string) (*Snapshot, error)
	// Records returns about maxBytes of encoded log records, without the filler records that pad the
	// log's segment files. The parameter "after" identifies the entry that precedes the first
	// record. If Describe or Snapshot has reported an entry later than "after", Records must return
	// at least one record or fail. The error wraps a *ledger.CompactedError if the records were
	// trimmed, and ledger.ErrMismatch if the log has a different entry at after.Index. The result
	// belongs to the caller.
	Records(ctx context.Context, group string, after raft.EntryID, maxBytes int) ([]byte, error)
}

// Cluster describes a Source.
type Cluster struct {
	Name string
	// Timeline is 0 in a new cluster, and rises with each restore or recovery. Its value is normally
	// the time of the last restore or recovery, in microseconds since the Unix epoch.
	Timeline uint64
	// Unconfirmed means that some group's data was read from a replica without a quorum confirming
	// that the replica is up to date, for example because the group has no leader. The data may lack
	// acknowledged writes, and include entries that were never committed.
	Unconfirmed bool
	Groups      []GroupState
}

// GroupKind says whether a group is a log, a key-value store or a custom state machine.
type GroupKind string

// The kinds of groups.
const (
	// Log is a group without a state machine.
	Log GroupKind = "log"
	// Store is a key-value store.
	Store GroupKind = "store"
	// Machine is a group with the application's own state machine.
	Machine GroupKind = "machine"
)

// Group holds a group's immutable settings.
type Group struct {
	ID          raft.GroupID `json:"id"`
	Name        string       `json:"name"`
	Kind        GroupKind    `json:"kind"`
	SegmentSize uint64       `json:"segment_size"`
}

// GroupState is a group with its commit index and revision.
type GroupState struct {
	Group
	// Commit is the commit index. It must be at least the index of every entry that was acknowledged
	// or archived before Source.Describe was called. Unconfirmed backups (see Cluster.Unconfirmed)
	// are exempt from this rule.
	Commit raft.Index
	// Revision is a store's revision at Commit. Revision may be lower if the source has not yet
	// applied the entry at Commit.
	Revision int64
	// Err is why the group can't be read now. Backup treats a non-nil Err as a failure to copy the
	// group.
	Err error
}

// Snapshot is a group's state as of one log entry.
type Snapshot struct {
	// Base is the last entry that the state includes. For a group of kind Log, Base is the entry just
	// before the first entry that the log retains.
	Base raft.Base
	// LogBase is the entry after which the log must be copied. LogBase must not be later than Base.
	// LogBase is before Base if the state refers to data in the log, such as the messages of streams.
	LogBase raft.Base
	// Revision is a store's revision at Base.
	Revision int64
	// Chunks supplies the group's state. It is nil for a group of kind Log, and may be nil if Base is
	// entry 0.
	Chunks statemachine.ChunkSource
	// Close, if set, releases the snapshot. Backup calls Close after copying the log up to Base, or
	// after the copy has failed.
	Close func()
}
