package server

import (
	"errors"

	"github.com/ledgerkv/ledgerkv/internal/api/rights"
	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/internal/serve/service"
	"github.com/ledgerkv/ledgerkv/kv/access"
)

// This file recognizes the calls that another node makes for kv.Host.DB, or for its admin pages.

// memberNames are the cluster's nodes, while node.Node.ClusterChanged returns asOf.
type memberNames struct {
	asOf  <-chan struct{}
	names map[string]bool
}

// isFromMember reports whether a member of the cluster makes a call for kv.Host.DB, which gives it the rights of an
// embedded one. Membership is checked for each request, because a connection and a certificate outlast it.
func (s *Server) isFromMember(call *rpc.Call, op service.Op) bool {
	name, proven := call.Node()
	return proven && op.OfDB() && s.isMember(name)
}

// isMember reports whether the cluster has a node of that name, as far as this node knows.
func (s *Server) isMember(name string) bool {
	n := s.node.Load()
	if n == nil {
		return false
	}
	members := s.memberNames.Load()
	if now := n.ClusterChanged(); members == nil || members.asOf != now {
		members = &memberNames{asOf: now, names: map[string]bool{}}
		for _, x := range n.Finder.Nodes() {
			members.names[string(x.ID.Name())] = true
		}
		s.memberNames.Store(members)
	}
	return members.names[name]
}

// hasPass reports whether a member asks for its admin pages, with a pass in place of a node's certificate.
func (s *Server) hasPass(call *rpc.Call, op service.Op) bool {
	n := s.node.Load()
	return op.ForNodes() && n != nil && n.Passes.IsMembers(call.Credentials().Token)
}

// passFor returns the token with which this node's admin pages ask another node, or "".
func (s *Server) passFor(name string) string {
	if n := s.node.Load(); n != nil {
		return n.Passes.For(name)
	}
	return ""
}

// checkNotRemoved sends a call of a DB or of a node on if the replica was removed. Its Local reads would never advance,
// and it would not learn that its name has passed to another store. The caller may be this node itself.
func checkNotRemoved(call *rpc.Call, g service.Group) error {
	if g.Replica == nil || !g.Replica.Removed() {
		return nil
	}
	if name, _ := call.Node(); name == "" && !verbs[call.Verb].op.OfDB() {
		return nil
	}
	return &rpc.Error{Code: rpc.CodeUnavailable, Message: "this node is no longer a member of the group"}
}

// hasLeftDuringRead reports whether the caller of a read has stopped being a member since its call began. A read can
// wait for its level, so its result may have later writes. The caller sends it again, and is treated like any client.
func (s *Server) hasLeftDuringRead(r *service.Request, call *rpc.Call) bool {
	isRead := !r.Writes() && !call.Verb.Streams() // streamPermission checks a watch.
	return r.Who.Embedded && isRead && !s.isFromMember(call, r.Op)
}

// streamPermission returns what checks a watch or a waiting read. That of a node needs no user, and ends with the
// node's membership. The caller then sends it again, and is treated like any client.
func (s *Server) streamPermission(r *service.Request, call *rpc.Call) *rights.Stream {
	if !r.Who.Embedded {
		return s.svc.Stream(r)
	}
	permission := rights.NewStream(r.Who, r.Group, nil, func() *access.State { return nil })
	permission.Stale = func() bool { return !s.isFromMember(call, r.Op) }
	return permission
}

// unlessNewMember turns the denial of a node's call into a reason to retry, since this node may not have heard yet
// that the caller has joined.
func unlessNewMember(call *rpc.Call, op service.Op, err error) error {
	name, proven := call.Node()
	denied, ok := errors.AsType[*rpc.Error](err)
	if !ok || denied.Code != rpc.CodeDenied || !proven || !op.OfDB() {
		return err
	}
	return &rpc.Error{Code: rpc.CodeUnavailable, Message: "this node does not know " + name + " as a member"}
}
