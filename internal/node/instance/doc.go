// Package instance assembles a node from its parts. It opens the directory, wires the layers to each other and to the
// transport, and closes them in order. It decides nothing about groups or members itself.
//
// [Node] is what package kv, the host and the simulator use, and what the public package node wraps. Its layers are,
// lowest first:
//
//	replica.Runtime        runs the groups
//	admission.Gate         knows who the node is, and admits peers
//	controller.Controller  follows the cluster catalog
//	joining.Joining        forms, joins and finds the cluster
//
// A layer imports only those below it. It declares an interface for what it needs from above, and wiring.go implements
// all of those. receiver.go passes the transport's events to the layers. A host that starts over replaces its Node by
// an empty one in the same directory (succession.go). [View], [Salvage], [Restore] and [Reinstate] are for directories
// whose node is not running.
//
// Exported methods run on their caller's goroutine. docs/internals/threads.md lists the loops, and the order in which
// they stop. Under Options.Manual no loop has a goroutine, and the simulator turns them through [Node.Harness].
//
// Invariants:
//   - The directory is locked before any of its files is written, and stays locked until every loop has ended.
//   - The node has read its node file and its cluster file before the transport starts. Otherwise the first handshake
//     would take a member for an empty node.
//   - The runtime gets no tick until the node is admitted, so it starts no election before then.
package instance
