package etcd

import (
	"cmp"
	"context"
	"io"
	"net/http"
	"time"

	"google.golang.org/grpc/health/grpc_health_v1"

	"github.com/ledgerkv/ledgerkv/internal/base/clock"
	"github.com/ledgerkv/ledgerkv/internal/node/bridge"
	"github.com/ledgerkv/ledgerkv/internal/serve/monitor"
	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
)

// problem returns a failed check of the store or its node of at least the given level, or "".
func (s *Server) problem(level monitor.Level) string {
	return s.monitor.EtcdProblem(s.group.Name(), level)
}

// serializableProblem returns why the port can't serve serializable reads, or "".
func (s *Server) serializableProblem() string {
	if problem := s.problem(monitor.Unhealthy); problem != "" {
		return problem
	}
	if kvmachine.Readable(bridge.Group(s.group)) != nil || s.svc.ReadsNeedLeader(s.group.Name()) {
		return cmp.Or(s.problem(monitor.Unready), "REPLICA BEHIND")
	}
	return ""
}

// reportHealth keeps gRPC's health service up to date until ctx is done.
func (s *Server) reportHealth(ctx context.Context) {
	for clock.Sleep(ctx, time.Second) == nil {
		s.updateHealth()
	}
}

func (s *Server) updateHealth() {
	state := grpc_health_v1.HealthCheckResponse_SERVING
	if s.problem(monitor.Unready) != "" {
		state = grpc_health_v1.HealthCheckResponse_NOT_SERVING
	}
	s.health.SetServingStatus("", state)
}

// serveHealth adds etcd's pages for probes.
func (s *Server) serveHealth(mux *http.ServeMux) {
	mux.HandleFunc("GET /health", func(w http.ResponseWriter, r *http.Request) {
		level := monitor.Unready
		if r.URL.Query().Get("serializable") == "true" {
			level = monitor.Unhealthy
		}
		if problem := s.problem(level); problem != "" {
			writeJSON(w, http.StatusServiceUnavailable, map[string]string{"health": "false", "reason": problem})
			return
		}
		writeJSON(w, http.StatusOK, map[string]string{"health": "true", "reason": ""})
	})
	for _, path := range []string{"/readyz", "/livez"} {
		mux.HandleFunc("GET "+path, func(w http.ResponseWriter, r *http.Request) {
			problem := s.problem(monitor.Probes[path])
			if path == "/readyz" && monitor.ExcludesLeader(r) {
				problem = s.serializableProblem()
			}
			if problem != "" {
				http.Error(w, problem, http.StatusServiceUnavailable)
				return
			}
			_, _ = io.WriteString(w, "ok\n") // fails only if the client is gone
		})
	}
}
