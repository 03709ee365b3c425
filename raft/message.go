package raft

import (
	"fmt"
	"time"
)

// MessageType is the type of a Message.
type MessageType uint8

const (
	// MsgPreVote asks whether the receiver would vote for the sender in Term. The request does not
	// change either node's term.
	MsgPreVote MessageType = 1
	// MsgPreVoteResp is the response to MsgPreVote. Reject is set if the vote would be denied.
	MsgPreVoteResp MessageType = 2
	// MsgVote asks for the receiver's vote in Term.
	MsgVote MessageType = 3
	// MsgVoteResp is the response to MsgVote. Reject is set if the vote is denied.
	MsgVoteResp MessageType = 4
	// MsgAppend asks the receiver to append the entries after Prev, up to and including Last. If
	// Prev equals Last, the message has no entries, and tests whether the receiver's log contains
	// Prev.
	MsgAppend MessageType = 5
	// MsgAppendResp is the response to MsgAppend or MsgSnapshot. Unless Reject is set, the
	// follower's log is durable and matches the leader's up to Last. Reject means that the
	// request's term was out of date, or that the follower's log does not contain Prev.
	MsgAppendResp MessageType = 6
	// MsgHeartbeat shows that the leader is alive, and advances the follower's commit index.
	// Heartbeats are sent in numbered rounds (Message.Round). A quorum's responses to a round
	// confirm the sender's leadership for linearizable reads; see [Core.ReadIndex].
	MsgHeartbeat MessageType = 7
	// MsgHeartbeatResp is the response to MsgHeartbeat. If the response has a higher Term than the
	// heartbeat, Reject is set and means that the leader's term has ended.
	//
	// If the terms are equal, the response echoes Round and SentAt. Reject then means that the
	// follower has no disk space for entries. Whether or not the follower has space, Last is its
	// last entry, which may not be durable yet. The leader uses Last to detect lost appends.
	MsgHeartbeatResp MessageType = 8
	// MsgSnapshot, in a leader's Output, asks the caller to send a snapshot to the node To. If
	// Config.LogOnly is set, there is no snapshot. The caller then sends only Message.Image.Base,
	// which describes where the leader's log begins.
	//
	// On a follower, the caller passes a MsgSnapshot to Step once the whole snapshot has arrived
	// and may be installed. Message.Image describes that snapshot.
	MsgSnapshot MessageType = 9
	// MsgTransfer tells the receiver to start an election immediately (Raft thesis §3.10). The
	// receiver can decline by sending back a MsgTransfer with Reject set.
	MsgTransfer MessageType = 10
	// MsgReadIndex asks the leader for an index at which the sender may serve linearizable reads
	// (see [Core.ForwardRead]). Read identifies the request.
	MsgReadIndex MessageType = 11
	// MsgReadIndexResp is the response to MsgReadIndex. The reads may be served once the entry at
	// index Commit is applied. If Reject is set, the reads must not be served, and must be requested
	// again.
	MsgReadIndexResp MessageType = 12
	// MsgWake asks the leader of an idle group to resume its heartbeats (see Config.QuietAfter). A
	// replica that is not allowed to start elections, such as a learner, also sends MsgWake to the
	// voters to find the leader.
	MsgWake MessageType = 13
	// MsgRemoved tells the receiver that it is not a member of the group. Last is a committed entry
	// at which the configuration excludes the receiver.
	MsgRemoved MessageType = 14
	// MsgStateQuery asks for the receiver's term and last entry. It is sent by a replica that may
	// have forgotten how it voted (HardState.VotesLost). Read identifies the query. The message
	// does not change the receiver's term. A leader that receives the query forgets which entries
	// the sender has acknowledged.
	MsgStateQuery MessageType = 15
	// MsgStateResp is the response to MsgStateQuery, and echoes the query's Read. Image.Base.ID is
	// the sender's last entry. Last is Image.Base.ID or the sender's HardState.VoteFloor, whichever
	// is higher according to [EntryID.Less]. Image.Base.Configuration lists the voters of the
	// sender's active configuration. If that configuration is not committed yet, the voters of the
	// previous configuration are listed too.
	MsgStateResp MessageType = 16
)

// Valid reports whether t is a known message type.
func (t MessageType) Valid() bool { return t >= MsgPreVote && t <= MsgStateResp }

// String returns the type's name, such as "Append" for MsgAppend.
func (t MessageType) String() string {
	names := [...]string{
		"", "PreVote", "PreVoteResp", "Vote", "VoteResp", "Append", "AppendResp", "Heartbeat",
		"HeartbeatResp", "Snapshot", "Transfer", "ReadIndex", "ReadIndexResp", "Wake", "Removed",
		"StateQuery", "StateResp",
	}
	if t == 0 || int(t) >= len(names) {
		return fmt.Sprintf("message(%d)", uint8(t))
	}
	return names[t]
}

