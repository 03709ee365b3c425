package model

import (
	"encoding/hex"

	"github.com/ledgerkv/ledgerkv/internal/cluster/datadir"
	"github.com/ledgerkv/ledgerkv/raft"
)

// UUID identifies a data directory. A node that restarts with a new directory has lost its votes
// and entries, so its peers refuse it under its old member ID.
type UUID [16]byte

// String returns the UUID in hexadecimal.
func (u UUID) String() string { return hex.EncodeToString(u[:]) }

// HeldGroup describes a group in a data directory. Its fields are fixed when the group is created.
type HeldGroup struct {
	ID   raft.GroupID
	Name string
	// Machine is true for a store or your own state machine, and false for a log.
	Machine bool
	// SegmentSize is the size of the log's segments, in bytes.
	SegmentSize uint64
}

// String returns the group's ID, name, kind (log-only or with a state machine) and segment size.
func (g HeldGroup) String() string {
	return datadir.Group(g).String()
}
