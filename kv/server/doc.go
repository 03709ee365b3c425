// Package server makes a node's groups available over the network, to package client and the
// ledgerkv command. It also serves the node's admin pages: health, metrics, status and profiles.
//
//	store, err := kv.Open(kv.Options{Dir: dir, Secret: secret, Frontends: []kv.Frontend{
//		server.Frontend(server.PortOptions{Client: ":7411", Admin: "127.0.0.1:7413"}),
//	}})
//
// Most programs need only [Frontend]. It opens a client port and, optionally, an admin port. The
// admin port answers health probes while the node starts, and the client port serves each group as
// soon as that group is open. [Of] returns the [Server] that serves the ports. Use [New]
// if you open the node yourself, with [node.Open].
//
// If the node knows no leader, a request that needs the leader waits only briefly
// ([Options.LeaderWait]). A client of a partitioned node can therefore soon try another node. A
// node's client, admin and etcd ports share the node's users, quotas and memory budget; see
// docs/operations/security.md and docs/reference/limits.md.
package server
