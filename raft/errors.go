package raft

import (
	"errors"
	"fmt"
)

var (
	// ErrBusy means that too many proposals or reads are in flight. Nothing was done; try again
	// later.
	ErrBusy = errors.New("raft: too many uncommitted bytes or reads in flight; nothing was done, try again")
	// ErrNotVoter means that the target of a leadership transfer is not a voter in the active
	// configuration. A member that is losing its vote in a membership change does not count as a
	// voter. Nothing was done.
	ErrNotVoter = errors.New("raft: the node has no vote in the active configuration; name a voter")
	// ErrTargetFull means that the target of a leadership transfer has no disk space for entries,
	// although a quorum has space. Nothing was done.
	ErrTargetFull = errors.New("raft: the node has no space for writes, and others have; " +
		"nothing was done, free some space there or name another node")
	// ErrNoSpace means that the reachable voters that have disk space are too few to form a quorum.
	// Nothing was done; try again once space has been freed.
	ErrNoSpace = errors.New("raft: no majority of the group has space for writes; " +
		"nothing was done, free some space and try again")
	// ErrConfigurationPending means that an earlier membership change is not complete yet, or that
	// the leader has not yet committed an entry in its term. [Core.ChangeChecked] also returns this
	// error if no membership change is being checked. Nothing was done; try again later.
	ErrConfigurationPending = errors.New("raft: a configuration change is in progress or the term has just begun; " +
		"nothing was done, try again")
	// ErrUnchanged means that the requested configuration is already active. Nothing was done.
	ErrUnchanged = errors.New("raft: the requested configuration is already active; nothing was done")
	// ErrNoVoterLeft means that the change would leave the group without a voter. Nothing was done.
	ErrNoVoterLeft = errors.New("raft: the change would leave the group without a voter; " +
		"nothing was done, add another voter first")
	// ErrNoMajority means that a membership change would leave the group without a majority of
	// voters that respond and can store entries. Nothing was done. The returned error wraps
	// ErrNoMajority and names the voters that do not respond or cannot store entries.
	// [Core.CheckChange] starts the check for this condition, unless MemberChange.Force is set.
	ErrNoMajority = errors.New("raft: the change would leave the group without a reachable majority")
)

// ChangeError reports which of the requested membership changes is invalid, and why. Nothing was
// done.
type ChangeError struct {
	// Position is the index of the invalid change in the caller's slice of changes. Position is
	// always 0 in an error from Core.ChangeChecked.
	Position int
	Change   MemberChange
	// Reason says why the change was refused.
	Reason string
}

// Error describes the change and why it was refused.
func (e *ChangeError) Error() string {
	return fmt.Sprintf("raft: can't %s %.256q (change %d): %s; nothing was done",
		e.Change.Kind, string(e.Change.ID), e.Position, e.Reason)
}

// ConfigurationChangedError reports that a conditional membership change was refused, because the
// configuration has changed since the caller read it. Nothing was done; read the active
// configuration and decide again.
type ConfigurationChangedError struct {
	// Seen is the entry ID that the caller passed to ChangeMembers or CheckChange. InForce is the
	// ID of the entry that contains the active configuration.
	Seen, InForce EntryID
}

// Error returns a message that includes Seen and InForce.
func (e *ConfigurationChangedError) Error() string {
	return fmt.Sprintf("raft: expected the configuration that was active at entry %s, found that of entry %s; "+
		"nothing was done, read it and decide again", e.Seen, e.InForce)
}

// ErrNotLeader means that the request must go to the leader. See NotLeaderError.
var ErrNotLeader = errors.New("raft: not the leader")

// NotLeaderError reports that a request must go to the leader. Nothing was done. With errors.Is, a
// NotLeaderError matches ErrNotLeader.
type NotLeaderError struct {
	// Leader is the current leader, or None if this replica knows of no leader. If this replica is
	// transferring leadership, Leader is the target of the transfer.
	Leader NodeID
}

// Error names the leader, or says why none may be known.
func (e *NotLeaderError) Error() string {
	if e.Leader == None {
		return "raft: no leader is known: an election is under way, or no majority of the voters is reachable; " +
			"nothing was done, try again"
	}
	return fmt.Sprintf("raft: not the leader; nothing was done, ask %s", e.Leader)
}

// Is reports whether target is ErrNotLeader.
func (e *NotLeaderError) Is(target error) bool { return target == ErrNotLeader }

// badMessageError reports a message that a correct peer would not send. The core rejected the
// message, but may have adopted the message's term.
type badMessageError struct {
	// From and Type are the sender and type of the message.
	From NodeID
	Type MessageType
	// Reason says what is wrong with the message.
	Reason string
}

// Error names the sender, the message type and the problem.
func (e *badMessageError) Error() string {
	return fmt.Sprintf("raft: ignored a %s from %q: %s; check that the peer is healthy and belongs to this group",
		e.Type, string(e.From), e.Reason)
}

func protocolError(m *Message, format string, args ...any) error {
	return &badMessageError{From: m.From, Type: m.Type, Reason: fmt.Sprintf(format, args...)}
}

// entryError reports that an entry of a batch can't be proposed. Nothing was done.
type entryError struct {
	// Position is the entry's index in the batch slice, not a position in the log. Kind and Size
	// are copied from the entry.
	Position int
	Kind     Kind
	Size     uint32
}

// Error describes the entry and the requirements for a valid entry.
func (e *entryError) Error() string {
	return fmt.Sprintf("raft: entry %d of the batch has kind %d and size %d; "+
		"expected a kind other than 0 and configuration, and RecordSize of its body",
		e.Position, e.Kind, e.Size)
}
