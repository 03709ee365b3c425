package server

import (
	"fmt"

	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/internal/base/fs"
)

const (
	// maxClients and maxAdminConns are the limits of the client port and the admin port if the process
	// may open enough files.
	maxClients    = 1024
	maxAdminConns = 64
	// minConns is the lowest connection limit of each port.
	minConns = 4
)

// connLimits are the connection limits of the ports. Each connection takes a file descriptor, and
// the replicas need some to use the disk.
type connLimits struct {
	clients, refusals, admin, etcd int
	// reason explains how to raise the limits. It is empty unless the open file limit lowers them.
	reason string
	limit  int
}

func divideFiles(spare, limit int, etcd bool) connLimits {
	a := connLimits{admin: min(maxAdminConns, max(minConns, spare/8)), limit: limit}
	spare -= a.admin
	if etcd {
		a.etcd = max(minConns, spare/2)
		spare -= a.etcd
	}
	a.clients = min(maxClients, max(minConns, spare*4/5))
	a.refusals = min(maxClients, max(minConns, spare-a.clients))
	if a.clients < maxClients {
		a.reason = fmt.Sprintf(
			"the node's open file limit of %d restricts its connections: raise that limit (ulimit -n, LimitNOFILE=)",
			limit)
	}
	return a
}

// clientPort returns the client port's limits, and warns if they are low.
func (s *Server) clientPort() rpc.ServerOptions {
	spare, limit := fs.SpareFiles(max(0, len(s.opts.Members)-1), len(s.opts.Groups))
	s.limits = divideFiles(spare, limit, s.opts.Etcd != "")
	s.svc.EtcdConns = s.limits.etcd
	if a := &s.limits; a.reason != "" {
		s.opts.Logger.Warn("the open file limit is low, and each connection needs a file: "+
			"excess clients are refused; raise the limit (ulimit -n, LimitNOFILE=)",
			"files", a.limit, "clients", a.clients)
	}
	return rpc.ServerOptions{MaxConns: s.limits.clients, MaxSurplus: s.limits.refusals, ConnsReason: s.limits.reason,
		Surplus: s.monitor.RefusedClient}
}
