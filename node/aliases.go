package node

import "github.com/ledgerkv/ledgerkv/raft"

// Aliases of package raft's types, so that users of this package need not import it.
type (
	// Index numbers the entries of a group's log, starting at 1.
	Index = raft.Index
	// Term numbers a group's Raft elections, starting at 1.
	Term = raft.Term
	// Position is a byte offset in a group's log.
	Position = raft.Position
	// NodeID identifies a node within its cluster.
	NodeID = raft.NodeID
	// GroupID identifies a group within its cluster. 0 is not a valid ID.
	GroupID = raft.GroupID
	// Monotonic is a reading of a [Clock]'s monotonic time, in nanoseconds.
	Monotonic = raft.Monotonic
	// MemberChange is one requested change of a group's membership (Group.ChangeMembers);
	// raft.ChangeKind lists the kinds.
	MemberChange = raft.MemberChange
	// Configuration is a group's membership.
	Configuration = raft.Configuration
	// ConfigurationEntry is a group's membership, with the ID of the log entry that contains it.
	ConfigurationEntry = raft.ConfigurationEntry
	// Member describes one replica in a group's [Configuration].
	Member = raft.Member
	// EntryID identifies a log entry by its index and term.
	EntryID = raft.EntryID
)

// The kinds of membership changes, for [MemberChange]; see raft.ChangeKind.
const (
	AddLearner    = raft.AddLearner
	AddVoter      = raft.AddVoter
	RemoveMember  = raft.RemoveMember
	PromoteMember = raft.PromoteMember
	DemoteMember  = raft.DemoteMember
	SetAddress    = raft.SetAddress
	SetPriority   = raft.SetPriority
)
