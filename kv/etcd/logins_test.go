package etcd

import (
	"context"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"

	"github.com/ledgerkv/ledgerkv/internal/api/kvop"
	"github.com/ledgerkv/ledgerkv/internal/api/rights"
	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/access"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
	"github.com/ledgerkv/ledgerkv/kv/server"
)

// loginNode is a node with an etcd port that checks users.
type loginNode struct {
	t       *testing.T
	store   *kv.Store
	conn    *grpc.ClientConn
	logFile string
}

func openLoginNode(t *testing.T) *loginNode {
	n := &loginNode{t: t, logFile: filepath.Join(t.TempDir(), "log")}
	log, err := os.Create(n.logFile)
	require.NoError(t, err)
	t.Cleanup(func() { log.Close() })
	var users *server.Server
	n.store, err = kv.Open(kv.Options{Dir: t.TempDir(), Logger: slog.New(slog.NewTextHandler(log, nil)),
		Frontends: []kv.Frontend{server.Frontend(server.PortOptions{
			Client: "127.0.0.1:0", Serving: func(s *server.Server) { users = s },
		})}})
	require.NoError(t, err)
	t.Cleanup(func() { n.store.Close() })
	s, err := New(Options{Store: n.store, Server: users})
	require.NoError(t, err)
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	go s.Serve(l)
	t.Cleanup(func() { s.Close() })
	n.conn, err = grpc.NewClient(l.Addr().String(), grpc.WithTransportCredentials(insecure.NewCredentials()))
	require.NoError(t, err)
	t.Cleanup(func() { n.conn.Close() })
	return n
}

func (n *loginNode) change(changes ...access.Change) {
	_, err := n.store.ChangeAccess(n.t.Context(), 0, changes...)
	require.NoError(n.t, err)
}

func (n *loginNode) with(token string) context.Context {
	return metadata.AppendToOutgoingContext(n.t.Context(), rpctypes.TokenFieldNameGRPC, token)
}

func (n *loginNode) login(name, password string) (string, error) {
	r, err := pb.NewAuthClient(n.conn).Authenticate(n.t.Context(), &pb.AuthenticateRequest{Name: name, Password: password})
	return r.GetToken(), err
}

func (n *loginNode) get(token string) error {
	_, err := pb.NewKVClient(n.conn).Range(n.with(token), &pb.RangeRequest{Key: []byte("k")})
	return err
}

func (n *loginNode) root() *access.Subject {
	state, err := n.store.Access(n.t.Context())
	require.NoError(n.t, err)
	return state.User(root)
}

var setRoot = access.SetUser(access.User{Name: root, Roles: []string{access.AdminRole}})

// releasedToken is what released versions derive from the password "secret" of root.
const releasedToken = "9499bfb4c6c2582c864b7ccf02804012a036dcdf2a02791a32bb16646445e529"

func TestPasswordsOfOlderVersionsKeepWorking(t *testing.T) {
	t.Parallel()
	n := openLoginNode(t)
	n.change(setRoot, access.SetToken(access.Token{Hash: access.HashToken(releasedToken), User: root, Created: time.Now()}),
		access.SetUserQuota(access.UserQuota{User: root, MaxLeases: 5}))
	token, err := n.login(root, "secret")
	require.NoError(t, err)
	require.NotContains(t, token, releasedToken)
	require.NoError(t, n.get(token))
	require.ErrorIs(t, n.get(releasedToken), rpctypes.ErrGRPCInvalidAuthToken, "its holders log in again")
	require.NotZero(t, n.root().Tokens[0].Salt)
	require.Equal(t, "password:root", n.root().Tokens[0].ID())

	_, err = pb.NewAuthClient(n.conn).UserChangePassword(n.with(token),
		&pb.AuthUserChangePasswordRequest{Name: root, Password: "secret"})
	require.NoError(t, err)
	require.NotZero(t, n.root().Tokens[0].Salt)
	require.EqualValues(t, 5, n.root().Quota.MaxLeases)
	require.ErrorIs(t, n.get(token), rpctypes.ErrGRPCInvalidAuthToken)
	require.ErrorIs(t, n.get(releasedToken), rpctypes.ErrGRPCInvalidAuthToken)
	token, err = n.login(root, "secret")
	require.NoError(t, err)
	require.NoError(t, n.get(token))
}

