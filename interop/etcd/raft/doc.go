// Package interop tests that the core implements standard Raft. Members that run raft.Core ("ours")
// and members that run go.etcd.io/raft/v3 (v3.7, in production use for ten years) form one group
// under the random schedules of package rafttest. The same checker verifies the same laws for both:
//
//   - one leader per term, and one vote per term and voter;
//   - leaders have every committed entry;
//   - committed entries never change, and a quorum has them on disk;
//   - state machines are equal at equal applied indexes;
//   - watermarks never decrease, reads are fresh, and logs match.
//
// Messages are lost, duplicated, reordered and cut off in one direction. Processes lose some or all
// of their unsynced data. After each run all faults end, and the members must converge and make
// progress. TestInterop also fails unless both kinds win elections and each kind commits entries
// that the other appended.
//
// This is a separate module with its own dependencies. `make interop` runs it.
//
// Membership is static, because a change takes effect when it is applied in etcd/raft, but when it
// is appended in ours. Logs are not compacted, so no snapshots are sent: a MsgSnap carries the
// state itself, while a MsgSnapshot only refers to it, so translating them would test two
// transports rather than two cores.
//
// Leases are off, because etcd/raft's followers make no explicit promise. Quiet groups are off too.
// Leadership transfers to preferred voters and away from stalled disks are on, as they involve only
// our leaders.
//
// # How an etcd/raft node becomes a rafttest.Core
//
// The node runs with asynchronous storage writes. The contents of a MsgStorageAppend become an
// output's State, Truncate and Append. Its responses to other nodes become SendSynced. Its
// responses to the node itself are delivered by Synced, output by output and in order, as etcd/raft
// requires. A MsgStorageApply is answered once the harness has applied its entries, and the adapter
// checks that they match the log. The adapter takes a Ready after every input to the node, so that
// the fields that it fills in from the log (see below) reflect the log at that moment. Two settings
// differ from etcd/raft's defaults: check-quorum and pre-vote are on, as they always are in ours,
// and proposals are not forwarded to the leader.
//
// Two things that etcd/raft allows are not used. First, with asynchronous storage writes it may
// send a MsgVote or MsgPreVote before the term, its own vote and the log that it advertises are
// durable. Here the message waits for them, as it does with synchronous writes and as law 5
// requires. Otherwise a candidate that crashed in between could ask again in the same term with a
// shorter log, and win with a response to its first request. Second, the commit index in its hard
// state is not persisted, just as ours is not. It is allowed to lag anyway.
//
// # Messages
//
// PreVote, Vote and their responses map to MsgPreVote, MsgVote, MsgPreVoteResp and MsgVoteResp.
// Last is (Index, LogTerm), and Force is the context "CampaignTransfer". In both protocols a
// pre-vote and its grant carry the proposed term, a rejection carries the sender's own term, and a
// pre-vote changes no node's term. If a node has recently heard from a leader, ours rejects with
// its own lower term, which etcd/raft ignores. An etcd/raft node stays silent instead, which ours
// treats as a lost response. Ours answers a vote request from an old term, and etcd/raft does not;
// the candidate then learns of the higher term from the next rejected pre-vote.
//
// Append maps to MsgApp. Ours refers to (Prev, Last] and the harness adds the entries from the
// sender's log, so Last is the last entry carried, or Prev. etcd/raft sends its full commit index
// and lets the follower cap it at Last. Ours promises not to exceed Last, so the translation caps
// it, as the follower would.
//
// An accepting AppendResp maps to a MsgAppResp that acknowledges Index. etcd/raft omits the entry's
// term, while ours includes and checks it. The translation adds it from the follower's log. That is
// safe because an entry that is acknowledged in a term is not truncated in the same term. etcd/raft
// also answers a heartbeat or append from an old term with a MsgAppResp, of index 0. That becomes
// an acknowledgement of no entries, which is true of every log, and takes effect through its higher
// term. In that case ours sends a rejection that names no entry. etcd/raft sees it as a rejection
// at index 0, which by then is stale or leads to a probe.
//
// A rejecting AppendResp maps to a MsgAppResp with Index = Prev and (RejectHint, LogTerm) = Hint.
// In both, the hint is the last entry at or below Prev whose term is at most Prev's, and the leader
// skips entries with a higher term than the hint. Ours never hints below its commit index, which is
// equally valid. etcd/raft does not echo Prev's term, and ours uses only its index.
//
// Heartbeat maps to MsgHeartbeat. Both send the smaller of the commit index and match, so the
// follower can adopt it unchecked. etcd/raft panics if it can't, so it verifies each of our
// heartbeats. Ours needs Round and SentAt echoed; they travel in the context, which an etcd/raft
// follower returns unchanged. etcd/raft's context is either empty or the 8-byte number of the
// leader's latest unconfirmed read. It travels as Round, with 0 for empty, and our follower returns
// it unchanged. So each kind's responses confirm the other's reads. In both, the numbers increase
// within a term, and a response to a later one confirms the earlier ones.
//
// HeartbeatResp maps to MsgHeartbeatResp. Ours reports the follower's last entry, from which the
// leader detects a lost append; the translation reads it from the etcd/raft node's log. etcd/raft
// doesn't need it, because any response makes its leader resend. Our rejection of a heartbeat from
// an old term has no round, so it confirms no read in etcd/raft.
//
// ReadIndex and ReadIndexResp, a follower's reads, map to MsgReadIndex and MsgReadIndexResp. The
// read's ID is the request context. etcd/raft's request has no term, so the translation adds the
// sender's. A node that is not the leader rejects the request in ours. etcd/raft would forward it
// in the name of the original sender, and has no rejection. Both messages are dropped here, and the
// sender retries or gives up.
//
// Transfer maps to MsgTimeoutNow. Both start an election without a pre-vote.
//
// An etcd/raft entry has no kind, except for configuration changes, so the kind is stored in the
// first byte of its data. The entry that opens a term is empty on both sides. Terms begin at 1
// here, because etcd/raft treats a message with term 0 as local.
package interop
