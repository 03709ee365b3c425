package raft

import (
	"fmt"
	"strings"
)

// An ID belongs to one directory forever. A node that rejoins with an empty directory therefore
// takes a new ID, which consists of its name, "~" and the start of the new directory's UUID. The core
// treats such an ID like any other.

// idSuffixBytes is the length of what WithDirectory appends to a name.
const idSuffixBytes = 1 + 8

// WithDirectory returns the ID that the node named id uses when it rejoins its cluster with a new
// data directory. The argument directory is the UUID of the new data directory. For example, "n2"
// becomes "n2~5f0c91ab".
func (id NodeID) WithDirectory(directory [16]byte) NodeID {
	return NodeID(fmt.Sprintf("%s~%x", id.Name(), directory[:idSuffixBytes/2]))
}

// Name returns the name that the operator gave the node. It differs from the ID only if the node
// has rejoined with a new directory: the name of "n2~5f0c91ab" is "n2".
func (id NodeID) Name() NodeID {
	at := len(id) - idSuffixBytes
	if at < 1 || id[at] != '~' || strings.Trim(string(id[at+1:]), "0123456789abcdef") != "" {
		return id
	}
	return id[:at]
}

// Find returns the member whose ID equals name. If there is none, Find returns the member whose
// [NodeID.Name] equals name. If several members have that name, Find prefers a voter. Two members
// can share a name while a node rejoins with a new data directory.
func (c Configuration) Find(name NodeID) (found Member, ok bool) {
	if m, exact := c.Member(name); exact {
		return m, true
	}
	for _, m := range c.Members {
		if m.ID.Name() == name && (!ok || (m.Voter && !found.Voter)) {
			found, ok = m, true
		}
	}
	return found, ok
}
