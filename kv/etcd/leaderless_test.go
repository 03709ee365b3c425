package etcd

import (
	"context"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"github.com/ledgerkv/ledgerkv/internal/harness/behind"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/access"
)

// loseMajority stops all nodes but the first, and waits until that one has long been without a leader.
func loseMajority(c *behind.Cluster) {
	c.Crash(1)
	c.Crash(2)
	time.Sleep(10 * time.Second)
}

func withRequireLeader(ctx context.Context) context.Context {
	return metadata.AppendToOutgoingContext(ctx, rpctypes.MetadataRequireLeaderKey, rpctypes.MetadataHasLeader)
}

func TestStatusListsALostLeader(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := behind.Start(t, 0)
		_, conn := serveFirst(t, c)
		problems := func() []string {
			response, err := pb.NewMaintenanceClient(conn).Status(t.Context(), &pb.StatusRequest{})
			require.NoError(t, err)
			return response.Errors
		}
		require.Empty(t, problems())
		loseMajority(c)
		require.Equal(t, []string{"etcdserver: no leader"}, problems())
	})
}

func TestStatusNamesTheMemberOfAnAlarmByItsID(t *testing.T) {
	var st kv.Status
	st.DiskFull = true
	require.Equal(t, []string{"etcdserver: no leader", "memberID:42 alarm:NOSPACE"}, statusErrors(st, 42))
}

// statusOf returns the HTTP status of a request without a body.
func statusOf(s *Server, method, path string) int {
	page := httptest.NewRecorder()
	s.web.Handler.ServeHTTP(page, httptest.NewRequest(method, "http://localhost"+path, nil))
	return page.Code
}

func TestReadinessCanExcludeTheLeader(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := behind.Start(t, 0)
		s, _ := serveFirst(t, c)
		loseMajority(c)
		require.Equal(t, http.StatusServiceUnavailable, statusOf(s, http.MethodGet, "/readyz?exclude=non_learner"))
		require.Equal(t, http.StatusOK, statusOf(s, http.MethodGet, "/readyz?exclude=linearizable_read"))
	})
}

func TestOptionsIsAcceptedWithAndWithoutALeader(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := behind.Start(t, 0)
		s, _ := serveFirst(t, c)
		requireAccepted := func() {
			for _, path := range []string{"/", "/health", "/readyz", "/version", "/v3/kv/range"} {
				require.Equal(t, http.StatusOK, statusOf(s, http.MethodOptions, path), path)
			}
		}
		requireAccepted()
		require.Equal(t, http.StatusNotFound, statusOf(s, http.MethodGet, "/"))
		loseMajority(c)
		requireAccepted()
		require.Equal(t, http.StatusServiceUnavailable, statusOf(s, http.MethodGet, "/health"))
	})
}

// localCalls returns calls that a node can answer without a leader.
func localCalls(conn *grpc.ClientConn) map[string]func(context.Context) error {
	unary := func(method string, request, response any) func(context.Context) error {
		return func(ctx context.Context) error { return conn.Invoke(ctx, "/etcdserverpb."+method, request, response) }
	}
	return map[string]func(context.Context) error{
		"range":   unary("KV/Range", &pb.RangeRequest{Key: []byte("k"), Serializable: true}, &pb.RangeResponse{}),
		"members": unary("Cluster/MemberList", &pb.MemberListRequest{}, &pb.MemberListResponse{}),
		"status":  unary("Maintenance/Status", &pb.StatusRequest{}, &pb.StatusResponse{}),
		"alarms":  unary("Maintenance/Alarm", &pb.AlarmRequest{}, &pb.AlarmResponse{}),
		"range stream": func(ctx context.Context) error {
			stream, err := pb.NewKVClient(conn).RangeStream(ctx, &pb.RangeRequest{Key: []byte("k"), Serializable: true})
			if err == nil {
				_, err = stream.Recv()
			}
			return err
		},
	}
}

func TestCallsThatRequireALeaderFailAtOnceWithoutOne(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := behind.Start(t, 0)
		s, conn := serveFirst(t, c)
		for name, call := range localCalls(conn) {
			require.NoError(t, call(withRequireLeader(t.Context())), name)
		}
		loseMajority(c)
		required, cancel := context.WithTimeout(withRequireLeader(t.Context()), time.Second)
		defer cancel()
		for name, call := range localCalls(conn) {
			require.NoError(t, call(t.Context()), name)
			require.ErrorIs(t, call(required), rpctypes.ErrGRPCNoLeader, name)
		}
		_, err := pb.NewKVClient(conn).Put(required, &pb.PutRequest{Key: []byte("k")})
		require.ErrorIs(t, err, rpctypes.ErrGRPCNoLeader)

		dial := func(ctx context.Context, _, address string) (net.Conn, error) { return c.Link().Dial(ctx, address) }
		client := http.Client{Transport: &http.Transport{DialContext: dial, DisableKeepAlives: true}}
		url := "http://" + s.members(required)[0].Address + "/v3/cluster/member/list"
		request, err := http.NewRequestWithContext(required, http.MethodPost, url, strings.NewReader("{}"))
		require.NoError(t, err)
		request.Header.Set("Grpc-Metadata-Hasleader", "true")
		page, err := client.Do(request)
		require.NoError(t, err)
		defer page.Body.Close()
		body, err := io.ReadAll(page.Body)
		require.NoError(t, err)
		require.Equal(t, http.StatusServiceUnavailable, page.StatusCode)
		require.Contains(t, string(body), "etcdserver: no leader")
	})
}

func TestACallThatRequiresALeaderOutlastsAnElection(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := behind.Start(t, 0)
		s, conn := serveFirst(t, c)
		c.Crash(1)
		c.Crash(2)
		for s.group.Role().Leader != "" {
			time.Sleep(10 * time.Millisecond)
		}
		put := make(chan error)
		go func() {
			_, err := pb.NewKVClient(conn).Put(withRequireLeader(t.Context()), &pb.PutRequest{Key: []byte("k")})
			put <- err
		}()
		time.Sleep(100 * time.Millisecond)
		c.Restart(1)
		require.NoError(t, <-put)
	})
}

func TestReadinessWithoutTheLeaderNeedsSerializableReads(t *testing.T) {
	t.Parallel()
	for name, lose := range map[string]func(*testing.T, *behind.Cluster){
		"after a crash": func(_ *testing.T, c *behind.Cluster) {
			loseMajority(c)
			c.Crash(0)
			c.Restart(0)
		},
		"with users": func(t *testing.T, c *behind.Cluster) {
			root := access.User{Name: "root", Roles: []string{access.AdminRole}}
			_, err := c.Store(0).ChangeAccess(t.Context(), 0, access.SetUser(root))
			require.NoError(t, err)
			loseMajority(c)
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := behind.Start(t, 0)
				lose(t, c)
				s, _ := serveFirst(t, c)
				require.Equal(t, http.StatusServiceUnavailable,
					statusOf(s, http.MethodGet, "/readyz?exclude=linearizable_read"))
				require.Equal(t, http.StatusOK, statusOf(s, http.MethodGet, "/livez"))
				require.Equal(t, http.StatusOK, statusOf(s, http.MethodGet, "/health?serializable=true"))
			})
		})
	}
}
