// Package hashiraft runs hashicorp/raft over raft-wal as a peer: the library as an application
// embeds it, with a Go map (package table) or bbolt as its state machine, applied in batches.
package hashiraft
