package etcd

import (
	"context"
	"slices"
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

	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/internal/serve/service"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/access"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
	"github.com/ledgerkv/ledgerkv/kv/server"
	"github.com/ledgerkv/ledgerkv/raft"
)

// This file runs the matrix on nodes that can't establish a caller's rights.

// plainCluster is a cluster in memory, without TLS.
type plainCluster struct {
	*kvtest.Cluster
	t *testing.T
}

func newPlainCluster(t *testing.T, nodes int, configure func(int, *kv.HostOptions)) plainCluster {
	return plainCluster{kvtest.NewWith(t, nodes, kvtest.Options{Configure: configure}), t}
}

func (c plainCluster) addUsers() {
	(&ports{t: c.t, store: c.Store(0)}).addUsers(access.Force()) // Most callers have stopped or isolated a node.
	time.Sleep(time.Second)
}

// serveEtcd opens an etcd port on node i.
func (c plainCluster) serveEtcd(i int, opts Options) *grpc.ClientConn {
	port := c.Listen(i, 2379)
	s, err := New(opts)
	require.NoError(c.t, err)
	go s.Serve(port)
	c.t.Cleanup(func() { s.Close() })
	conn, err := grpc.NewClient("passthrough:///"+port.Addr().String(), grpc.WithContextDialer(c.Link().Dial),
		grpc.WithTransportCredentials(insecure.NewCredentials()))
	require.NoError(c.t, err)
	c.t.Cleanup(func() { conn.Close() })
	return conn
}

func (c plainCluster) sharedEtcd(i int) *grpc.ClientConn {
	return c.serveEtcd(i, Options{Store: c.Store(i), Server: server.Of(c.Host(i))})
}

func (c plainCluster) connect(i int, token string, etcd *grpc.ClientConn) *connections {
	ctx := metadata.AppendToOutgoingContext(c.t.Context(), rpctypes.TokenFieldNameGRPC, token)
	conn, err := rpc.Dial(ctx, c.Address(i), rpc.ConnOptions{Token: token, Dial: c.Link().Dial})
	require.NoError(c.t, err)
	c.t.Cleanup(func() { conn.Close() })
	return &connections{ports: &ports{t: c.t}, ctx: ctx, native: conn, grpc: etcd}
}

// requireClosed requires that the named ports of node i refuse all but the diagnostic operations.
func (c plainCluster) requireClosed(i int, etcd *grpc.ClientConn, ports ...string) {
	open := []service.Op{service.OpLogin, service.OpStatus, service.OpMembers}
	for _, token := range []string{"", "unknown", "writer"} {
		caller := c.connect(i, token, etcd)
		base := caller.ctx
		for _, row := range slices.Concat(keyRows(), streamRows(), leaseRows(1, 2, key), otherRows(0)) {
			for _, r := range row.requests {
				if slices.Contains(open, row.op) || !slices.Contains(ports, strings.Fields(r.port)[0]) {
					continue
				}
				ctx, cancel := context.WithTimeout(base, 20*time.Millisecond) // for those that wait for a leader
				caller.ctx = ctx
				err := r.send(caller)
				cancel()
				if !denied(err) {
					require.Error(c.t, err, "%q asks at the port %s", token, r.port)
					require.Regexp(c.t, `(?i)can't tell|leader|deadline|behind|time|cancel|Options.Server`, err.Error(), r.port)
				}
			}
		}
	}
}

// leave removes node i from a group.
func (c plainCluster) leave(i int, group string) {
	c.SetLeader(0)
	change := &rpc.ChangeArgs{Changes: []rpc.MemberChange{{Kind: uint8(raft.RemoveMember), ID: string(c.ID(i))}}}
	require.NoError(c.t, c.connect(0, "", nil).call(group, rpc.VerbChange, change))
	time.Sleep(time.Second)
}

var (
	readLog     = native("log", rpc.VerbLogGet, &rpc.LogGetArgs{Index: 1})
	readLocally = native("kv", rpc.VerbRange, &rpc.RangeArgs{RangeOptions: kv.RangeOptions{Level: kv.Local}})
)