func TestLoginsStayOutOfTheLog(t *testing.T) {
	t.Parallel()
	n := openLoginNode(t)
	_, err := pb.NewAuthClient(n.conn).UserAdd(t.Context(), &pb.AuthUserAddRequest{Name: root, Password: "secret"})
	require.NoError(t, err)
	token, err := n.login(root, "secret")
	require.NoError(t, err)
	for _, wrong := range [][2]string{{root, "a guess"}, {"secret", root}, {strings.Repeat("n", 1<<20), "p"}} {
		_, err = n.login(wrong[0], wrong[1])
		require.ErrorIs(t, err, rpctypes.ErrGRPCAuthFailed)
	}
	require.NoError(t, n.store.Close())
	log, err := os.ReadFile(n.logFile)
	require.NoError(t, err)
	require.Contains(t, string(log), "wrong password for the user root")
	require.Contains(t, string(log), "expected a name of at most 128 bytes")
	for _, secret := range []string{"secret", "a guess", token[:8], access.HashToken(token).ID()} {
		require.NotContains(t, string(log), secret)
	}
}

func TestAStreamOutlastsItsLogin(t *testing.T) {
	t.Parallel()
	s, err := New(Options{Store: kvtest.New(t, 1).Store(0)})
	require.NoError(t, err)
	defer s.Close()
	expired := rights.PasswordKey{1}.LoginToken(root, time.Now().Add(-time.Second))
	ctx := metadata.NewIncomingContext(t.Context(), metadata.Pairs(rpctypes.TokenFieldNameGRPC, expired))
	require.False(t, s.senderOf(s.pinLogin(ctx)).Login.Pinned)

	valid := rights.PasswordKey{1}.LoginToken(root, time.Now().Add(time.Hour))
	ctx = s.pinLogin(metadata.NewIncomingContext(t.Context(), metadata.Pairs(rpctypes.TokenFieldNameGRPC, valid)))
	later := metadata.NewIncomingContext(ctx, metadata.Pairs(rpctypes.TokenFieldNameGRPC, expired))
	require.True(t, s.senderOf(later).Login.Pinned)
}

func TestUseExtendsALogin(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := kvtest.New(t, 1)
		s, err := New(Options{Store: c.Store(0), Server: server.Of(c.Host(0))})
		require.NoError(t, err)
		defer s.Close()
		a := &auth{Server: s}
		require.NoError(t, errOf(a.UserAdd(t.Context(), &pb.AuthUserAddRequest{Name: root, Password: "p"})))
		with := func(token string) context.Context {
			return metadata.NewIncomingContext(t.Context(), metadata.Pairs(rpctypes.TokenFieldNameGRPC, token))
		}
		login := func() context.Context {
			r, err := a.Authenticate(t.Context(), &pb.AuthenticateRequest{Name: root, Password: "p"})
			require.NoError(t, err)
			time.Sleep(time.Minute) // Logins of the same second have the same token.
			return with(r.Token)
		}
		put := func(ctx context.Context) error {
			return errOf((&keys{Server: s}).Put(ctx, &pb.PutRequest{Key: []byte("k")}))
		}
		busy, usedOnce, unused := login(), login(), login()
		require.NoError(t, put(usedOnce))
		for range 3 {
			time.Sleep(21 * time.Minute)
			require.NoError(t, put(busy))
		}
		forged := with(rights.PasswordKey{1}.LoginToken(root, time.Now().Add(time.Minute)))
		for _, ctx := range []context.Context{usedOnce, unused, forged} {
			require.ErrorIs(t, put(ctx), rpctypes.ErrGRPCInvalidAuthToken)
		}
		require.Len(t, s.logins.expires, 1)

		require.NoError(t, errOf(a.UserChangePassword(busy, &pb.AuthUserChangePasswordRequest{Name: root, Password: "q"})))
		require.ErrorIs(t, put(busy), rpctypes.ErrGRPCInvalidAuthToken)
	})
}

