// Package opener opens the groups of one of a host's nodes, and publishes them in the host's list.
//
// An [Opener] first opens the declared groups, and those among them that the node has to repair later. Its [Follower]
// then opens and removes groups as the cluster's catalog changes, until the node closes. A damaged group keeps no other
// from being served, unless it is required. A group that was created at run time never fails the start.
//
// Each open group gets its jobs here, which end with the node.
package opener
