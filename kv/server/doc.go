// Package server serves a node's groups to package client and the command line, and serves its
// admin pages: health, metrics, status and profiles.
//
//	store, err := kv.Open(kv.Options{Dir: dir, Frontends: []kv.Frontend{
//		server.Frontend(server.PortOptions{Client: ":7411", Admin: "127.0.0.1:7413"}),
//	}})
//
// Most programs need only [Frontend]. It opens a client port and, optionally, an admin port. The
// admin port answers health probes while the node starts, and the client port serves each group as
// soon as that group is open. [Of] returns the [Server] that serves the ports. [ClientPort] and
// [Ports] provide the same ports in the form that kv.Options.Serve takes. Use [New] if you open the
// node yourself, with [node.Open].
//
// A request that needs the leader waits only briefly if there is no leader, so that a client of a
// partitioned node soon tries another node. A node's client, admin and etcd ports share the node's
// users, quotas and memory budget; see docs/security.md and docs/limits.md.
package server
