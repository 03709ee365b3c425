// Package transfer sends snapshots between nodes (docs/internals/format/snapshots.md, "Snapshot transfer").
// Package replica drives it, and package snapshot stores what arrives.
//
//   - [Offers] is a node's sending side, for all groups and peers. It enforces limits, bandwidth
//     and timeouts.
//   - [Fetches] is the receiving side, which requests the chunks that it lacks.
//
// The messages of the transfer protocol are called frames. The caller passes incoming frames and
// the current time to Offers and Fetches, and sends the frames that they return. Neither type has a
// goroutine, clock or socket of its own, but their methods can block on the disk. Neither is safe
// for concurrent use.
package transfer
