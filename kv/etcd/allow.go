package etcd

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"net"
	"strings"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"

	"github.com/ledgerkv/ledgerkv/internal/kvmachine"
	"github.com/ledgerkv/ledgerkv/internal/wire/rpc"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/access"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/kv/server"
)

// allow has do carry a request out if its sender may do that. Without Options.Server nobody may
// once there are users: only a server can say who does what.
func (s *Server) allow(ctx context.Context, verb rpc.Verb, args rpc.Message, do func(ctx context.Context) error) error {
	err := s.untilLeaderless(ctx, func(ctx context.Context) error {
		if s.opts.Server != nil {
			return s.allowPatiently(ctx, s.foreign(ctx, verb, args), do)
		}
		if err := s.checkNoUsers(); err != nil {
			return err
		}
		return do(ctx)
	})
	if !server.IsDenied(err) {
		return answer(err)
	}
	// Clients log in again after the first two.
	switch who := senderOf(ctx); {
	case who == rpc.Credentials{}:
		return rpctypes.ErrGRPCUserEmpty
	case who.Token != access.TokenHash{} && userOf(kvmachine.AccessOf(s.group), who) == "":
		return rpctypes.ErrGRPCInvalidAuthToken
	}
	return rpctypes.ErrGRPCPermissionDenied
}

// allowPatiently waits for an election where the rights can't be checked without a leader. The
// client port leaves that to its clients, but etcd's repeat no write.
func (s *Server) allowPatiently(ctx context.Context, request server.Foreign, do func(context.Context) error) error {
	for begun := false; ; {
		err := s.opts.Server.Allow(ctx, request, func(ctx context.Context) error {
			begun = true
			return do(ctx)
		})
		refusal, _ := errors.AsType[*rpc.Error](err)
		if passing := errors.Is(err, kv.ErrNotLeader) || refusal != nil && refusal.Code == rpc.CodeUnavailable; begun || !passing || s.problem() == storeStopped {
			return err
		}
		select {
		case <-time.After(20 * time.Millisecond):
		case <-ctx.Done():
			return err
		}
	}
}

func (s *Server) checkNoUsers() error {
	if kvmachine.AccessOf(s.group).Closed() {
		return rpctypes.ErrGRPCPermissionDenied
	}
	return nil
}

func (s *Server) foreign(ctx context.Context, verb rpc.Verb, args rpc.Message) server.Foreign {
	return server.Foreign{Who: senderOf(ctx), Address: identityOf(ctx).address, Verb: verb, Group: s.group.Name(), Args: args}
}

// allowStream gives what fails once a watch is not allowed any more.
func (s *Server) allowStream(ctx context.Context, verb rpc.Verb, args rpc.Message) func() error {
	if s.opts.Server == nil {
		return s.checkNoUsers
	}
	return s.opts.Server.AllowStream(s.foreign(ctx, verb, args)).Check
}

// identity is what is known of a connection's other side by its certificate.
type identity struct {
	credentials.CommonAuthInfo
	name, address string
	node          bool
	// inside: it is the JSON gateway, which says whose request it passes on.
	inside bool
}

// AuthType implements credentials.AuthInfo.
func (identity) AuthType() string { return "ledgerkv" }

// handshake hands gRPC the connections of a port, which have their TLS already.
type handshake struct{}

// ServerHandshake implements credentials.TransportCredentials.
func (handshake) ServerHandshake(conn net.Conn) (net.Conn, credentials.AuthInfo, error) {
	if begun, ok := conn.(*begunConn); ok {
		return conn, begun.identity, nil
	}
	return conn, identity{inside: true}, nil
}

// ClientHandshake implements credentials.TransportCredentials.
func (handshake) ClientHandshake(_ context.Context, _ string, conn net.Conn) (net.Conn, credentials.AuthInfo, error) {
	return conn, identity{}, nil
}

// Info implements credentials.TransportCredentials.
func (handshake) Info() credentials.ProtocolInfo { return credentials.ProtocolInfo{} }

// Clone implements credentials.TransportCredentials.
func (h handshake) Clone() credentials.TransportCredentials { return h }

// OverrideServerName implements credentials.TransportCredentials.
func (handshake) OverrideServerName(string) error { return nil }

// The metadata in which the gateway passes on a client's identity.
const (
	gatewayName    = "ledgerkv-name-bin"
	gatewayAddress = "ledgerkv-address"
)

func firstValue(ctx context.Context, key string) string {
	return cmp.Or(metadata.ValueFromIncomingContext(ctx, key)...)
}

// identityOf gives that of the connection by which a request has come to the port.
func identityOf(ctx context.Context) (id identity) {
	if p, ok := peer.FromContext(ctx); ok {
		id, _ = p.AuthInfo.(identity)
	}
	if id.inside {
		id.name, id.address = firstValue(ctx, gatewayName), firstValue(ctx, gatewayAddress)
	}
	return id
}

// senderOf says who sends a request: by certificate, or by the token that Authenticate gave.
func senderOf(ctx context.Context) (who rpc.Credentials) {
	id := identityOf(ctx)
	who.Name, who.Node = id.name, id.node
	token := cmp.Or(firstValue(ctx, rpctypes.TokenFieldNameGRPC), firstValue(ctx, rpctypes.TokenFieldNameSwagger))
	if token = strings.TrimPrefix(token, "Bearer "); token != "" {
		who.Token = sha256.Sum256([]byte(token))
	}
	return who
}

// neededBy gives a transaction that needs the same rights as one of etcd's. It is never carried
// out.
func neededBy(r *pb.TxnRequest) *rpc.TxnArgs { return &rpc.TxnArgs{Txn: neededTxn(r)} }

func neededTxn(r *pb.TxnRequest) (t model.Txn) {
	for _, c := range r.Compare {
		t.Compares = append(t.Compares, comparison(c))
	}
	branch := func(ops []*pb.RequestOp) (out []model.Op) {
		read := func(key, end []byte) { // unlike a range, it may be empty
			from, to := interval(key, end)
			out = append(out, model.Range(kv.RangeOptions{From: from, To: to}))
		}
		for _, op := range ops {
			switch op := op.Request.(type) {
			case *pb.RequestOp_RequestRange:
				read(op.RequestRange.Key, op.RequestRange.RangeEnd)
			case *pb.RequestOp_RequestPut:
				out = append(out, model.Put(op.RequestPut.Key, nil))
				if op.RequestPut.PrevKv {
					read(op.RequestPut.Key, nil)
				}
			case *pb.RequestOp_RequestDeleteRange:
				all := spanOf(op.RequestDeleteRange)
				out = append(out, model.DeleteRange(all.from, all.to))
				if op.RequestDeleteRange.PrevKv {
					read(op.RequestDeleteRange.Key, op.RequestDeleteRange.RangeEnd)
				}
			case *pb.RequestOp_RequestTxn:
				out = append(out, model.Nested(neededTxn(op.RequestTxn)))
			}
		}
		return out
	}
	t.Success, t.Failure = branch(r.Success), branch(r.Failure)
	return t
}
