package raft

import (
	"errors"
	"fmt"
)

var (
	// ErrBusy means that too many proposals or reads are in flight; nothing was done, try again
	// later.
	ErrBusy = errors.New("raft: too many uncommitted bytes or reads in flight; nothing was done, try again")
	// ErrNotVoter means that leadership can go to a voter of the active configuration only; nothing
	// was done.
	ErrNotVoter = errors.New("raft: the node has no vote in the configuration in force; name a voter")
	// ErrTargetFull means that leadership does not go to a node that has no space for entries while
	// others can take writes; nothing was done.
	ErrTargetFull = errors.New("raft: the node has no space for writes, and others have; nothing was done, free some space there or name another node")
	// ErrNoSpace means that no quorum has space for entries; nothing was done, try again when there
	// is some.
	ErrNoSpace = errors.New("raft: no majority of the group has space for writes; nothing was done, free some space and try again")
	// ErrConfigurationPending means that another configuration is not committed yet, or no entry of
	// the leader's own term is; nothing was done, try again later.
	ErrConfigurationPending = errors.New("raft: a configuration change is under way or the term has only begun; nothing was done, try again")
	// ErrUnchanged means that the active configuration already is the requested one. Nothing was
	// done.
	ErrUnchanged = errors.New("raft: the configuration in force already is what was asked for; nothing was done")
	// ErrNoVoterLeft means that the change would leave the group without a voter. Nothing was done.
	ErrNoVoterLeft = errors.New("raft: the change would leave the group without a voter; nothing was done, add another voter first")
	// ErrNoMajority means that no majority of the voters after the change answers and can store
	// entries. Nothing was done. The error that wraps it names those voters. MemberChange.Force
	// overrides it.
	ErrNoMajority = errors.New("raft: the change would leave the group without a reachable majority")
)

// ChangeError says which of several membership changes can't be made, and why. Nothing was done.
type ChangeError struct {
	// Position is the change's place among those that were asked for.
	Position int
	Change   MemberChange
	// Reason says what was expected and what was found.
	Reason string
}

// Error says what can't be done and why.
func (e *ChangeError) Error() string {
	return fmt.Sprintf("raft: can't %s %q (change %d): %s; nothing was done", e.Change.Kind, string(e.Change.ID), e.Position, e.Reason)
}

// ConfigurationChangedError reports that a conditional membership change was refused, because the
// configuration has changed. Nothing was done; read the active configuration and decide again.
type ConfigurationChangedError struct {
	// Seen is the entry that the caller passed, and InForce is that of the active configuration.
	Seen, InForce EntryID
}

// Error names both entries.
func (e *ConfigurationChangedError) Error() string {
	return fmt.Sprintf("raft: expected the configuration that was in force at entry %s, found that of entry %s; nothing was done, look at it and decide again", e.Seen, e.InForce)
}

// ErrNotLeader means that the request must go to the leader. See NotLeaderError.
var ErrNotLeader = errors.New("raft: not the leader")

// NotLeaderError reports that a request must go to the leader. Nothing was done. It matches
// ErrNotLeader.
type NotLeaderError struct {
	// Leader is the leader as far as is known, or None. While leadership is being transferred it is
	// the target.
	Leader NodeID
}

// Error names the leader, when one is known.
func (e *NotLeaderError) Error() string {
	if e.Leader == None {
		return "raft: not the leader, and no leader is known; nothing was done, try again"
	}
	return fmt.Sprintf("raft: not the leader; nothing was done, ask %s", e.Leader)
}

// Is reports whether target is ErrNotLeader.
func (e *NotLeaderError) Is(target error) bool { return target == ErrNotLeader }

// ProtocolError reports that a message is not one a correct peer sends. It was ignored.
type ProtocolError struct {
	// From and Type are the message's.
	From NodeID
	Type MessageType
	// Reason says what was expected and what was found.
	Reason string
}

// Error says who sent what, and what is wrong with it.
func (e *ProtocolError) Error() string {
	return fmt.Sprintf("raft: ignored a %s from %q: %s; check that the peer is sound and of this group", e.Type, string(e.From), e.Reason)
}

func protocolError(m *Message, format string, args ...any) error {
	return &ProtocolError{From: m.From, Type: m.Type, Reason: fmt.Sprintf(format, args...)}
}

// EntryError reports that an entry of a batch can't be proposed. Nothing was done.
type EntryError struct {
	// Position is the entry's place in the batch, Kind and Size are what it has.
	Position int
	Kind     Kind
	Size     uint32
}

// Error says what was expected.
func (e *EntryError) Error() string {
	return fmt.Sprintf("raft: entry %d of the batch has kind %d and size %d; expected a kind other than 0 and configuration, and RecordSize of its body",
		e.Position, e.Kind, e.Size)
}
