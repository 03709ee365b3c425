package etcd

import (
	"errors"
	"net/http"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/internal/node/bridge"
	"github.com/ledgerkv/ledgerkv/internal/serve/monitor"
	"github.com/ledgerkv/ledgerkv/internal/serve/service"
	"github.com/ledgerkv/ledgerkv/internal/serve/web"
)

// serveMetrics adds /metrics, for the callers who may see that page of the admin port.
func (s *Server) serveMetrics(mux *http.ServeMux) {
	s.methods.metrics.Store, s.methods.metrics.MemberID = bridge.Group(s.group), idOf
	page := s.monitor.EtcdHandler(&s.methods.metrics)
	mux.HandleFunc("GET /metrics", func(w http.ResponseWriter, r *http.Request) {
		// If this fails, so does the write.
		_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(transferTimeout))
		code, refusal := s.checkMetrics(r)
		if refusal == nil {
			s.monitor.Request(monitor.Etcd, monitor.VerbMetrics, rpc.CodeOK)
			page.ServeHTTP(w, r)
			return
		}
		s.monitor.Request(monitor.Etcd, monitor.VerbMetrics, rpc.CodeDenied)
		if code == http.StatusUnauthorized {
			s.svc.Warn(service.Caller{Port: monitor.Etcd, Address: r.RemoteAddr},
				service.Denied, "metrics", refusal.Error())
			w.Header().Set("WWW-Authenticate", "Bearer")
		}
		http.Error(w, refusal.Error(), code)
	})
}

// checkMetrics is a monitor.PageCheck.
func (s *Server) checkMetrics(r *http.Request) (status int, refusal error) {
	if check := s.monitor.MetricsAccess(); check != nil {
		return check(r)
	}
	if s.svc.HadUsers() {
		return http.StatusUnauthorized, errors.New("the cluster has users, and this port needs server.Frontend to identify them")
	}
	if _, err := web.CertifiedUser(r); err != nil && !s.opts.TLS.TakesPlain() {
		return http.StatusUnauthorized, err
	}
	return http.StatusOK, nil
}

// streamKind returns a stream's label grpc_type.
func streamKind(d grpc.StreamDesc) string {
	if d.ClientStreams {
		return "bidi_stream"
	}
	return "server_stream"
}

// count records the end of a call, with the code that gRPC sends for its error.
func (m *method) count(start time.Time, err *error) {
	code := codes.OK
	if *err != nil {
		if code = status.Code(*err); code == codes.Unknown {
			code = status.FromContextError(*err).Code()
		}
	}
	m.calls.End(start, uint32(code))
}
