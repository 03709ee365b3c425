// Package node runs one process's part of a cluster. A node hosts any number of groups, each a
// replicated log with or without a state machine. For a key-value store, use package kv.
//
//	n, err := node.Open(node.Options{Dir: "data"})
//	group, err := n.OpenGroup(node.GroupOptions{ID: 1, Name: "orders"})
//	at, err := group.Append(ctx, node.AppendOptions{Forward: true}, []byte("order 1"))
//	record, err := group.Record(at.Index)
//
// Write with [Group.Append]. Read entries with [Group.Record] and [Group.Ledger], and a state machine
// with [Group.Read] and [Group.Machine]. Follow or move leadership with [Group.AwaitRole] and
// [Group.Transfer], and change the members with [ChangeMembers]. [Salvage] reads a group's state from
// a stopped node's directory when the majority is lost.
//
// After [ErrUncertain] a write may or may not have been committed. After any other error it was not.
//
// The package links only the standard library. docs/threads.md describes its loops and what each owns.
package node

// In this package's comments, "Owner." says that only the owner loop may call a function or use a
// field, and "Owner to applier." that the owner writes a field and the applier reads it.
