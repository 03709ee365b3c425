package etcd

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/metadata"

	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/access"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
	"github.com/ledgerkv/ledgerkv/kv/server"
	"github.com/ledgerkv/ledgerkv/secure"
)

// caller is a kind of identity: the name in its certificate and its token, either of which may be
// empty.
type caller struct{ certificate, token string }

// callers are all kinds of identity. alice and bob are tenants with the prefixes a/ and b/.
var callers = map[string]caller{
	"anonymous":     {},
	"unknown token": {certificate: "root", token: "unknown"},
	"expired token": {token: "expired"},
	"stranger":      {certificate: "stranger"},
	"node":          {certificate: "n2"},
	"no role":       {token: "idle"},
	"reader":        {token: "reader"},
	"alice":         {certificate: "alice"},
	"alice's token": {certificate: "bob", token: "alice"},
	"bob":           {token: "bob"},
	"writer":        {token: "writer"},
	"operator":      {token: "operator"},
	"root":          {certificate: "root"},
}

// rules are those of each user but root. Its token is its name.
var rules = map[string][]string{
	"idle":     nil,
	"reader":   {"read kv:a/*", "read log"},
	"alice":    {"read,write kv:a/*", "lease kv", "write log"},
	"bob":      {"read,write kv:b/*", "lease kv"},
	"writer":   {"read,write,lease kv"},
	"operator": {"members *"},
}

// ports is a node with users, the groups kv and log, and all three ports with TLS.
type ports struct {
	t         *testing.T
	store     *kv.Store
	etcd      *Server
	authority *secure.Authority
	roots     *x509.CertPool
	addresses [3]string // client, etcd, admin
	// lastLease is the ID of the last lease that a test has granted.
	lastLease uint64
	// stop closes the node, which flushes its diagnostic log.
	stop func()
}

func openPorts(t *testing.T, log io.Writer) *ports {
	p := &ports{t: t, roots: x509.NewCertPool()}
	logger := slog.New(slog.NewTextHandler(log, nil))
	authority, ca, err := secure.NewAuthority("ledgerkv", 1000*time.Hour)
	require.NoError(t, err)
	p.authority = authority
	p.roots.AppendCertsFromPEM(ca.Cert)
	identity, err := secure.Load(secure.Options{Config: p.tls("n1"), OpenToClients: true})
	require.NoError(t, err)

	c := kvtest.NewWith(t, 1, kvtest.Options{Configure: func(_ int, opts *kv.HostOptions) {
		opts.Node.TLS, opts.Node.Logger = identity, logger
		opts.Frontends = []kv.Frontend{
			server.Frontend(server.PortOptions{
				Client: "127.0.0.1:0", Admin: "127.0.0.1:0",
				AdminAccess: server.AdminAccess{Status: server.AccessIdentity},
			}),
			Frontend(PortOptions{Address: "127.0.0.1:0"}),
		}
	}})
	host := c.Host(0)
	p.stop = func() { c.Stop(0) }
	p.store, p.etcd = c.Store(0), host.Servers()[1].(*frontend).server.Load()
	p.addresses = [3]string{host.Addr("client"), host.Addr("etcd"), host.Addr("admin")}
	p.addUsers()
	return p
}

func (p *ports) addUsers(more ...access.Change) {
	changes := []access.Change{
		access.SetUser(access.User{Name: "root", Roles: []string{access.AdminRole}}),
		access.SetToken(access.Token{Hash: access.HashToken("expired"), User: "root", Expires: time.Unix(1, 0)}),
	}
	for name, texts := range rules {
		role := access.Role{Name: name}
		for _, text := range texts {
			rule, err := access.ParseRule(text)
			require.NoError(p.t, err)
			role.Rules = append(role.Rules, rule)
		}
		changes = append(changes, access.SetRole(role), access.SetUser(access.User{Name: name, Roles: []string{name}}),
			access.SetToken(access.Token{Hash: access.HashToken(name), User: name}))
	}
	_, err := p.store.ChangeAccess(p.t.Context(), 0, append(changes, more...)...)
	require.NoError(p.t, err)
}

