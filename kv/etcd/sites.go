package etcd

import (
	"fmt"
	"net/http"

	"google.golang.org/grpc/codes"

	"github.com/ledgerkv/ledgerkv/internal/serve/monitor"
	"github.com/ledgerkv/ledgerkv/internal/serve/service"
	"github.com/ledgerkv/ledgerkv/internal/serve/web"
	"github.com/ledgerkv/ledgerkv/secure"
)

// connKey is the context key of an HTTP request's connection. It crosses from net/http's ConnContext to a handler.
type connKey struct{}

// refuseOtherSites keeps pages of other sites from using the port through a visitor's browser. It
// also sets the request's TLS state, which net/http can't see.
func (s *Server) refuseOtherSites(next http.Handler) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if secured, ok := r.Context().Value(connKey{}).(*secure.Conn); ok {
			r.TLS = secured.State()
		}
		reason := s.siteProblem(r)
		if reason == "" {
			next.ServeHTTP(w, r)
			return
		}
		s.refused()
		s.svc.Warn(service.Caller{Port: monitor.Etcd, Address: r.RemoteAddr}, service.Denied, "HTTP", reason)
		writeJSON(w, http.StatusForbidden, map[string]any{"code": codes.PermissionDenied, "message": reason})
	}
}

// siteProblem returns why a request may come from another site, or "".
func (s *Server) siteProblem(r *http.Request) string {
	switch {
	case web.FromOtherSite(r):
		return "the etcd port does not serve requests from other sites"
	case s.ownHosts().Match(r):
		return ""
	case r.Header.Get("Origin") == "" && s.hasUnknownNames():
		// All of the API uses POST, with which a browser always sends Origin.
		return ""
	}
	return fmt.Sprintf("without TLS, expected an IP address, localhost or the host name in the node's settings, "+
		"found the host %.80q; programs other than browsers can use any name with --insecure", r.Host)
}

// ownHosts returns the names that the node advertises.
func (s *Server) ownHosts() web.Hosts {
	s.mu.Lock()
	address := s.address
	s.mu.Unlock()
	n := s.store.Host().Options().Node
	return web.HostsOf(address, n.Client, n.Listen)
}

// hasUnknownNames reports whether the port is meant for other machines, which may know it under any
// name, such as that of a Kubernetes service.
func (s *Server) hasUnknownNames() bool {
	return s.opts.Insecure || s.reachable.Load() || s.svc.HadUsers()
}
