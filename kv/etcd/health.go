package etcd

import (
	"context"
	"errors"
	"io"
	"net/http"
	"time"

	"google.golang.org/grpc/health/grpc_health_v1"

	"github.com/ledgerkv/ledgerkv/kv"
)

// storeStopped is the problem that ends serializable reads, too.
const storeStopped = "STORE STOPPED"

// problem says why this node can't serve linearizable requests; empty if it can.
func (s *Server) problem() string {
	_, behind := s.group.NoSpace()
	switch role := s.group.Role(); {
	case role.Err != nil || s.group.Serving() != nil:
		return storeStopped
	case behind:
		return "ALARM NOSPACE"
	case role.Leader == "":
		return "RAFT NO LEADER"
	case errors.Is(s.group.KeepingUp(), kv.ErrBehind):
		return "REPLICA BEHIND"
	case !s.replayed():
		return "REPLAYING LOG"
	}
	return ""
}

// replayed reports whether the replica has applied all that it had applied before its restart.
// Until then it serves no reads. It does not block.
func (s *Server) replayed() bool {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	return s.group.WaitReplayed(ctx) == nil
}

// reportHealth keeps gRPC's health service up to date until ctx is done.
func (s *Server) reportHealth(ctx context.Context) {
	ticker := time.NewTicker(time.Second)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		}
		state := grpc_health_v1.HealthCheckResponse_SERVING
		if s.problem() != "" {
			state = grpc_health_v1.HealthCheckResponse_NOT_SERVING
		}
		s.health.SetServingStatus("", state)
	}
}

// serveHealth adds etcd's pages for probes.
func (s *Server) serveHealth(mux *http.ServeMux) {
	mux.HandleFunc("GET /health", func(w http.ResponseWriter, r *http.Request) {
		if problem := s.problem(); problem == storeStopped || problem != "" && r.URL.Query().Get("serializable") != "true" {
			writeJSON(w, http.StatusServiceUnavailable, map[string]string{"health": "false", "reason": problem})
			return
		}
		writeJSON(w, http.StatusOK, map[string]string{"health": "true", "reason": ""})
	})
	probe := func(w http.ResponseWriter, good bool) {
		if !good {
			http.Error(w, s.problem(), http.StatusServiceUnavailable)
			return
		}
		_, _ = io.WriteString(w, "ok\n") // the client has gone
	}
	mux.HandleFunc("GET /readyz", func(w http.ResponseWriter, _ *http.Request) { probe(w, s.problem() == "") })
	mux.HandleFunc("GET /livez", func(w http.ResponseWriter, _ *http.Request) { probe(w, s.group.Role().Err == nil) })
}
