package etcd

import (
	"context"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/status"

	"github.com/ledgerkv/ledgerkv/internal/api/limits/budget"
)

// The node is cut off, so each request is still in its first step when its caller ends it.
func TestALongRequestIsAnErrorOnlyIfItReachesItsDeadline(t *testing.T) {
	t.Parallel()
	for method, request := range map[string]any{
		"/etcdserverpb.Watch/Watch": &pb.WatchRequest{
			RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: &pb.WatchCreateRequest{Key: key}},
		},
		"/etcdserverpb.Lease/LeaseKeepAlive": &pb.LeaseKeepAliveRequest{ID: 1},
		"/etcdserverpb.Maintenance/Snapshot": &pb.SnapshotRequest{},
		"/" + electionService + "/Observe":   &leaderRequest{Name: key},
	} {
		t.Run(method, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newPlainCluster(t, 3, nil)
				follower := (c.Leader() + 1) % 3
				conn := c.sharedEtcd(follower)
				_, err := pb.NewKVClient(conn).Put(t.Context(), &pb.PutRequest{Key: key})
				require.NoError(t, err)
				c.Isolate(follower)
				both := strings.HasSuffix(method, "Watch") || strings.HasSuffix(method, "KeepAlive")
				send := func(cancelAfter time.Duration) {
					ctx, cancel := context.WithTimeout(t.Context(), 300*time.Millisecond)
					stream, err := conn.NewStream(ctx, &grpc.StreamDesc{ServerStreams: true, ClientStreams: both}, method)
					require.NoError(t, err)
					require.NoError(t, stream.SendMsg(request))
					time.Sleep(cancelAfter)
					cancel()
					time.Sleep(50 * time.Millisecond)
				}
				send(50 * time.Millisecond)
				require.Empty(t, c.etcdErrors(follower))
				send(time.Second)
				require.Len(t, c.etcdErrors(follower), 1)
			})
		})
	}
}

// canceledStream is a stream that its client has canceled.
type canceledStream struct {
	grpc.ServerStream
	ctx context.Context
}

func (s canceledStream) Context() context.Context { return s.ctx }
func (s canceledStream) RecvMsg(any) error        { return status.FromContextError(s.ctx.Err()).Err() }

// RecvMsg can notice a cancellation before that has reached the handler's context.
func TestACanceledStreamHasNotFailed(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	memory := budget.New(1 << 20).Conn(func() {})
	defer memory.Close()
	s := &heldStream{ServerStream: canceledStream{ctx: ctx}, ctx: t.Context(), incoming: memory.Hold(0)}
	s.fail = func(err error) { t.Errorf("the stream failed with %v", err) }
	require.Error(t, s.RecvMsg(&pb.WatchRequest{}))
}

// etcdErrors returns the series of the etcd port's errors at node i that are above zero.
func (c plainCluster) etcdErrors(i int) []string {
	page := httptest.NewRecorder()
	c.Host(i).Handler().ServeHTTP(page, httptest.NewRequest(http.MethodGet, "/metrics", nil))
	series := regexp.MustCompile(`(?m)^ledgerkv_port_errors_total\{port="etcd".*\} [1-9].*$`)
	return series.FindAllString(page.Body.String(), -1)
}
