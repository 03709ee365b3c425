package model

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/base/fault"
)

// Log is a replicated log. The embedded *kv.Log and the remote *client.Log implement it. Later
// releases may add methods to this interface.
type Log interface {
	// Append appends an entry, and returns its location once a majority of the voters has flushed
	// the entry to disk.
	Append(ctx context.Context, body []byte) (Appended, error)
	// AppendWith is Append with options.
	AppendWith(ctx context.Context, body []byte, opts AppendOptions) (Appended, error)
	// AppendBatch appends consecutive entries. It is not atomic: if it fails with ErrUncertain, the
	// log may hold the whole batch, a prefix of the batch, or none of it.
	AppendBatch(ctx context.Context, bodies [][]byte, opts AppendOptions) ([]Appended, error)
	// Get returns a committed entry. It fails with ErrNoEntry if index is beyond the end of the
	// log, and with *CompactedError if the entry was removed.
	Get(ctx context.Context, index Index) (Record, error)
	// Records yields the committed entries that opts select, in order, and then waits for new ones.
	Records(ctx context.Context, opts FollowOptions) iter.Seq2[Record, error]
	// Trim removes the entries whose index is below first.
	Trim(ctx context.Context, first Index) error
}

// Kind is the type of a log entry. Its values are stored in the log (docs/internals/format/log.md).
type Kind uint8

// The kinds of entries. The entries that you append are KindData. The other kinds are internal to
// Raft.
const (
	KindEmpty         Kind = 1
	KindData          Kind = 2
	KindConfiguration Kind = 3
	KindTrim          Kind = 4
	KindFormat        Kind = 5
)

// Record is a committed entry of a log.
type Record struct {
	Index Index
	Term  uint64
	Kind  Kind
	// Position is where the record begins in the log, in bytes. It is the same on every replica.
	Position uint64
	// Time is when the entry was appended, by the leader's clock. Time never decreases: if that
	// clock shows an earlier time than the previous entry's Time, the previous Time is used again.
	Time time.Time
	Body []byte
}

// Appended is the location of an appended entry.
type Appended struct {
	Index Index
	Term  uint64
	// Position and Length locate the record in the log, in bytes. Length includes header and
	// padding.
	Position uint64
	Length   uint32
	// Ack is the acknowledgement level that the append reached. It is either the requested level or
	// AckQuorum.
	Ack Ack
}

// Ack selects which nodes must have flushed an entry before an append returns.
type Ack uint8

const (
	// AckQuorum waits for a majority of the voters.
	AckQuorum Ack = 0
	// AckLeader waits for the leader only. If the leader fails before a majority has the entry, the
	// entry may be lost even though the append succeeded.
	AckLeader Ack = 1
	// AckAll waits for all voters. The append can fall back to AckQuorum, for example if the leader
	// changes or if a voter lags for an election timeout (500 ms by default). [Appended.Ack]
	// reports the level that was reached.
	AckAll Ack = 2
)

var ackNames = [...]string{"quorum", "leader", "all"}

// String returns the level's name in lower case.
func (a Ack) String() string {
	if int(a) >= len(ackNames) {
		return fmt.Sprintf("ack(%d)", uint8(a))
	}
	return ackNames[a]
}

// AppendOptions configure an append.
type AppendOptions struct {
	// Ack is the acknowledgement level. [Appended.Ack] reports the level that was reached.
	Ack Ack
}

// FollowOptions select the entries to read. The zero value selects all entries of KindData,
// starting at the oldest one left.
type FollowOptions struct {
	// From is the first index. If that entry was trimmed, reading fails with *CompactedError. 0 means
	// the oldest entry that has not been trimmed.
	From Index
	// AllKinds selects entries of every Kind, not only KindData.
	AllKinds bool
	// Term lets a resumed read detect that the cluster was restored to an earlier state. Set it to
	// the Term of the last record that you received, which is the entry before From. Reading fails
	// with ErrRestored if that entry was lost in a restore, or if CreateGroup has replaced a dropped log.
	// If Term is 0, the loss is detected only if the restored log ends before index From-1.
	Term uint64
}

var (
	// ErrNoEntry means that the log has no committed entry at the requested index yet.
	ErrNoEntry = errors.New("the log has no such entry yet")
	// ErrNoGroup means that the node has no group with the requested name.
	ErrNoGroup = fault.Permanent("there is no such group")
)

// CompactedError reports that a log entry was removed by a trim or by retention. It matches
// ErrCompacted.
type CompactedError struct {
	// FirstIndex and FirstPosition are the index and byte position at which the log now begins.
	FirstIndex    Index
	FirstPosition uint64
}

// Error returns a message with the index and position at which the log begins.
func (e *CompactedError) Error() string {
	return fmt.Sprintf("removed; the log begins at index %d, position %d", e.FirstIndex, e.FirstPosition)
}

// Is matches ErrCompacted.
func (e *CompactedError) Is(target error) bool { return target == ErrCompacted }
