package server

import (
	"cmp"
	"crypto/x509"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/ledgerkv/ledgerkv/internal/api/limits/budget"
	"github.com/ledgerkv/ledgerkv/internal/api/rights"
	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/internal/serve/monitor"
	"github.com/ledgerkv/ledgerkv/internal/serve/service"
	"github.com/ledgerkv/ledgerkv/internal/serve/web"
	"github.com/ledgerkv/ledgerkv/secure"
)

// Access selects who may view a page of the admin port. The zero value means AccessIdentity while
// the node requires TLS or the cluster has users, and AccessOpen otherwise. Profiles and the data
// pages have stricter defaults; see [AdminAccess].
type Access string

const (
	// AccessOpen allows anyone who can reach the port. The pages under /console/ can require a login
	// even with AccessOpen; see [AdminAccess.Data].
	AccessOpen Access = "open"
	// AccessIdentity allows callers that Options.Identify authenticates.
	AccessIdentity Access = "identity"
	// AccessOff disables the pages.
	AccessOff Access = "off"
)

// AdminAccess restricts the pages of the admin port. /healthz, /livez and /readyz are always open,
// because health probes do not authenticate. With TLS or users, they tell a caller who may not see
// the status only the codes of the problems.
type AdminAccess struct {
	// Profiles applies to /debug/pprof/. It defaults to AccessOff, unless the port listens on loopback.
	Profiles Access `json:"profiles,omitempty"`
	// Metrics applies to /metrics. Where that needs an identity, a user needs a right on all groups, as for
	// Profiles. The bearer token in $LEDGERKV_METRICS_TOKEN opens it too.
	Metrics Access `json:"metrics,omitempty"`
	// Status applies to three pages: / (the cluster page), /cluster and /status. Unless it is AccessOpen, they
	// show a user only the groups on which it has a right.
	Status Access `json:"status,omitempty"`
	// Data applies to the console's pages under /console/, which show keys, values and messages.
	// Data defaults to AccessOff. While the cluster has authentication
	// enabled, a viewer must log in as a user, even with AccessOpen. The viewer sees only what that
	// user may read. See docs/operations/console.md.
	Data Access `json:"data,omitempty"`
}

// Validate returns an error that lists all invalid fields. The error uses the field names of the
// server's configuration file, such as admin_access.metrics. AccessIdentity is valid only if
// canIdentify is true. Pass true if [Options.TLS] or [Options.Identify] is set.
func (a AdminAccess) Validate(canIdentify bool) error {
	var faults []error
	for _, part := range []struct {
		key    string
		access Access
	}{{"profiles", a.Profiles}, {"metrics", a.Metrics}, {"status", a.Status}, {"data", a.Data}} {
		switch part.access {
		case "", AccessOpen, AccessOff:
		case AccessIdentity:
			if !canIdentify {
				faults = append(faults, fmt.Errorf(
					"admin_access.%s: identity needs certificates to authenticate callers, but TLS is not configured: "+
						"set tls, or choose open or off", part.key))
			}
		default:
			faults = append(faults,
				fmt.Errorf("admin_access.%s: expected open, identity or off, found %q", part.key, part.access))
		}
	}
	return errors.Join(faults...)
}

// showsData reports whether the data pages are enabled.
func (a AdminAccess) showsData() bool { return a.Data == AccessOpen || a.Data == AccessIdentity }

// mayIdentify reports whether the pages can need the caller's identity.
func (a Access) mayIdentify() bool { return a == "" || a == AccessIdentity }

// identifies reports whether any page can need the caller's identity.
func (a AdminAccess) identifies() bool {
	return a.Profiles.mayIdentify() || a.Metrics.mayIdentify() || a.Status.mayIdentify() || a.showsData()
}

// port returns the admin port's TLS requirements for clients. It requests a client certificate only
// if necessary, since browsers then prompt their users to choose one.
func (a AdminAccess) port() secure.Port {
	if a.identifies() {
		return secure.ForAnybodyKnown
	}
	return secure.ForAnybody
}

// secured reports whether the node keeps out unknown callers. Users can appear at any time. A node
// that is moving to TLS still serves anyone at its client port, and its monitoring has yet to move.
func (s *Server) secured() bool { return !s.opts.TLS.TakesPlain() || s.svc.HadUsers() }

// check admits a caller to the pages of one setting, and returns what it may see there. key is the setting's name in
// the configuration.
func (s *Server) check(r *http.Request, key string, access Access) (_ rights.Sight, status int, refusal error) {
	switch {
	case access == AccessOff:
		return rights.Sight{}, http.StatusForbidden, refusePages(key, "this page is disabled")
	case access == AccessOpen, access == "" && !s.secured():
		return rights.SeesAll(), http.StatusOK, nil
	}
	user, err := s.identifyCaller(r)
	if err != nil {
		reason := strings.ReplaceAll(err.Error(), "\n", "; ")
		return rights.Sight{}, http.StatusUnauthorized, refusePages(key, "this page requires authentication: "+reason)
	}
	who := rpc.Credentials{Name: user}
	// Without its users, as after every restart, the node can't tell a tenant from the program's own user.
	if s.opts.Identify != nil && !s.svc.MayMissTenants() {
		if _, err := s.svc.Identify(who); err != nil { // It is the program's own user, with no rights to go by.
			return rights.SeesAll(), http.StatusOK, nil
		}
	}
	return s.svc.Sight(who), http.StatusOK, nil
}

