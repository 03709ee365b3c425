package etcd

import (
	"context"
	"crypto/tls"
	"io"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"go.etcd.io/etcd/api/v3/authpb"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/metadata"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
	"github.com/ledgerkv/ledgerkv/kv/server"
	"github.com/ledgerkv/ledgerkv/secure"
)

func errOf[T any](_ T, err error) error { return err }

// requireOpen checks what an anonymous client gets at both ports of every node.
func requireOpen(t *testing.T, c *kvtest.Cluster, open bool) {
	t.Helper()
	for i := range c.Size() {
		_, etcdErr := (&keys{Server: serverOf(c, i)}).Put(t.Context(), &pb.PutRequest{Key: []byte("k")})
		_, nativeErr := c.ClientWith(client.Options{Endpoints: []string{c.Address(i)}}).Get(t.Context(), []byte("k"))
		if open {
			require.NoError(t, etcdErr)
			require.NoError(t, nativeErr)
		} else {
			require.ErrorIs(t, etcdErr, rpctypes.ErrGRPCUserEmpty)
			require.ErrorIs(t, nativeErr, client.ErrDenied)
		}
	}
}

func TestAuthenticationIsNotEnabledWhileAMemberIsCutOff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clusterWithPorts(t, func(i int, port *PortOptions, _ *kv.HostOptions) { port.ExplicitAuth = i == 1 })
		ctx, implicit, explicit := t.Context(), &auth{Server: serverOf(c, 0)}, &auth{Server: serverOf(c, 1)}
		addRoot := &pb.AuthUserAddRequest{Name: root, Password: "p"}
		require.NoError(t, errOf(explicit.RoleAdd(ctx, &pb.AuthRoleAddRequest{Name: "other"})))
		c.Isolate(2)
		require.ErrorContains(t, errOf(implicit.UserAdd(ctx, addRoot)), "[n3] can't be reached")
		require.NoError(t, errOf(explicit.UserAdd(ctx, addRoot)), "that leaves authentication disabled")
		require.NoError(t, errOf(explicit.UserGrantRole(ctx, &pb.AuthUserGrantRoleRequest{User: root, Role: root})))
		require.ErrorContains(t, errOf(explicit.AuthEnable(ctx, &pb.AuthEnableRequest{})), "[n3] can't be reached")
		c.Heal()
		require.NoError(t, errOf(explicit.AuthEnable(ctx, &pb.AuthEnableRequest{})))
		requireOpen(t, c, false)
	})
}

