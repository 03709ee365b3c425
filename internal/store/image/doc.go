// Package image encodes an engine's state as a snapshot, a stream of chunks (docs/internals/format/snapshots.md,
// "Snapshot encoding"). The same state produces the same bytes on every engine and replica, no
// matter how much compacted history the engine has physically removed.
//
// This package is for implementers of statemachine.Engine. [New] turns an engine's [Cursor] into a
// statemachine.Image, and [NewReader] decodes a snapshot for a restore. [Hash] hashes a snapshot,
// so that replicas can be compared. None of this package's types is safe for concurrent use.
//
// A version is a put or delete of a key at one revision. For each key, a snapshot holds all
// versions that are newer than the compacted revision (the lowest readable revision). The snapshot
// also holds each key's latest version at or before the compacted revision, unless that version is
// a delete. A restored engine therefore returns the same views and events as the original.
package image
