package etcd

import (
	"cmp"
	"context"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/ledgerkv/ledgerkv/internal/api/limits/budget"
	"github.com/ledgerkv/ledgerkv/internal/base/fault"
	"github.com/ledgerkv/ledgerkv/internal/base/listen"
	"github.com/ledgerkv/ledgerkv/internal/serve/service"
	"github.com/ledgerkv/ledgerkv/kv"
)

// cluster implements the Cluster service. To change members, use "ledgerkv member".
type cluster struct {
	pb.UnimplementedClusterServer
	*Server
	membersCallback fault.Callback
}

// MemberList lists the members. Clients use their addresses to update their endpoints.
func (c *cluster) MemberList(ctx context.Context, r *pb.MemberListRequest) (*pb.MemberListResponse, error) {
	request := c.request(ctx, service.OpMembers)
	if r.Linearizable {
		request.Level = &kv.Linearizable
	}
	err := c.run(ctx, &request, func(context.Context) error { return nil })
	if err != nil {
		return nil, err
	}
	response := &pb.MemberListResponse{Header: &pb.ResponseHeader{
		ClusterId: c.clusterID(), MemberId: idOf(c.opts.Node), RaftTerm: uint64(c.group.Role().Term),
	}}
	var members []Member
	if c.membersCallback.Run(func() { members = c.members(ctx) }) != nil {
		return nil, status.Error(codes.Internal, "etcdserver: Options.Members has panicked; see the node's log")
	}
	for _, m := range members {
		out := &pb.Member{ID: idOf(m.Name), Name: m.Name, IsLearner: m.Learner}
		if m.Peer != "" {
			out.PeerURLs = []string{c.scheme() + m.Peer}
		}
		if m.Address != "" {
			out.ClientURLs = []string{c.scheme() + m.Address}
		}
		response.Members = append(response.Members, out)
	}
	return response, nil
}

// clusterID returns the ID for response headers. Clients such as Patroni forget the highest term that they
// have seen when it changes, so a rebuilt or restored cluster must have a new one. Until the cluster has a
// random ID, its name stands in.
func (s *Server) clusterID() uint64 {
	if id := s.boundID.Load(); id != 0 {
		return id
	}
	if lineage := s.store.Host().Node().Lineage(); lineage != nil {
		s.boundID.Store(idOf(lineage[0]))
		return idOf(lineage[0])
	}
	return idOf(s.opts.Cluster)
}

func (s *Server) scheme() string {
	if s.opts.TLS != nil {
		return "https://"
	}
	return "http://"
}

// members returns the cluster's members. This one is listed with its own address. A wildcard host is replaced,
// because clients dial these addresses.
func (s *Server) members(ctx context.Context) []Member {
	s.mu.Lock()
	own := s.address
	s.mu.Unlock()
	if s.opts.Members == nil {
		return []Member{{Name: s.opts.Node, Address: listen.Dialable(own)}}
	}
	all := slices.Clone(s.opts.Members(budget.Without(ctx)))
	for i := range all {
		if all[i].Name == s.opts.Node {
			all[i].Address = cmp.Or(listen.WithHostOf(own, all[i].Peer), listen.Dialable(own))
		} else {
			all[i].Address = listen.WithHostOf(all[i].Address, all[i].Peer)
		}
	}
	return all
}

// MemberAdd is refused, as are the other membership changes. Use "ledgerkv member" instead.
func (c *cluster) MemberAdd(context.Context, *pb.MemberAddRequest) (*pb.MemberAddResponse, error) {
	return nil, errMembers
}

// MemberRemove is refused.
func (c *cluster) MemberRemove(context.Context, *pb.MemberRemoveRequest) (*pb.MemberRemoveResponse, error) {
	return nil, errMembers
}

// MemberUpdate is refused.
func (c *cluster) MemberUpdate(context.Context, *pb.MemberUpdateRequest) (*pb.MemberUpdateResponse, error) {
	return nil, errMembers
}

// MemberPromote is refused.
func (c *cluster) MemberPromote(context.Context, *pb.MemberPromoteRequest) (*pb.MemberPromoteResponse, error) {
	return nil, errMembers
}

var errMembers = rpctypes.ErrGRPCNotCapable
