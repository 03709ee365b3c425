// Package node runs one node of a LedgerKV cluster. Most programs don't need it, because package kv
// offers both stores and logs. It is for brokers that need direct access to a log and its leadership.
//
// A node hosts any number of Raft groups. Each has a replicated log, and may have a state machine.
//
//	n, err := node.Open(node.Options{Dir: "data"})
//	group, err := n.OpenGroup(node.GroupOptions{ID: 1, Name: "orders"})
//	at, err := group.Append(ctx, node.AppendOptions{Forward: true}, []byte("order 1"))
//	record, err := group.Record(at.Index)
//
// Write with [Group.Append]. Read entries with [Group.Record] or [Group.Ledger]. To read a state
// machine, call [Group.Read] and then [Group.Machine]. Wait for leader changes with
// [Group.AwaitRole], and transfer leadership with [Group.Transfer]. Add and remove members with
// [ChangeMembers]. [Salvage] reads a group's state from a stopped node's directory when the group
// has permanently lost its quorum.
//
// After [ErrUncertain] a write may or may not have been committed. After any other error the write
// was not committed.
//
// The package has no third-party dependencies. docs/internals/threads.md describes a node's event loops and
// the state that each loop owns.
package node

// In this package's comments, "Owner." says that only the owner loop may call a function or use a
// field, and "Owner to applier." that the owner writes a field and the applier reads it.
