package importer

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"math"
	"slices"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/ledgerkv/ledgerkv/internal/base/clock"
	"github.com/ledgerkv/ledgerkv/internal/base/logging"
)

// DialOptions configure the connection to an etcd cluster.
type DialOptions struct {
	// Endpoints are the addresses of etcd's members, host:port. At least one is required. If an
	// endpoint fails, the next endpoint is tried.
	Endpoints []string
	// TLS secures the connections. If TLS is nil, the connections are not encrypted.
	TLS *tls.Config
	// User and Password are the credentials of a user who can read all keys. Leave them empty if
	// authentication is disabled in etcd. To copy all users and roles, log in as root.
	User     string
	Password string `json:"-"`
	// Timeout limits each attempt at a request. After a temporary failure, the request is retried
	// until Timeout has passed and every endpoint has been tried. Default 10 s.
	Timeout time.Duration
}

// Format implements [fmt.Formatter]. It hides Password.
func (o DialOptions) Format(state fmt.State, _ rune) {
	type fields DialOptions
	logging.Redact(state, (*fields)(&o), &o.Password)
}

// Etcd is a read-only connection to a running etcd cluster. It is safe for concurrent use.
type Etcd struct {
	opts  DialOptions
	conns []*grpc.ClientConn // one for each endpoint

	mu      sync.Mutex
	current int    // the endpoint to ask
	token   string // empty while not logged in
}

const (
	retryPause   = 200 * time.Millisecond
	pingInterval = 10 * time.Second // gRPC's minimum
)

// Dial returns an Etcd that connects on first use. The caller must close it.
func Dial(opts DialOptions) (*Etcd, error) {
	if len(opts.Endpoints) == 0 {
		return nil, errors.New("expected an etcd endpoint, found none")
	}
	opts.Timeout = cmp.Or(opts.Timeout, 10*time.Second)
	security := insecure.NewCredentials()
	if opts.TLS != nil {
		security = credentials.NewTLS(opts.TLS)
	}
	opts.Endpoints = slices.Clone(opts.Endpoints)
	e := &Etcd{opts: opts}
	for _, address := range opts.Endpoints {
		conn, err := grpc.NewClient("passthrough:///"+address, grpc.WithTransportCredentials(security),
			grpc.WithKeepaliveParams(keepalive.ClientParameters{Time: pingInterval, Timeout: opts.Timeout}),
			grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(math.MaxInt32)))
		if err != nil {
			return nil, errors.Join(err, e.Close())
		}
		e.conns = append(e.conns, conn)
	}
	return e, nil
}

// Close closes the connections.
func (e *Etcd) Close() (err error) {
	for _, conn := range e.conns {
		err = errors.Join(err, conn.Close())
	}
	return err
}

// call repeats a request until it is answered, or the timeout has passed and all members were
// asked.
func (e *Etcd) call(ctx context.Context, method string, request, response any, opts ...grpc.CallOption) error {
	deadline := time.Now().Add(e.opts.Timeout)
	for attempts := 1; ; attempts++ {
		err := e.attempt(ctx, func(ctx context.Context, conn *grpc.ClientConn) error {
			ctx, cancel := context.WithTimeout(ctx, e.opts.Timeout)
			defer cancel()
			return conn.Invoke(ctx, method, request, response, opts...)
		})
		if !temporary(err) || (attempts >= len(e.conns) && time.Now().After(deadline)) {
			return err
		}
		if err := clock.Sleep(ctx, retryPause); err != nil {
			return err
		}
	}
}

// attempt runs do on the current member. After a failure the next one is current.
func (e *Etcd) attempt(ctx context.Context, do func(context.Context, *grpc.ClientConn) error) error {
	e.mu.Lock()
	member, token := e.current, e.token
	e.mu.Unlock()
	// Without this a member that is cut off keeps a watch open and silent.
	ctx = metadata.AppendToOutgoingContext(ctx, rpctypes.MetadataRequireLeaderKey, rpctypes.MetadataHasLeader)
	var err error
	if token == "" && e.opts.User != "" {
		token, err = e.authenticate(ctx, e.conns[member])
	}
	if token != "" {
		ctx = metadata.AppendToOutgoingContext(ctx, rpctypes.TokenFieldNameGRPC, token)
	}
	if err == nil {
		err = do(ctx, e.conns[member])
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	if err == nil {
		e.token = token
		return nil
	}
	if ctx.Err() != nil {
		return ctx.Err()
	}
	e.current, e.token = (member+1)%len(e.conns), ""
	e.conns[e.current].ResetConnectBackoff() // the backoff would grow to two minutes
	return fmt.Errorf("the etcd at %s: %w", e.opts.Endpoints[member], err)
}

// authenticate returns a token, which is empty if etcd needs none.
func (e *Etcd) authenticate(ctx context.Context, conn *grpc.ClientConn) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, e.opts.Timeout)
	defer cancel()
	r, err := pb.NewAuthClient(conn).Authenticate(ctx,
		&pb.AuthenticateRequest{Name: e.opts.User, Password: e.opts.Password})
	if errors.Is(err, rpctypes.ErrGRPCAuthNotEnabled) {
		return "", nil
	}
	return r.GetToken(), err
}

// temporary reports whether another attempt may succeed, with another member or a new token.
func temporary(err error) bool {
	switch status.Code(err) {
	case codes.Unavailable, codes.DeadlineExceeded, codes.Canceled, codes.Unauthenticated:
		return true
	}
	return errors.Is(err, rpctypes.ErrGRPCAuthOldRevision) || errors.Is(err, rpctypes.ErrGRPCRequestTooManyRequests)
}
