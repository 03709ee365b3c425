package etcd

import (
	"context"
	"net"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"

	"github.com/ledgerkv/ledgerkv/internal/harness/behind"
	"github.com/ledgerkv/ledgerkv/kv"
)

// serveFirst serves the etcd port of a cluster's first node, and connects to it.
func serveFirst(t *testing.T, c *behind.Cluster) (*Server, *grpc.ClientConn) {
	port := c.Listen(0, 2379)
	s, err := New(Options{Store: c.Store(0)})
	require.NoError(t, err)
	go s.Serve(port)
	t.Cleanup(func() { s.Close() })
	conn, err := grpc.NewClient("passthrough:///"+port.Addr().String(), grpc.WithContextDialer(c.Link().Dial),
		grpc.WithTransportCredentials(insecure.NewCredentials()))
	require.NoError(t, err)
	t.Cleanup(func() { conn.Close() })
	return s, conn
}

// endOf returns a channel that receives the error with which a stream ends.
func endOf[T any](next func() (T, error)) <-chan error {
	ended := make(chan error, 1)
	go func() {
		for {
			if _, err := next(); err != nil {
				ended <- err
				return
			}
		}
	}()
	return ended
}

func watchOn(ctx context.Context, t *testing.T, conn *grpc.ClientConn, r *pb.WatchCreateRequest) <-chan error {
	stream, err := pb.NewWatchClient(conn).Watch(ctx)
	require.NoError(t, err)
	require.NoError(t, stream.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: r}}))
	return endOf(stream.Recv)
}

// requireMoves requires that a stream has ended with an error after which etcd's clients continue at
// another member.
func requireMoves(t *testing.T, ended <-chan error, what string) {
	t.Helper()
	require.Len(t, ended, 1, "%s is still open", what)
	err := <-ended
	require.Equal(t, codes.Unavailable, status.Code(err), "%s: %v", what, err)
	require.NotErrorIs(t, err, rpctypes.ErrGRPCNoLeader, "%s: that would end it for good", what)
}

func TestStreamsEndAndProbesFailOnAReplicaThatIsBehind(t *testing.T) {
	behind.Each(t, func(t *testing.T, c *behind.Cluster, f behind.Fault) {
		ctx := t.Context()
		s, conn := serveFirst(t, c)
		probe := func(path string) int {
			mux, page := http.NewServeMux(), httptest.NewRecorder()
			s.serveHealth(mux)
			mux.ServeHTTP(page, httptest.NewRequest(http.MethodGet, path, nil))
			return page.Code
		}
		q := queue{&keys{Server: s}}
		_, err := q.lock(ctx, &lockRequest{Name: []byte("job")})
		require.NoError(t, err)
		require.NoError(t, c.Store(1).GrantID(ctx, 7, time.Hour))
		locking := endOf(func() (*lockResponse, error) {
			return q.lock(ctx, &lockRequest{Name: []byte("job"), Lease: 7})
		})
		watching := watchOn(ctx, t, conn, &pb.WatchCreateRequest{Key: []byte("missed")})
		renewals, err := pb.NewLeaseClient(conn).LeaseKeepAlive(ctx)
		require.NoError(t, err)
		renewing := endOf(renewals.Recv)
		time.Sleep(5 * time.Second)
		require.Zero(t, len(locking)+len(watching)+len(renewing), "the replica is healthy")
		require.Equal(t, http.StatusOK, probe("/readyz"))

		f.Begin(c)
		c.Write("missed")
		time.Sleep(5 * time.Second)
		requireMoves(t, watching, "the watch")
		requireMoves(t, renewing, "the keep-alive stream")
		require.Equal(t, http.StatusServiceUnavailable, probe("/readyz"))
		require.Equal(t, http.StatusServiceUnavailable, probe("/health"))

		watching = watchOn(ctx, t, conn, &pb.WatchCreateRequest{Key: []byte("missed")})
		time.Sleep(10 * time.Second)
		requireMoves(t, watching, "a later watch")
		require.Len(t, locking, 1, "the lock waiter")
		require.Equal(t, codes.Unavailable, status.Code(<-locking))
	})
}

// etcd's Go client hides the reason for which a single watch is canceled, so the stream ends.
func TestTooManyPreviousValuesEndTheStream(t *testing.T) {
	t.Parallel()
	ctx, store, value := t.Context(), openStore(t, kv.BTree), make([]byte, 4_000_000)
	for i := range byte(17) {
		_, err := store.Put(ctx, []byte{'k', i}, value)
		require.NoError(t, err)
	}
	_, err := store.DeletePrefix(ctx, []byte("k"))
	require.NoError(t, err)
	s, err := New(Options{Store: store})
	require.NoError(t, err)
	defer s.Close()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	go s.Serve(l)
	conn, err := grpc.NewClient(l.Addr().String(), grpc.WithTransportCredentials(insecure.NewCredentials()))
	require.NoError(t, err)
	defer conn.Close()
	err = <-watchOn(ctx, t, conn, &pb.WatchCreateRequest{Key: []byte("k"), RangeEnd: []byte("l"), PrevKv: true,
		StartRevision: outRevision(18)})
	require.Equal(t, codes.ResourceExhausted, status.Code(err))
	require.ErrorContains(t, err, "without previous values")
}
