package etcd

import (
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/health/grpc_health_v1"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
	"github.com/ledgerkv/ledgerkv/node"
)

func TestANewServerWithoutALeaderIsNotServing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := kvtest.New(t, 3)
		c.Crash(1)
		c.Crash(2)
		time.Sleep(time.Minute)
		s, err := New(Options{Store: c.Store(0)})
		require.NoError(t, err)
		defer s.Close()
		state, err := s.health.Check(t.Context(), &grpc_health_v1.HealthCheckRequest{})
		require.NoError(t, err)
		require.Equal(t, grpc_health_v1.HealthCheckResponse_NOT_SERVING, state.Status)
	})
}

func TestProbesFailWhileALoopOfTheNodeHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		hang := make(chan chan struct{}, 1)
		c := kvtest.NewWith(t, 1, kvtest.Options{Configure: func(_ int, opts *kv.HostOptions) {
			opts.Node.Hooks.Flushed = func(node.GroupID, int, time.Duration) {
				select {
				case resume := <-hang:
					<-resume
				default:
				}
			}
		}})
		s, err := New(Options{Store: c.Store(0)})
		require.NoError(t, err)
		defer s.Close()
		mux := http.NewServeMux()
		s.serveHealth(mux)
		requireProbes := func(status int, body string) {
			t.Helper()
			for _, path := range []string{"/livez", "/readyz", "/health", "/health?serializable=true"} {
				page := httptest.NewRecorder()
				mux.ServeHTTP(page, httptest.NewRequest(http.MethodGet, path, nil))
				require.Equal(t, status, page.Code, path)
				require.Contains(t, page.Body.String(), body, path)
			}
		}
		time.Sleep(time.Second)
		requireProbes(http.StatusOK, "")

		func() {
			resume := make(chan struct{})
			defer close(resume)
			hang <- resume
			go c.Log(0).Append(t.Context(), []byte("entry")) // The store's own group is idle.
			time.Sleep(time.Minute)
			require.ErrorContains(t, c.Host(0).Healthy(), "has stalled")
			requireProbes(http.StatusServiceUnavailable, "NODE STALLED")
		}()
		time.Sleep(time.Minute)
		requireProbes(http.StatusOK, "")
	})
}