func TestExplicitAuthFollowsEtcdsTutorial(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clusterWithPorts(t, func(i int, port *PortOptions, _ *kv.HostOptions) { port.ExplicitAuth = i == 1 })
		at := func(i int) *auth { return &auth{Server: serverOf(c, i)} }
		restartAll := func() {
			for i := range 3 {
				c.Crash(i)
			}
			for i := range 3 {
				c.Restart(i)
			}
			c.SetLeader(0)
		}
		ctx, enable, disable := t.Context(), &pb.AuthEnableRequest{}, &pb.AuthDisableRequest{}
		noPassword := &authpb.UserAddOptions{NoPassword: true}

		// Only the first user depends on the setting of the node.
		require.NoError(t, errOf(at(1).UserAdd(ctx, &pb.AuthUserAddRequest{Name: "alice", Options: noPassword})))
		require.ErrorIs(t, errOf(at(0).AuthEnable(ctx, enable)), rpctypes.ErrGRPCRootUserNotExist)
		require.NoError(t, errOf(at(0).UserAdd(ctx, &pb.AuthUserAddRequest{Name: root, Options: noPassword})))
		require.ErrorIs(t, errOf(at(2).AuthEnable(ctx, enable)), rpctypes.ErrGRPCRootRoleNotExist)
		require.NoError(t, errOf(at(2).RoleAdd(ctx, &pb.AuthRoleAddRequest{Name: root})))
		require.NoError(t, errOf(at(2).UserGrantRole(ctx, &pb.AuthUserGrantRoleRequest{User: root, Role: root})))
		require.ErrorContains(t, errOf(at(2).AuthEnable(ctx, enable)), "root could not log in")
		require.NoError(t, errOf(at(0).UserChangePassword(ctx, &pb.AuthUserChangePasswordRequest{Name: root, Password: "p"})))
		login := &pb.AuthenticateRequest{Name: root, Password: "p"}
		require.ErrorIs(t, errOf(at(0).Authenticate(ctx, login)), rpctypes.ErrGRPCAuthNotEnabled)
		restartAll()
		requireOpen(t, c, true)

		require.NoError(t, errOf(at(2).AuthEnable(ctx, enable)))
		requireOpen(t, c, false)
		restartAll()
		requireOpen(t, c, false)
		session, err := at(1).Authenticate(ctx, login)
		require.NoError(t, err)
		asRoot := metadata.NewIncomingContext(ctx, metadata.Pairs(rpctypes.TokenFieldNameGRPC, session.Token))
		require.ErrorIs(t, errOf(at(1).AuthDisable(ctx, disable)), rpctypes.ErrGRPCUserEmpty)
		require.ErrorContains(t, errOf(at(0).AuthDisable(asRoot, disable)), "etcd_explicit_auth")
		require.ErrorIs(t, errOf(at(1).UserDelete(asRoot, &pb.AuthUserDeleteRequest{Name: root})),
			rpctypes.ErrGRPCInvalidAuthMgmt)

		require.NoError(t, errOf(at(1).AuthDisable(asRoot, disable)))
		requireOpen(t, c, true)
		for _, name := range []string{root, "alice"} {
			require.NoError(t, errOf(at(0).UserDelete(ctx, &pb.AuthUserDeleteRequest{Name: name})))
		}
		require.NoError(t, errOf(at(0).UserAdd(ctx, &pb.AuthUserAddRequest{Name: root, Password: "p"})))
		requireOpen(t, c, false) // As by default, the first user has enabled it.
	})
}

func TestTLS12IsASettingOfTheEtcdPortAlone(t *testing.T) {
	p := openPorts(t, io.Discard)
	handshake := func(address string, suites ...uint16) error {
		config := p.tls("root")
		config.MaxVersion, config.CipherSuites = tls.VersionTLS12, suites
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		conn, err := (&tls.Dialer{Config: config}).DialContext(ctx, "tcp", address)
		if err == nil {
			_ = conn.Close()
		}
		return err
	}
	require.ErrorContains(t, handshake(p.addresses[1]), "protocol version")

	identity, err := secure.Load(secure.Options{Config: p.tls("n1")})
	require.NoError(t, err)
	host := kvtest.NewWith(t, 1, kvtest.Options{Configure: func(_ int, opts *kv.HostOptions) {
		opts.Node.TLS = identity
		opts.Frontends = []kv.Frontend{
			server.Frontend(server.PortOptions{Client: "127.0.0.1:0"}),
			Frontend(PortOptions{Address: "127.0.0.1:0", TLS12: true}),
		}
	}}).Host(0)
	require.NoError(t, handshake(host.Addr("etcd")))
	require.ErrorContains(t, handshake(host.Addr("etcd"), tls.TLS_ECDHE_ECDSA_WITH_AES_128_CBC_SHA), "handshake failure")
	require.ErrorContains(t, handshake(host.Addr("client")), "protocol version")
}

func TestAServerWithoutAStoreForUsersHasNoAuthentication(t *testing.T) {
	t.Parallel()
	c := kvtest.New(t, 1)
	port, err := server.New(server.Options{Node: c.Host(0).Node()})
	require.NoError(t, err)
	defer port.Close()
	s, err := New(Options{Store: c.Store(0), Server: port})
	require.NoError(t, err)
	defer s.Close()
	a, ctx := &auth{Server: s}, t.Context()
	require.ErrorContains(t, errOf(a.UserAdd(ctx, &pb.AuthUserAddRequest{Name: root, Password: "p"})), "users need")
	require.ErrorIs(t, errOf(a.Authenticate(ctx, &pb.AuthenticateRequest{})), rpctypes.ErrGRPCAuthNotEnabled)
}
