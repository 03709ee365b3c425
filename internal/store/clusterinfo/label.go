package clusterinfo

import "github.com/ledgerkv/ledgerkv/raft"

// Label returns the name to display for a member of c. That is id.Name(), or the full ID if the name stands for
// another member.
func Label(c raft.Configuration, id raft.NodeID) raft.NodeID {
	if m, ok := c.Find(id.Name()); ok && m.ID != id {
		return id
	}
	return id.Name()
}