func TestANodeOutsideTheUsersStoreIsClosed(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newPlainCluster(t, 3, nil)
		c.leave(2, "kv")
		anonymous := c.connect(2, "", nil)
		require.NoError(t, readLog.send(anonymous))
		follow, err := anonymous.native.Stream(t.Context(), "log", rpc.VerbLogFollow, &rpc.LogFollowArgs{From: 1})
		require.NoError(t, err)
		ended := endOf(func() (any, error) { return nil, follow.Next(t.Context(), &rpc.Empty{}) })
		c.addUsers()
		require.Error(t, readLocally.send(anonymous))
		require.Error(t, readLog.send(anonymous))
		c.requireClosed(2, c.sharedEtcd(2), "client", "etcd")
		time.Sleep(3 * time.Second)
		require.Len(t, ended, 1)
	})
}

func TestANodeWithOnlyLogsIsClosed(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		onlyLogs := false
		c := newPlainCluster(t, 3, func(_ int, opts *kv.HostOptions) {
			if onlyLogs {
				opts.Groups = opts.Groups[1:]
				require.NoError(t, opts.Node.FS.RemoveAll(opts.Node.Dir+"/groups/0000000000000001"))
			}
		})
		c.leave(2, "kv")
		c.Stop(2)
		onlyLogs = true
		c.Restart(2)
		time.Sleep(3 * time.Second)
		require.NoError(t, readLog.send(c.connect(2, "", nil)), "there are no users yet")
		c.addUsers()
		c.requireClosed(2, nil, "client")
	})
}

func TestAnEtcdPortAloneIsClosedByAnotherStore(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newPlainCluster(t, 1, func(_ int, opts *kv.HostOptions) {
			other := kv.StoreGroup(3, "other")
			other.SegmentSize = opts.Groups[0].SegmentSize
			opts.Groups = append(opts.Groups, other)
		})
		etcd := c.serveEtcd(0, Options{Store: c.Host(0).Store("other")})
		require.NoError(t, viaEtcd("KV/Put", &pb.PutRequest{Key: key}).send(c.connect(0, "", etcd)))
		c.addUsers()
		c.requireClosed(0, etcd, "etcd")
	})
}

func TestANodeThatMissedTheFirstUserIsNamedOrClosed(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		required := false
		c := newPlainCluster(t, 3, func(_ int, opts *kv.HostOptions) {
			ports := server.PortOptions{ClientListener: opts.Frontends[0].Endpoints[0].Listener, RequireAuth: required}
			opts.Frontends[0] = server.Frontend(ports)
		})
		c.SetLeader(0)
		time.Sleep(time.Second)
		c.Isolate(2)
		time.Sleep(3 * time.Second)
		require.NoError(t, readLocally.send(c.connect(2, "", nil)), "that needs no quorum without users")
		remote := c.Client()
		before, err := remote.Status(t.Context())
		require.NoError(t, err)
		c.addUsers()
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		require.Equal(t, []string{"n3"}, remote.AwaitAuth(ctx, before))

		required = true
		c.Restart(2)
		require.Error(t, readLocally.send(c.connect(2, "", nil)))
		c.requireClosed(2, c.sharedEtcd(2), "client", "etcd")
		c.Heal()
		time.Sleep(5 * time.Second)
		require.NoError(t, readLocally.send(c.connect(2, "writer", nil)))
	})
}

// Its log may end before the entry with the first user.
func TestAJoinedNodeThatNeverCaughtUpIsClosed(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newPlainCluster(t, 2, nil)
		joined := c.Add()
		c.SetLeader(0)
		c.Stop(joined) // A node in memory has no record of its users.
		c.addUsers()
		c.Isolate(joined)
		c.Restart(joined)
		require.Error(t, readLocally.send(c.connect(joined, "", nil)))
		c.requireClosed(joined, c.sharedEtcd(joined), "client", "etcd")
	})
}

func TestAUsersWatchMovesFromANodeWithoutALeader(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newPlainCluster(t, 3, nil)
		c.addUsers()
		writer := c.connect(2, "writer", c.sharedEtcd(2))
		for range 2 { // one that was open, and one that is resumed
			watching := watchOn(writer.ctx, t, writer.grpc, &pb.WatchCreateRequest{Key: key, StartRevision: 1})
			time.Sleep(time.Second)
			c.Isolate(2)
			time.Sleep(10 * time.Second)
			requireMoves(t, watching, "the watch")
		}
	})
}
