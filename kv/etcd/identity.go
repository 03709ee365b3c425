package etcd

import (
	"cmp"
	"context"
	"net"
	"strings"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"

	"github.com/ledgerkv/ledgerkv/internal/api/limits/budget"
	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/internal/serve/service"
)

// identity identifies a connection's client by its certificate.
type identity struct {
	credentials.CommonAuthInfo
	name, address string
	node          bool
	// memory is a gRPC connection's part of the node's budget.
	memory *budget.Conn
}

// AuthType implements credentials.AuthInfo.
func (identity) AuthType() string { return "ledgerkv" }

// handshake passes a port's connections to gRPC without a handshake, as the port has set up TLS.
type handshake struct{}

// ServerHandshake implements credentials.TransportCredentials.
func (handshake) ServerHandshake(conn net.Conn) (net.Conn, credentials.AuthInfo, error) {
	return conn, conn.(*peekedConn).identity, nil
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

func firstValue(ctx context.Context, key string) string {
	return cmp.Or(metadata.ValueFromIncomingContext(ctx, key)...)
}

// identityOf returns the identity of the connection on which a request arrived.
func identityOf(ctx context.Context) (id identity) {
	if p, ok := peer.FromContext(ctx); ok {
		id, _ = p.AuthInfo.(identity)
	}
	return id
}

// senderOf returns a request's credentials: its certificate, or a token from Authenticate, which it extends.
func (s *Server) senderOf(ctx context.Context) (who rpc.Credentials) {
	id := identityOf(ctx)
	who.Name, who.Node = id.name, id.node
	token := cmp.Or(firstValue(ctx, rpctypes.TokenFieldNameGRPC), firstValue(ctx, rpctypes.TokenFieldNameSwagger))
	if who = who.WithToken(strings.TrimPrefix(token, "Bearer ")); who.Login != nil {
		who.Login.Pinned = s.useLogin(*who.Login) || ctx.Value(pinnedLogin{}) != nil
	}
	return who
}

// unauthenticated reports whether authentication is enabled and the sender of a request is not a user.
func (s *Server) unauthenticated(ctx context.Context) bool {
	state := s.svc.AccessState()
	return state != nil && state.AuthEnabled() && userOf(state, s.senderOf(ctx)) == ""
}

// openStream is service.Service.OpenStream for the sender of a request. It counts and logs a refusal.
func (s *Server) openStream(ctx context.Context) (release func(), err error) {
	caller := s.request(ctx, service.OpWatch).Caller
	if release, err = s.svc.OpenStream(caller.Who); err != nil {
		s.refused()
		s.svc.Warn(caller, "a request was refused", "long-running call", err.Error())
		return nil, status.Error(codes.ResourceExhausted, "etcdserver: "+err.Error())
	}
	return release, nil
}

// pinnedLogin crosses the signatures of etcd's gRPC methods, such as Txn, which locks and elections call.
type pinnedLogin struct{}

// pinLogin returns the context for a stream or a long wait. If the client's login is valid now, it
// does not expire for the requests that are made with that context, because etcd's clients can't
// renew the token of an open stream. A change of the password still ends it.
func (s *Server) pinLogin(ctx context.Context) context.Context {
	if login := s.senderOf(ctx).Login; login != nil && login.Pinned {
		return context.WithValue(ctx, pinnedLogin{}, true)
	}
	return ctx
}
