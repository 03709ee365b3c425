package model

import "github.com/ledgerkv/ledgerkv/raft"

// Clock is a node's source of time.
type Clock interface {
	// Monotonic returns a time that never decreases. That time must keep advancing while the computer
	// is suspended. Otherwise a leader could serve stale reads under an expired leader lease
	// (GroupOptions.Lease) after the computer resumes.
	Monotonic() raft.Monotonic
	// Wall returns the wall-clock time in nanoseconds since the Unix epoch. That time may jump.
	// While it is far from that of most nodes, the node stamps its entries with theirs.
	Wall() int64
}