// Message is a Raft message between two cores. It refers to a range of entries by Prev and Last,
// and never contains the entries. To send a MsgAppend, the caller reads the entries from its log.
// If the log no longer has those entries, the caller drops the message.
type Message struct {
	Type MessageType
	From NodeID
	To   NodeID
	// Term is the sender's term. In a MsgPreVote, and in a MsgPreVoteResp that grants the vote, Term
	// is the term in which the election would be held.
	Term Term
	// Prev, in a MsgAppend, is the entry just before the entries that are sent. In a MsgAppendResp
	// that reports a log mismatch, it is the Prev of the rejected MsgAppend. In a MsgHeartbeat to a
	// peer without disk space, Prev is the last entry that the leader has trimmed from its log (see
	// [Core.LeaderBase]).
	Prev EntryID
	// Last, in a MsgAppend, is the last entry sent. In MsgPreVote and MsgVote, it is the sender's
	// last entry. In a MsgHeartbeat, Last is the entry at index Commit. For other messages, see the
	// MessageType constants.
	Last EntryID
	// Hint, in a MsgAppendResp that reports a log mismatch, is the last entry at which the
	// follower's log may still match the leader's. That entry is in the follower's log, at or
	// before Prev.
	//
	// In a MsgHeartbeat, Hint is set only if Commit is below the leader's commit index. Hint is
	// then the leader's last committed entry. The core ignores a heartbeat's Hint, but the caller can
	// use it to detect that the follower lags.
	Hint EntryID
	// Commit is the leader's commit index. In a MsgAppend, Commit is capped at Last. In a
	// MsgHeartbeat, Commit is capped at the last entry that the receiver is known to share with the
	// leader. In a MsgReadIndexResp it is the index at which the reads may be served.
	// In a MsgHeartbeatResp it is 1 if the sender declines leadership ([Core.DiskStalled]), or else 2 if it
	// is willing to lead ([Core.Volunteer]), or else 0.
	// In a MsgTransfer the core ignores it, and package node sets it to 1 if no operator has asked
	// for the transfer.
	Commit Index
	// Round numbers the rounds of heartbeats that a leader sends during its term. In a MsgTransfer,
	// Round is the round in which the leader gave up its read lease (see [Core.LeaseRead]). The
	// target of the transfer copies that value into its MsgVote.
	Round uint64
	// SentAt is the time on the leader's clock when the leader sent the heartbeat. The response
	// echoes the value, which only the leader can interpret.
	SentAt Monotonic
	// Lease, in a MsgHeartbeat, asks the receiver not to vote for another node for this duration.
	// In the response, Lease is the duration that the receiver has promised.
	Lease time.Duration
	// Read identifies a follower's request for a read index (MsgReadIndex, MsgReadIndexResp), or a
	// state query (MsgStateQuery, MsgStateResp).
	Read ReadID
	// Quiet, in a MsgHeartbeat, means that the group is idle and the leader intends to stop sending
	// heartbeats (Config.QuietAfter). In the response, Quiet means that the follower has stopped
	// expecting heartbeats.
	Quiet bool
	// Reject marks a negative response; see the MessageType constants.
	Reject bool
	// Force, in MsgVote, means that the leader requested this election to transfer leadership. The
	// receiver may then vote even if it has recently heard from the leader. The receiver is also
	// released from its promises not to vote (see Lease), if it made them in heartbeat rounds up to
	// and including Round.
	//
	// In MsgTransfer, Force asks the receiver to lead even if it has no disk space for entries. In
	// MsgHeartbeatResp, Force means that the sender has lost entries that it had acknowledged.
	Force bool
	// Image describes the snapshot in a MsgSnapshot that arrives at a follower. In a MsgSnapshot
	// from a leader that has Config.LogOnly set, Image describes where the leader's log begins.
	// MsgStateResp also uses Image. The value must not be modified.
	Image *SnapshotMeta
}

// SnapshotMeta describes a snapshot to the core. Base is where the log begins once the snapshot is
// installed.
type SnapshotMeta struct {
	Base Base
}

// ReadID identifies a read. A ReadID must never be reused, even after a restart. Otherwise a late
// response to an old read could be mistaken for the response to a new read.
type ReadID struct {
	Boot    uint64
	Counter uint64
}

// Read is the result of a successful read request ([Core.ReadIndex] or [Core.ForwardRead]). The
// read may be served once the entry at Index is applied.
type Read struct {
	ID    ReadID
	Index Index
}
