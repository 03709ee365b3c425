package model

import (
	"time"

	"github.com/ledgerkv/ledgerkv/raft"
	"github.com/ledgerkv/ledgerkv/statemachine"
	"github.com/ledgerkv/ledgerkv/vfs"
)

// ReplicaData is the content of a replica that node.Restore builds: a log and, optionally, a snapshot
// of the group's state machine.
type ReplicaData struct {
	Group HeldGroup
	// Placement is set for a group that was created with Node.CreateGroup.
	Placement *Placement
	// Base is where the log begins. Base.Configuration is not used.
	Base raft.Base
	// Records yields the records (encoded log entries) after Base. Each chunk holds whole records,
	// without the fillers that pad the end of a segment. Records is nil if the log has no records.
	Records statemachine.ChunkSource
	// Snapshot yields the chunks of a snapshot of the state as of the entry SnapshotAt. SnapshotAt
	// must be Base.ID or the ID of one of the records. Restore reads all of Records before it reads
	// Snapshot. Stores and your own state machines need a snapshot, unless the log begins at entry 1.
	Snapshot   statemachine.ChunkSource
	SnapshotAt raft.EntryID
	// Ages is a backup's opaque record of the entries' ages.
	// Without it, GroupOptions.KeepFor counts from the restore.
	Ages string
}

// FirstCommand is a command for a group's state machine. node.Restore or kv.Recover appends it to the
// group's log, after the existing entries and ahead of all new writes.
type FirstCommand struct {
	// Format is the entry format (see Options.Format) that Body needs. A group that uses a lower
	// format is upgraded to Format.
	Format uint32
	// Body is the command, which becomes the body of a log entry. If Body is nil, no first command
	// is appended.
	Body []byte
	// Before are further commands, which are appended in order ahead of Body. Format covers them too.
	Before [][]byte
}

// BeginFunc is a callback of node.Restore and kv.Recover. It returns a command to append to the log of
// group g, ahead of all new writes. The argument "now" is the time of the restore or recovery. The
// argument "written" is the timestamp of the group's last entry, or zero if the group has no
// entries.
type BeginFunc func(g HeldGroup, now, written time.Time) (FirstCommand, error)

// RestoreOptions are the settings of Restore. Zero values mean the defaults.
type RestoreOptions struct {
	// Dir is the new node's directory. It is created if necessary, and must not already hold a
	// node's data. Required.
	Dir string
	// ID, Cluster, FS and Clock are as in Options. ID and Cluster need not be the same as in the
	// cluster that was backed up.
	ID      raft.NodeID
	Cluster string
	FS      vfs.FS
	Clock   Clock
	// Replicas are the groups to restore. At least one is required. Restore reads them in order.
	Replicas []ReplicaData
	// Begin, if not nil, is called for each store and each of your own state machines. It returns a
	// command that Restore appends to the group's log, after the restored entries.
	Begin BeginFunc
	// TrustClock lets Restore proceed even if Clock is more than a minute behind the timestamp of a
	// group's last entry. Set it if the clock is right and the timestamp is wrong.
	TrustClock bool
	// Lineage is the Node.Lineage of the cluster that was backed up. The new cluster is its successor: clients
	// follow it, and old members that reach it elect no leader.
	Lineage []string
	// Rehearsal makes the new cluster an unrelated one, which has no effect on old members and their clients.
	Rehearsal bool
	// BackupTime is when the backup was taken. It only appears in the warning that follows Options.Restore.
	BackupTime time.Time
}

// Recovery describes the cluster that kv.Recover creates, and the data that may have been lost.
type Recovery struct {
	// Node is the only member of the new cluster. Timeline is the Raft term in which that cluster
	// begins; see Node.Timeline.
	Node     raft.NodeID
	Timeline raft.Term
	// Groups describes each recovered group, sorted by group ID.
	Groups []RecoveredGroup
	// Notes describe damage that was found, and files that were set aside.
	Notes []string
}

// RecoveredGroup describes a group's last recovered entry, and the data that the group may have
// lost.
type RecoveredGroup struct {
	HeldGroup
	// Last is the last entry that survived. Time is when that entry was appended. Both are zero if
	// no entry survived. The entries up to Last count as committed, even those that were never
	// acknowledged to their writers.
	Last raft.EntryID
	Time time.Time
	// From is the surviving node whose data supplied the last recovered entry.
	From raft.NodeID
	// Missing are the voters whose replicas were not available, or were known to have lost data.
	// Any entries that they acknowledged after Last are lost.
	Missing []raft.NodeID
	// Lost describes the data that survivors once held but that cannot be recovered.
	Lost []string
}
