package model

import (
	"time"

	"github.com/ledgerkv/ledgerkv/raft"
)

// Cluster is what a node knows about its cluster.
type Cluster struct {
	// ID is the cluster's random ID. It is empty until the node has formed or joined a cluster. A cluster
	// from before release 0.4 gets one when its catalog begins.
	ID string
	// Nodes are the members. Groups are the groups, including those that have no replica on this node.
	// While Unavailable is set, they may be outdated or incomplete.
	Nodes  []ClusterNode
	Groups []ClusterGroup
	// Catalog lists the replicas of the catalog, the cluster's replicated record of its nodes and groups.
	// It is empty until the catalog has begun. A node that is alone begins it when it first needs it.
	Catalog raft.Configuration
	// Unavailable says why the catalog can't be changed through this node, or is nil. Existing groups serve
	// without the catalog.
	Unavailable error
	// Failed is a *FailedError if this node's replica of the catalog has stopped, for example after a failed
	// flush. As for any other replica, restart the node once the cause is fixed.
	Failed error
	// Waiting says whom an empty node waits for to form a cluster or to join one, or is nil.
	Waiting error
	// Conflicts describes the nodes that have recently disagreed with this one about their cluster.
	Conflicts []string
	// Voters is the number of voters that the cluster maintains (see Options.Voters), or 0 if operators
	// manage the members.
	Voters int
	// Warning says why this node's settings for membership are unsafe or not in effect, or is empty.
	Warning string
}

// ClusterNode is a member of a cluster.
type ClusterNode struct {
	ID      raft.NodeID
	Address string
	// Voter is false if the node is meant to be a learner.
	Voter bool
	// ReplacedBy is the node that is taking this one's place, or empty.
	ReplacedBy raft.NodeID
	// Zone is the node's Options.Zone.
	Zone string
	// Leaving is set if the node has announced that it stops, and Absent if it has stopped answering. Both are
	// recorded only with Options.Voters.
	Leaving, Absent bool
}

// Placement is the part of a group's definition that Node.CreateGroup adds.
type Placement struct {
	// Replicas is the number of nodes that hold the group, or 0 for all nodes.
	Replicas int
	// Settings are up to 1,024 bytes for the program that opens the replicas. The node only stores them.
	Settings string
}

// ClusterGroup is a group of a cluster.
type ClusterGroup struct {
	HeldGroup
	// Placement is nil unless the group was created with Node.CreateGroup.
	Placement *Placement
	// Local is set if this node holds a replica, or is to open one with Node.OpenGroup.
	Local bool
	// Starting is set until a majority of the group's voters has opened it.
	Starting bool
	// Members are those that the group's leader has last reported. IntendedVoters is how many of them are
	// meant to vote. Both are zero if they are unknown.
	Members        raft.Configuration
	IntendedVoters int
}

// NewGroup describes the group that Node.CreateGroup creates.
type NewGroup struct {
	// Name and SegmentSize are as in node.GroupOptions. Machine is false for a log.
	Name        string
	Machine     bool
	SegmentSize uint64
	Placement
	// Nodes are voters that get a replica. If Replicas is higher than their number, the cluster adds reachable
	// voters with room and few replicas. If Replicas is 0, only these nodes get a replica.
	Nodes []raft.NodeID
}

// PeerState is the state of this node's connection to another node.
type PeerState struct {
	ID raft.NodeID
	// Addresses are the peer's known addresses, starting with the one that is most likely to work.
	Addresses []string
	// Hosts are the IP addresses that the peer has listed as those of its machine. They need not be reachable.
	Hosts []string
	// Recognised is true if the peer has accepted a connection from this node since this node was
	// opened, even if that connection has since broken.
	Recognised bool
	// Accepted is the same for the other direction: this node has accepted the peer's connections.
	Accepted bool
	// Connected is true if this node's connection to the peer is up. Heard is false if no message
	// from the peer has arrived for longer than Options.LeaderTimeout.
	Connected, Heard bool
	// Silent is the time since the peer's last message. If no message has arrived, Silent is the time
	// since this process began to dial the peer.
	Silent time.Duration
	// RoundTrip is the shortest recent round trip to the peer. It is 0 while there is no connection,
	// during a connection's first second, and if the transport does not measure it.
	RoundTrip time.Duration
	// Problem says why there is no connection: which node refuses the other, or why each address
	// failed. Problem is empty while there is a connection. It is also empty until the first attempt
	// to connect has ended.
	Problem string
	// Hears and Misses are the nodes from which the peer says that it gets messages, and from which it has got
	// none for LeaderTimeout plus ElectionTimeout. Nodes say so only while one of them misses a peer.
	Hears, Misses []raft.NodeID
}

// Peer is an initial member of the cluster.
type Peer struct {
	ID raft.NodeID
	// Address is the member's peer address: the host:port at which other nodes connect to it.
	Address string
}
