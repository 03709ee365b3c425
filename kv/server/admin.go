package server

import (
	"encoding/json"
	"fmt"
	"net"
	"net/http"

	"github.com/ledgerkv/ledgerkv/internal/api/rights"
	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/internal/serve/monitor"
	"github.com/ledgerkv/ledgerkv/kv/server/internal/profiles"
)

// Admin returns the HTTP handler of the admin port. [Options.AdminAccess] restricts the port's
// pages. On a node without TLS and users, bind the port to an address that only operators can reach.
// The handler can be used while the node is still being opened. It serves these paths:
//
//	/          a view of the whole cluster
//	/console/  keys, changes, streams, logs, leases, locks and backups; see AdminAccess.Data
//	/cluster   the view of the cluster as JSON
//	/healthz   503 with the problems that usually need an operator, or 200 if there are none: stalled event
//	           loops, a lost or cloned data directory, stopped or damaged replicas, and refused backups
//	/livez     503 with the problems that a restart may fix, or 200 if there are none: stalled event
//	           loops and stopped replicas, but not a group that could not be opened
//	/readyz    503 with the reasons why the node should get no requests, or 200 if there are none
//	           (with ?exclude=linearizable_read, those of kv.Host.Readable)
//	/metrics   Prometheus metrics
//	/status    the result of Server.Report as JSON
//	/debug/pprof/
//
// A user sees only the groups on which it has a right. Metrics and profiles need a right on all groups.
// Certificates identify callers only if the request's TLS field is set. By default, profiles are served
// only on connections to a loopback address.
func (s *Server) Admin() http.Handler {
	return s.adminPages(func(r *http.Request) bool {
		local, ok := r.Context().Value(http.LocalAddrContextKey).(*net.TCPAddr)
		return ok && local.IP.IsLoopback()
	})
}

// adminPages returns the handler of Admin. onLoopback reports whether a request has arrived at a loopback address.
func (s *Server) adminPages(onLoopback func(*http.Request) bool) *http.ServeMux {
	mux := http.NewServeMux()
	for pattern, page := range s.adminRoutes(onLoopback) {
		mux.Handle(pattern, page)
	}
	return mux
}

// adminRoutes returns the pages by their patterns. A test visits each one as a tenant.
func (s *Server) adminRoutes(onLoopback func(*http.Request) bool) map[string]http.HandlerFunc {
	routes := map[string]http.HandlerFunc{}
	monitored := s.monitor.HandlerFor(s.probeSight).ServeHTTP
	for path := range monitor.Probes {
		routes["GET "+path] = monitored
	}
	routes["GET /metrics"] = s.guard("metrics", s.checkMetrics, monitor.VerbMetrics, monitored)
	checkProfiles := func(r *http.Request) (int, error) { return s.checkProfiles(r, onLoopback(r)) }
	routes[profiles.Path] = s.guard("profiles", checkProfiles, monitor.VerbProfile, s.profilePages)
	for path, page := range map[string]func(http.ResponseWriter, *http.Request, rights.Sight){
		"/{$}": s.clusterPage, "/cluster": s.overview.ServeJSON, "/status": s.statusPage,
	} {
		routes["GET "+path] = func(w http.ResponseWriter, r *http.Request) {
			sight, status, refusal := s.checkStatus(r)
			if refusal != nil {
				s.refuseCaller(w, r, "status", rpc.VerbStatus, status, refusal)
				return
			}
			s.monitor.Request(monitor.Admin, rpc.VerbStatus, rpc.CodeOK)
			page(w, r, sight)
		}
	}
	if s.opts.AdminAccess.showsData() {
		routes["/console/"] = s.dataPages
		return routes
	}
	routes["/console/"] = func(w http.ResponseWriter, _ *http.Request) {
		s.refusePage(w, monitor.VerbOther, http.StatusForbidden,
			"the data pages are disabled (admin_access.data in the node's settings)")
	}
	if s.hasClusterSignIn() {
		routes["POST /console/signin"] = s.console.ServeHTTP
		routes["POST /console/signout"] = s.console.ServeHTTP
	}
	return routes
}

// consolePort names the admin port where it has the data pages.
const consolePort = "console"

// dataPages checks each connection, because a program may serve Admin on a listener that this package never sees.
func (s *Server) dataPages(w http.ResponseWriter, r *http.Request) {
	local, _ := r.Context().Value(http.LocalAddrContextKey).(net.Addr)
	if err := s.svc.AdmitAddress(consolePort, local, s.opts.TLS, s.opts.Insecure); err != nil {
		s.refusePage(w, monitor.VerbOther, http.StatusForbidden, err.Error())
		return
	}
	s.console.ServeHTTP(w, r)
}

func (s *Server) clusterPage(w http.ResponseWriter, r *http.Request, sight rights.Sight) {
	s.overview.ServePage(w, r, sight, s.console.ClusterFrame(r))
}

func (s *Server) statusPage(w http.ResponseWriter, r *http.Request, sight rights.Sight) {
	w.Header().Set("Content-Type", "application/json")
	out := json.NewEncoder(w)
	out.SetIndent("", "  ")
	_ = out.Encode(sight.Status(s.Report(r.Context()))) // fails only if the client is gone
}

// profilePages serves at most maxProfiles requests at a time.
func (s *Server) profilePages(w http.ResponseWriter, r *http.Request) {
	select {
	case s.profiles <- struct{}{}:
		defer func() { <-s.profiles }()
		s.monitor.Request(monitor.Admin, monitor.VerbProfile, rpc.CodeOK)
		profiles.Serve(w, r)
	default:
		reason := fmt.Sprintf("%d profiles are being taken: try again later", maxProfiles)
		s.refusePage(w, monitor.VerbProfile, http.StatusServiceUnavailable, reason)
	}
}

// refusePage answers a request of the admin port with an error, and counts it.
func (s *Server) refusePage(w http.ResponseWriter, verb rpc.Verb, status int, reason string) {
	code := rpc.CodeDenied
	if status == http.StatusServiceUnavailable {
		code = rpc.CodeBusy
	}
	s.countRefusal(verb, code)
	w.Header().Set("Cache-Control", "no-store")
	http.Error(w, reason, status)
}

func (s *Server) countRefusal(verb rpc.Verb, code rpc.Code) {
	s.monitor.Refused(monitor.Admin)
	s.monitor.Request(monitor.Admin, verb, code)
}
