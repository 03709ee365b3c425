package raft

import (
	"fmt"
	"time"
)

// RecordHeaderSize is the size in bytes of a record's header. The log stores each entry as a
// record: a header followed by the entry's body (docs/internals/format/log.md, "Record").
const RecordHeaderSize = 64

// Index numbers the entries of a group's log. The first entry has index 1; 0 refers to no entry.
type Index uint64

// Term numbers elections. Terms start at 1; 0 is "no term yet".
type Term uint64

// Position is a byte offset in a group's log. An entry has the same position on every replica.
type Position uint64

// NodeID identifies a node within its cluster. An ID consists of 1 to 64 bytes of UTF-8, and is the
// name that the operator chose. If the node has rejoined with a new data directory, the ID also has
// a suffix (see [NodeID.WithDirectory]).
type NodeID string

// None is the NodeID that refers to no node.
const None NodeID = ""

// GroupID identifies a group within its cluster. 0 is not a valid ID.
type GroupID uint64

// Monotonic is a reading of a monotonic clock, in nanoseconds from an arbitrary origin. It is
// unrelated to wall-clock time, and is meaningless on another node or after a restart.
type Monotonic int64

// Add returns the time t+d.
func (t Monotonic) Add(d time.Duration) Monotonic { return t + Monotonic(d) }

// Sub returns the duration t-u.
func (t Monotonic) Sub(u Monotonic) time.Duration { return time.Duration(t - u) }

// EntryID identifies an entry. Two entries with the same ID in one group are the same entry (log
// matching property, Raft thesis §3.5).
type EntryID struct {
	Index Index
	Term  Term
}

// String formats the ID as, for example, "7(t2)" for index 7 and term 2.
func (id EntryID) String() string { return fmt.Sprintf("%d(t%d)", id.Index, id.Term) }

// Less orders IDs in the way that Raft compares logs in an election: by term, then by index (Raft
// thesis §3.6.1).
func (id EntryID) Less(other EntryID) bool {
	if id.Term != other.Term {
		return id.Term < other.Term
	}
	return id.Index < other.Index
}

// Kind is the type of an entry's body. It is stored in the record header.
type Kind uint8

const (
	// KindEmpty is the no-op entry that a leader appends at the start of its term. It has no body.
	KindEmpty Kind = 1
	// KindData carries a body that the core does not interpret. In a store or your own state
	// machine, the body is a command. In a log group, the body is the application's data.
	KindData Kind = 2
	// KindConfig carries an encoded Configuration, which takes effect when the entry is appended.
	KindConfig Kind = 3
	// KindTrim carries an index (see AppendTrim). Once the entry is committed, the entries before
	// that index may be removed.
	KindTrim Kind = 4
	// KindFormat carries an entry format: the version number of the encoding that later entries
	// use.
	KindFormat Kind = 5
)

// Entry describes a log entry to the core.
type Entry struct {
	ID   EntryID
	Kind Kind
	// Size is the length of the entry's record in the log, in bytes: RecordSize(len(body)). Padding at
	// the end of a segment is not counted.
	Size uint32
	// Body is the entry's content, which the core passes on from Propose or Step to Output.Append.
	// The core reads Body only for KindConfig. For other kinds, a caller that stores the content
	// elsewhere may leave Body nil.
	Body []byte
}

// RecordSize returns the size in the log of a record whose body has bodyLen bytes. The size
// includes the header and the padding to a multiple of 8 bytes.
func RecordSize(bodyLen int) uint32 { return uint32(RecordHeaderSize+bodyLen+7) &^ 7 }

// HardState is the state that must be durable before a node votes or acknowledges entries (Raft
// thesis §3.8). It does not include the commit index.
type HardState struct {
	Term Term
	Vote NodeID
	// A nonzero VoteFloor means that the replica may have lost entries that it had acknowledged.
	// VoteFloor is an upper bound on the IDs of those entries, in the order of [EntryID.Less]. A
	// log reaches VoteFloor when its last entry is not less than VoteFloor. While VoteFloor is set,
	// the replica starts no election, and votes only for candidates whose logs reach VoteFloor.
	//
	// Make VoteFloor durable before removing acknowledged entries. The core clears VoteFloor once
	// the durable log has reached it.
	VoteFloor EntryID
	// VotesLost means that the replica may have lost its latest term, its vote and any number of
	// entries. The replica does not vote, start an election or follow a leader until every other
	// voter has reported its term and last entry (MsgStateResp). If there is no other voter, the
	// learners must report instead. Once all reports have arrived, the core clears VotesLost. The
	// core also raises VoteFloor to the highest reported entry, unless the durable log already
	// reaches that entry.
	VotesLost bool
}

// Waypoint is the position at which an entry ends. The core uses waypoints to estimate the number
// of bytes between two entries.
type Waypoint struct {
	Index Index
	End   Position
}

// Base describes where a replica's stored log begins. All entries up to and including the entry
// Base.ID have been removed or replaced by a snapshot.
type Base struct {
	// ID identifies the entry just before the first stored entry. ID is zero if the stored log
	// begins at index 1.
	ID EntryID
	// Position is either where the entry Base.ID ends or where the first stored entry begins. The
	// two positions differ only if the padding at the end of a segment lies between them.
	Position Position
	// Checksum is the checksum in the header of the entry Base.ID. Each entry's checksum depends on
	// the previous entry's checksum, so this value is needed to verify the first stored entry.
	Checksum uint32
	// Format is the entry format that is active after the entry Base.ID.
	Format uint32
	// LogTime is the timestamp of the entry Base.ID, in nanoseconds since the Unix epoch by the leader's
	// clock.
	LogTime int64
	// Configuration is the configuration that is active after the entry Base.ID.
	Configuration Configuration
}

// Restart is the durable state from which a core starts. The caller reads this state from the
// replica's disk and passes it to [New].
type Restart struct {
	State HardState
	Base  Base
	// Last is the last entry of the stored log. It equals Base.ID if that log is empty.
	Last EntryID
	// Terms holds, for each term in the stored log, the ID of that term's first entry after Base.
	// The IDs are in ascending order.
	Terms []EntryID
	// Waypoints is optional. It holds the end positions of some entries, in ascending order, about
	// one per 64 KiB of log. Include a waypoint for the log's last entry. Otherwise the core
	// underestimates the log's size, because it counts the entries after the final waypoint as
	// empty.
	Waypoints []Waypoint
	// Configurations holds the configuration entries after Base, in ascending order.
	Configurations []ConfigurationEntry
	// Commit is an index known to be committed, for instance because the state machine has durably
	// applied the entry at that index. Commit must be at least Base.ID.Index and at most
	// Last.Index.
	Commit Index
}

// ConfigurationEntry is a configuration and the entry that carries it.
type ConfigurationEntry struct {
	ID            EntryID
	Configuration Configuration
}

// Role is a replica's current role in its group.
type Role uint8

const (
	// Follower accepts entries from the leader of its term.
	Follower Role = iota
	// PreCandidate asks whether an election could be won, without raising its term (Raft thesis §9.6).
	PreCandidate
	// Candidate asks for votes in its term.
	Candidate
	// Leader orders the entries of its term.
	Leader
	// Learner is a follower that has no vote in the active configuration.
	Learner
)

// String returns the role's name in lower case.
func (r Role) String() string {
	switch r {
	case Follower:
		return "follower"
	case PreCandidate:
		return "pre-candidate"
	case Candidate:
		return "candidate"
	case Leader:
		return "leader"
	case Learner:
		return "learner"
	}
	return fmt.Sprintf("role(%d)", uint8(r))
}