func refusePages(key, reason string) error {
	return errors.New(reason + " (admin_access." + key + " in the node's settings)")
}

// checkUnfiltered is check for pages that name groups and consumers to all whom they admit.
func (s *Server) checkUnfiltered(r *http.Request, key string, access Access) (status int, refusal error) {
	sight, status, refusal := s.check(r, key, access)
	if refusal == nil && !sight.Details("") {
		return http.StatusForbidden, refusePages(key, `this page needs a right on all groups, such as "read *"`)
	}
	return status, refusal
}

// checkStatus admits any user, as the client port does for the same report.
func (s *Server) checkStatus(r *http.Request) (_ rights.Sight, status int, refusal error) {
	if !s.certificateSuffices(r) {
		return s.check(r, "status", s.opts.AdminAccess.Status)
	}
	shown := r.TLS.VerifiedChains[0][0]
	who := rpc.Credentials{Name: shown.Subject.CommonName}
	who.Node = slices.Contains(shown.ExtKeyUsage, x509.ExtKeyUsageServerAuth)
	return s.svc.Sight(who), http.StatusOK, nil
}

// certificateSuffices reports whether a request's certificate opens the status because the node can't check users.
// The report says how to end that state, so a certificate is enough, here as at the client port.
func (s *Server) certificateSuffices(r *http.Request) bool {
	if s.opts.AdminAccess.Status != "" || s.opts.Identify != nil || !s.svc.MissesUsers() {
		return false
	}
	_, err := web.CertifiedUser(r)
	return err == nil
}

func (s *Server) checkMetrics(r *http.Request) (status int, refusal error) {
	access := s.opts.AdminAccess.Metrics
	if access != AccessOff && s.metricsToken.matches(r) {
		return http.StatusOK, nil
	}
	status, refusal = s.checkUnfiltered(r, "metrics", access)
	if refusal != nil && access != AccessOff {
		refusal = fmt.Errorf("%w; a scraper can send the bearer token in the node's $%s", refusal, metricsTokenVariable)
	}
	return status, refusal
}

func (s *Server) checkProfiles(r *http.Request, onLoopback bool) (status int, refusal error) {
	access := s.opts.AdminAccess.Profiles
	if access == "" && !onLoopback {
		access = AccessOff
	}
	return s.checkUnfiltered(r, "profiles", access)
}

// probeSight returns the groups whose problems a health check may explain to a caller.
func (s *Server) probeSight(r *http.Request) rights.Sight {
	if !s.secured() {
		return rights.SeesAll()
	}
	sight, _, _ := s.checkStatus(r) // A caller that is refused sees none.
	return sight
}

// hasClusterSignIn reports whether viewers of the cluster page sign in as those of the console do.
func (s *Server) hasClusterSignIn() bool {
	return s.opts.Identify == nil && s.opts.AdminAccess.Status.mayIdentify()
}

// guard serves page only to the callers that check allows. key names the pages in the log.
func (s *Server) guard(key string, check monitor.PageCheck, verb rpc.Verb, page http.HandlerFunc) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if status, refusal := check(r); refusal != nil {
			s.refuseCaller(w, r, key, verb, status, refusal)
			return
		}
		page(w, r)
	}
}

// refuseCaller answers a request that has failed the check of its page.
func (s *Server) refuseCaller(
	w http.ResponseWriter, r *http.Request, key string, verb rpc.Verb, status int, refusal error,
) {
	if status == http.StatusUnauthorized {
		s.svc.Warn(service.Caller{Port: monitor.Admin, Address: r.RemoteAddr}, service.Denied, key, refusal.Error())
		if s.hasClusterSignIn() && s.console.OfferSignIn(w, r) {
			s.countRefusal(verb, rpc.CodeDenied)
			return
		}
		w.Header().Set("WWW-Authenticate", "Bearer")
	}
	s.refusePage(w, verb, status, refusal.Error())
}

// identifyCaller is Options.Identify or its default, in which a token takes precedence over a
// certificate, as it does at the client port.
func (s *Server) identifyCaller(r *http.Request) (user string, err error) {
	if s.opts.Identify != nil {
		return s.opts.Identify(r.WithContext(budget.Without(r.Context())))
	}
	if token := bearerToken(r); token != "" {
		return s.svc.Identify(rpc.Credentials{}.WithToken(token))
	}
	if given := r.Header.Get("Authorization"); given != "" {
		// The value is not shown: without a scheme, it is a credential.
		return "", errors.New("expected Authorization: Bearer TOKEN, found another kind")
	}
	if who, found := s.console.Session(r); found {
		return s.svc.Identify(who)
	}
	name, uncertified := web.CertifiedUser(r)
	user, err = s.svc.Identify(rpc.Credentials{Name: name})
	return user, cmp.Or(err, uncertified)
}

// bearerToken returns the token in a request's header, or "".
func bearerToken(r *http.Request) string {
	scheme, token, _ := strings.Cut(r.Header.Get("Authorization"), " ")
	if !strings.EqualFold(scheme, "Bearer") {
		return ""
	}
	return strings.TrimSpace(token)
}
