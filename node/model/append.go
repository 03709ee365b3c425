package model

import (
	"fmt"

	"github.com/ledgerkv/ledgerkv/raft"
	"github.com/ledgerkv/ledgerkv/statemachine"
)

// Ack selects which nodes must flush an entry before it is acknowledged. See "Acknowledgement of
// appends" in docs/reference/guarantees.md.
type Ack uint8

const (
	// AckQuorum waits until a quorum has flushed the entry and the entry is committed.
	AckQuorum Ack = iota
	// AckLeader waits only until the leader has flushed the entry, while replication continues in the
	// background. If the leader changes before the entry is committed, the entry may be lost without
	// notice. Readers see the entry only once it is committed.
	AckLeader
	// AckAll waits until all of the group's current voters have flushed the entry; learners do not
	// count. Once the entry is committed, the leader can stop waiting for the remaining voters. For
	// example, it stops waiting if it steps down, or if a voter lags for Options.ElectionTimeout.
	// The append then still succeeds, with Proposed.Ack set to AckQuorum.
	AckAll
)

var ackNames = [...]string{"quorum", "leader", "all"}

// String returns "quorum", "leader" or "all".
func (a Ack) String() string {
	if int(a) >= len(ackNames) {
		return fmt.Sprintf("ack(%d)", uint8(a))
	}
	return ackNames[a]
}

// Proposed describes an entry that was appended successfully. Unless Ack is AckLeader, the entry is
// committed, and the group's state machine, if any, has applied the entry.
type Proposed struct {
	Index raft.Index
	Term  raft.Term
	// Position is the byte offset in the log of the entry's record (the encoded entry). Length is the
	// record's size, including its header and padding.
	Position raft.Position
	Length   uint32
	// Ack is the acknowledgement level that was reached: either the requested level or AckQuorum.
	Ack Ack
	// Result is what the state machine returned for the entry.
	Result statemachine.Result
}
