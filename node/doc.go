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
// [Node.ChangeMembers]. A node that has Options.Seeds joins its cluster after [Node.StartJoin]. To stop without
// leaving writes uncertain, transfer the leadership and call [Node.Drain] before [Node.Close].
//
// After [ErrUncertain] a write may or may not have been committed. After any other error the write
// was not committed.
//
// The package's only third-party dependency is golang.org/x/text. docs/architecture.md shows the packages behind it.
package node