// tls returns the settings for a node's or a client's certificate, or for none if name is empty.
func (p *ports) tls(name string) *tls.Config {
	config := &tls.Config{RootCAs: p.roots}
	if name == "" {
		return config
	}
	pair, err := p.authority.Client(name, 999*time.Hour)
	if name == "n1" || name == "n2" {
		pair, err = p.authority.Node(name, []string{"127.0.0.1"}, 999*time.Hour)
	}
	require.NoError(p.t, err)
	certificate, err := tls.X509KeyPair(pair.Cert, pair.Key)
	require.NoError(p.t, err)
	config.Certificates = []tls.Certificate{certificate}
	return config
}

// connections are those of one caller to all ports.
type connections struct {
	*ports
	caller
	// ctx has the token for the etcd port.
	ctx    context.Context
	native *rpc.Conn
	grpc   *grpc.ClientConn
	web    *http.Client
}

func (p *ports) as(name string) *connections {
	c := &connections{ports: p, caller: callers[name], ctx: p.t.Context()}
	if c.token != "" {
		c.ctx = metadata.AppendToOutgoingContext(c.ctx, rpctypes.TokenFieldNameGRPC, c.token)
	}
	config := p.tls(c.certificate)
	var err error
	c.native, err = rpc.Dial(c.ctx, p.addresses[0], rpc.ConnOptions{Token: c.token,
		Dial: func(ctx context.Context, address string) (net.Conn, error) {
			return (&tls.Dialer{Config: config}).DialContext(ctx, "tcp", address)
		}})
	require.NoError(p.t, err)
	c.grpc, err = grpc.NewClient("passthrough:///"+p.addresses[1], grpc.WithTransportCredentials(credentials.NewTLS(config)))
	require.NoError(p.t, err)
	c.web = &http.Client{Transport: &http.Transport{TLSClientConfig: config}}
	p.t.Cleanup(func() { c.native.Close(); c.grpc.Close(); c.web.CloseIdleConnections() })
	return c
}

// call sends a request to the client port, and reads the first part if its answer is a stream.
func (c *connections) call(group string, verb rpc.Verb, args rpc.Message) error {
	if !verb.Streams() {
		return c.native.Call(c.ctx, group, verb, args, &rpc.Empty{})
	}
	ctx, cancel := context.WithCancel(c.ctx)
	defer cancel()
	stream, err := c.native.Stream(ctx, group, verb, args)
	if err != nil {
		return err
	}
	return stream.Next(ctx, &rpc.Empty{})
}

// page returns a page of the admin port.
func (c *connections) page(path string) (string, error) {
	request, err := http.NewRequestWithContext(c.ctx, http.MethodGet, "https://"+c.addresses[2]+path, nil)
	require.NoError(c.t, err)
	if c.token != "" {
		request.Header.Set("Authorization", "Bearer "+c.token)
	}
	response, err := c.web.Do(request)
	require.NoError(c.t, err)
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	if response.StatusCode == http.StatusUnauthorized {
		err = &rpc.Error{Code: rpc.CodeDenied, Message: string(text)}
	}
	return string(text), err
}

// grant grants a lease at the client port, and attaches keys to it.
func (c *connections) grant(keys ...string) uint64 {
	c.lastLease++
	require.NoError(c.t, c.call("kv", rpc.VerbGrant, &rpc.GrantArgs{Lease: c.lastLease, TTL: time.Hour}))
	for _, key := range keys {
		require.NoError(c.t, c.call("kv", rpc.VerbPut, &rpc.PutArgs{Key: []byte(key), Lease: c.lastLease}))
	}
	return c.lastLease
}

// denied reports whether a port has refused a request because of its caller.
func denied(err error) bool {
	if e, ok := errors.AsType[*rpc.Error](err); ok {
		return e.Code == rpc.CodeDenied
	}
	for _, refusal := range []error{rpctypes.ErrGRPCPermissionDenied, rpctypes.ErrGRPCUserEmpty, rpctypes.ErrGRPCInvalidAuthToken} {
		if err != nil && err.Error() == refusal.Error() { // A watch has only the text.
			return true
		}
	}
	return false
}
