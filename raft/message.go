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
	// Prev equals Last, the message is a probe without entries.
	MsgAppend MessageType = 5
	// MsgAppendResp is the response to MsgAppend or MsgSnapshot. Unless Reject is set, the
	// follower's log is durable and matches the leader's up to Last. Reject means that the
	// request's term was out of date, or that the follower's log does not contain Prev.
	MsgAppendResp MessageType = 6
	// MsgHeartbeat shows that the leader is alive, and advances the follower's commit index.
	// Heartbeats also confirm reads: once a quorum has responded to a Round, the reads that wait
	// for that round may be served.
	MsgHeartbeat MessageType = 7
	// MsgHeartbeatResp is the response to MsgHeartbeat. If the response has a higher Term than the
	// heartbeat, Reject is set and means that the leader's term has ended. If the terms are equal,
	// the response echoes Round and SentAt, and Reject means that the follower has no disk space
	// for entries. Last is then the follower's last entry, durable or not. The leader uses Last to
	// detect lost appends.
	MsgHeartbeatResp MessageType = 8
	// MsgSnapshot, in a leader's Output, asks the caller to send a snapshot to the node To. In a
	// group without a state machine, the caller instead sends only the [Base] in Message.Image,
	// which describes where the leader's log begins. On a follower, the caller passes a MsgSnapshot
	// to Step once the whole snapshot has arrived and may be installed. Message.Image describes
	// that snapshot.
	MsgSnapshot MessageType = 9
	// MsgTransfer tells the receiver to start an election immediately (Raft thesis §3.10). The
	// receiver declines by sending back a MsgTransfer with Reject set.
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
	// MsgRemoved tells the receiver that it is not a member as of the committed entry Last.
	MsgRemoved MessageType = 14
	// MsgStateQuery asks for the receiver's term and last entry. It is sent by a replica that may
	// have forgotten how it voted (HardState.VotesLost). Read identifies the query. The message
	// does not change the receiver's term. A leader that receives the query forgets which entries
	// the sender has acknowledged.
	MsgStateQuery MessageType = 15
	// MsgStateResp is the response to MsgStateQuery, with the same Read. Image.Base.ID is the
	// sender's last entry, and Last is the higher of that entry and the sender's HardState.VoteFloor.
	// Image.Base.Configuration lists the voters of the sender's active configuration. If that
	// configuration is not committed yet, the voters of the previous configuration are listed too.
	MsgStateResp MessageType = 16
	// LastMessageType is the highest-numbered message type that all versions of the peer protocol
	// support.
	LastMessageType = MsgRemoved
)

// Valid reports whether t is one of the types above.
func (t MessageType) Valid() bool { return t >= MsgPreVote && t <= MsgStateResp }

// String returns the type's name, as used in test scripts.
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
// and never contains the entries. To send a MsgAppend, the caller reads the entries from its log,
// and drops the message if the log no longer has them.
type Message struct {
	Type MessageType
	From NodeID
	To   NodeID
	// Term is the sender's term. In a MsgPreVote, and in a MsgPreVoteResp that grants the vote, Term
	// is the term in which the election would be held.
	Term Term
	// Prev, in a MsgAppend, is the entry before the first one sent. In a MsgAppendResp that reports a
	// log mismatch, it is the Prev of the rejected MsgAppend. In a MsgHeartbeat to a peer without
	// disk space, Prev is the last entry that the leader has compacted (see [Core.LeaderBase]).
	Prev EntryID
	// Last, in a MsgAppend, is the last entry sent. In MsgPreVote and MsgVote, it is the sender's
	// last entry. In a MsgHeartbeat, Last is the entry at index Commit, or zero if the sender runs an
	// older release. For other messages, see the MessageType constants.
	Last EntryID
	// Hint, in a MsgAppendResp that reports a log mismatch, is the last entry at which the two logs
	// may still match. That entry is in the follower's log, at or before Prev. In a MsgHeartbeat
	// whose Commit is below the leader's commit index, Hint is the leader's last committed entry;
	// older releases omit Hint.Term. The core ignores a heartbeat's Hint, but the caller can use it
	// to detect that the follower lags.
	Hint EntryID
	// Commit is the leader's commit index. In a MsgAppend, Commit is capped at Last. In a
	// MsgHeartbeat, Commit is capped at the last entry that the receiver is known to share with the
	// leader. In a MsgReadIndexResp it is the index at which the reads may be served.
	Commit Index
	// Round is the sequence number of a leader's heartbeat round within its term. In a MsgTransfer,
	// and in the resulting MsgVote with Force, Round is the round in which the leader gave up its
	// read lease (see [Core.LeaseRead]).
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
	// receiver may then vote even if it has recently heard from the leader, or has promised a Lease
	// in the message's Round or an earlier round. In MsgTransfer, Force asks the receiver to lead
	// even if it has no disk space for entries. In MsgHeartbeatResp, Force means that the sender
	// has lost entries that it had acknowledged.
	Force bool
	// Image describes the snapshot in a MsgSnapshot that arrives at a follower. In a MsgSnapshot
	// from the leader of a Config.LogOnly group, Image describes where the leader's log begins.
	// MsgStateResp also uses Image. The value must not be modified.
	Image *SnapshotMeta
}

// SnapshotMeta describes a snapshot to the core. Base is where the log begins once the snapshot is
// installed.
type SnapshotMeta struct {
	Base Base
}

// ReadID identifies a read. A ReadID must never be reused, even after a restart (see etcd issue
// 20418).
type ReadID struct {
	Boot    uint64
	Counter uint64
}

// Read is a read that may be served once Index is applied.
type Read struct {
	ID    ReadID
	Index Index
}
