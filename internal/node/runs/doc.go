// Package runs detects that a node's directory was reset to an older copy. Such a node has forgotten votes and entries
// that others count on.
//
// A node counts its starts and its progress in the runs file (docs/internals/format/directory.md, "Runs file"), and
// announces each mark to its peers. They record it, and show it in every handshake, so the node learns of a rollback
// before it exchanges a vote with a peer that knows. A node that never meets a peer has no runs file.
//
// [Log] holds the file's content. Each method says which goroutine may call it: the ticker decides when to save, the
// provisioner saves, and any goroutine may compare marks. No lock is held during I/O.
//
// Invariants:
//   - A mark is announced only once it is durable in both copies of the file. Otherwise a crash would look like a
//     rollback.
//   - After a rollback, a group stays pending until its own files record that its votes are lost.
//
// The Log asks its node, through [Node], for the open groups and for an early tick, and tells it of a rollback.
package runs
