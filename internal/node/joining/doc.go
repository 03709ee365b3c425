// Package joining gets a node into its cluster, and answers the nodes that want to get in. An empty node forms a new
// cluster with its seeds, restores one from a backup, joins a running one, or takes the place of a lost directory. A
// member finds the others again after they have moved (docs/internals/adr/0012, 0015 and 0018). All of that uses
// queries: JSON requests to a peer port that need no membership. So does the archive's side of a node (adr/0019).
//
// [Joining] connects these parts to the node:
//   - A joiner runs this node's own rounds of queries (bootstrap*.go, join.go, rejoin.go, restore*.go).
//   - [JoinState] sends queries (seeds.go), and answers those of nodes that join (join_serve.go, enroll.go).
//   - [Locator] searches for members, calls new nodes, and records changed addresses.
//   - A splitWatch fences a cluster that was formed beside an older one.
//   - A witnessState implements witness.Node for the archive.
//
// A joiner belongs to one goroutine, which ends when the node has joined. The Locator has three goroutines, which the
// ticker wakes: for its searches, for its calls to new nodes, and to spread a fence. Under Options.Manual,
// [Joining.Round] does the work of all four. Any goroutine may use the JoinState and the witnessState.
// [Joining.Respond] runs on the transport's goroutines, and never waits for another node.
//
// Invariants:
//   - Empty nodes form a cluster only if all their peers and seeds answer, and none has one. Silence is no consent,
//     because the silent node may have the data.
//   - A seed promises itself durably to one set of founders at a time.
//   - A node asks to be added only after a round in which it has asked every known member, and none has objected.
//   - A member is replaced only once it is lost, and a node that an operator has removed never adds itself back.
//
// The package calls no layer above it. A host that restores from an archive passes a witness.Archive to Consult.
package joining
