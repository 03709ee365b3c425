// Package kvmachine is the replicated state machine of a key-value group, with the encodings of its
// entries and results (docs/internals/format/commands.md, "Entry envelope" and "KV commands").
//
// The Append functions encode a write as a log entry. Once the node has committed it, Machine applies
// it to a statemachine.Engine and returns the result. The state is a function of the entries alone:
// every replica refuses the same entries. Reads run on the caller's goroutine: WaitForReadLevel waits until the
// machine is new enough, and Read or a Watcher reads it.
package kvmachine
