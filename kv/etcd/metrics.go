package etcd

import (
	"net/http"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/internal/serve/monitor"
	"github.com/ledgerkv/ledgerkv/internal/serve/service"
	"github.com/ledgerkv/ledgerkv/secure"
)

// connKey is the context key of an HTTP request's connection. It crosses from net/http's ConnContext to a handler.
type connKey struct{}

// serveMetrics adds /metrics. As in etcd it needs no user, only the certificate that the port may
// require. But a node that restricts the admin port's /metrics restricts this one, too.
func (s *Server) serveMetrics(mux *http.ServeMux) {
	s.methods.metrics.Store, s.methods.metrics.MemberID = s.group, idOf
	page := s.monitor.EtcdHandler(&s.methods.metrics)
	mux.HandleFunc("GET /metrics", func(w http.ResponseWriter, r *http.Request) {
		// If this fails, so does the write.
		_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(transferTimeout))
		if secured, ok := r.Context().Value(connKey{}).(*secure.Conn); ok {
			r.TLS = secured.State()
		}
		code, refusal := s.monitor.MetricsAccess(r)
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