func TestQuotasOfAUserAtTheEtcdPort(t *testing.T) {
	t.Parallel()
	n := openLoginNode(t)
	n.change(setRoot, access.SetToken(access.Token{Hash: access.HashToken("token"), User: root}),
		access.SetUserQuota(access.UserQuota{User: root, MaxLeases: 1, MaxWatches: 1, WriteRate: 1000}))
	ctx := n.with("token")
	for _, want := range []error{nil, rpctypes.ErrGRPCNoSpace} {
		_, err := pb.NewLeaseClient(n.conn).LeaseGrant(ctx, &pb.LeaseGrantRequest{TTL: 600})
		require.ErrorIs(t, err, want)
	}

	stream, err := pb.NewWatchClient(n.conn).Watch(ctx)
	require.NoError(t, err)
	ask := func(r *pb.WatchRequest) *pb.WatchResponse {
		require.NoError(t, stream.Send(r))
		response, err := stream.Recv()
		require.NoError(t, err)
		return response
	}
	create := &pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: &pb.WatchCreateRequest{Key: []byte("w")}}}
	require.False(t, ask(create).Canceled)
	require.Contains(t, ask(create).CancelReason, "may have 1 watches")
	ask(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CancelRequest{CancelRequest: &pb.WatchCancelRequest{}}})
	require.False(t, ask(create).Canceled)

	_, err = n.store.Put(ctx, []byte("k"), make([]byte, 1<<20))
	require.NoError(t, err)
	for _, want := range []error{nil, rpctypes.ErrGRPCRequestTooManyRequests} {
		_, err := pb.NewKVClient(n.conn).Put(ctx, &pb.PutRequest{Key: []byte("k"), IgnoreValue: true})
		require.ErrorIs(t, err, want, "a value that is kept is written again")
	}
}

func TestARevokedPasswordStaysOutOfTheLog(t *testing.T) {
	t.Parallel()
	log, err := os.Create(filepath.Join(t.TempDir(), "log"))
	require.NoError(t, err)
	t.Cleanup(func() { log.Close() })
	p, hash := openPorts(t, log), access.HashToken(releasedToken)
	_, err = p.store.ChangeAccess(t.Context(), 0, access.SetToken(access.Password(root, hash, [16]byte{})))
	require.NoError(t, err)
	revoke := &rpc.ChangeAccessArgs{Changes: []rpc.AccessRecord{{Kind: uint8(kvop.AccessToken), Name: hash[:], Removed: true}}}
	for range 2 { // The second time there is no such record.
		require.NoError(t, p.as(root).call("kv", rpc.VerbChangeAccess, revoke))
	}
	p.stop()
	text, err := os.ReadFile(log.Name())
	require.NoError(t, err)
	require.Contains(t, string(text), "password:root")
	require.NotContains(t, string(text), hash.ID())
}

func TestEmptyStreamsCountAgainstTheQuotaOfWatches(t *testing.T) {
	t.Parallel()
	n := openLoginNode(t)
	n.change(setRoot, access.SetUser(access.User{Name: "alice"}),
		access.SetToken(access.Token{Hash: access.HashToken("root's"), User: root}),
		access.SetToken(access.Token{Hash: access.HashToken("alice's"), User: "alice"}),
		access.SetUserQuota(access.UserQuota{User: "alice", MaxWatches: 2, MaxLeases: 1}))
	open := func(ctx context.Context) error { // The answer shows that the stream is being served.
		stream, err := pb.NewWatchClient(n.conn).Watch(ctx)
		if err == nil {
			_ = stream.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{ // Recv has the error
				CreateRequest: &pb.WatchCreateRequest{StartRevision: -1}}})
			_, err = stream.Recv()
		}
		return err
	}
	alice := n.with("alice's")
	first, closeFirst := context.WithCancel(alice)
	defer closeFirst()
	require.NoError(t, open(first))
	for range 66 {
		require.NoError(t, open(alice))
	}
	const refusal = "the user alice may have 67 long-running calls"
	require.ErrorContains(t, open(alice), refusal)
	renewals, err := pb.NewLeaseClient(n.conn).LeaseKeepAlive(alice)
	require.NoError(t, err)
	_, err = renewals.Recv()
	require.ErrorContains(t, err, refusal)
	err = n.conn.Invoke(alice, "/v3lockpb.Lock/Lock", &pb.StatusRequest{}, &pb.StatusResponse{}) // empty messages
	require.ErrorContains(t, err, refusal)
	require.NoError(t, open(n.with("root's")))

	closeFirst()
	require.Eventually(t, func() bool { return open(alice) == nil }, time.Minute, time.Millisecond)
}

func TestChangingAPasswordKeepsTheTokens(t *testing.T) {
	t.Parallel()
	n := openLoginNode(t)
	n.change(setRoot, access.SetToken(access.Password(root, access.HashToken(releasedToken), [16]byte{})),
		access.SetToken(access.Token{Hash: access.HashToken("token"), User: root, Created: time.Now()}))
	_, err := pb.NewAuthClient(n.conn).UserChangePassword(n.with("token"),
		&pb.AuthUserChangePasswordRequest{Name: root, Password: "new"})
	require.NoError(t, err)
	require.NoError(t, n.get("token"))
	require.ErrorIs(t, n.get(releasedToken), rpctypes.ErrGRPCInvalidAuthToken)
}
