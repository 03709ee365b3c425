package server

import (
	"errors"

	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/internal/serve/service"
)

// This file recognizes the calls that another node makes for kv.Host.DB.

// memberNames are the cluster's nodes, while node.Node.ClusterChanged returns asOf.
type memberNames struct {
	asOf  <-chan struct{}
	names map[string]bool
}

// isEmbedded reports whether a call has the rights of an embedded one. Membership is checked for each request, because
// a connection and a certificate outlast it.
func (s *Server) isEmbedded(call *rpc.Call, op service.Op) bool {
	n := s.node.Load()
	if call.ProvenNode() == "" || !op.OfDB() || n == nil {
		return false
	}
	members := s.memberNames.Load()
	if now := n.ClusterChanged(); members == nil || members.asOf != now {
		members = &memberNames{asOf: now, names: map[string]bool{}}
		for _, x := range n.Cluster().Nodes {
			members.names[string(x.ID.Name())] = true
		}
		s.memberNames.Store(members)
	}
	return members.names[call.ProvenNode()]
}

// unlessNewMember turns the denial of a node's call into a reason to retry, since this node may not have heard yet
// that the caller has joined.
func unlessNewMember(call *rpc.Call, op service.Op, err error) error {
	denied, ok := errors.AsType[*rpc.Error](err)
	if !ok || denied.Code != rpc.CodeDenied || call.ProvenNode() == "" || !op.OfDB() {
		return err
	}
	return &rpc.Error{Code: rpc.CodeUnavailable, Message: "this node does not know " + call.ProvenNode() + " as a member"}
}
