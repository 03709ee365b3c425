package server

import (
	"errors"
	"fmt"
	"net/http"
	"strings"

	"github.com/ledgerkv/ledgerkv/internal/api/budget"
	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/internal/serve/monitor"
	"github.com/ledgerkv/ledgerkv/internal/serve/service"
	"github.com/ledgerkv/ledgerkv/secure"
)

// Access selects who may view a page of the admin port.
type Access string

const (
	// AccessOpen allows anyone who can reach the port. It is the default, except for the pages
	// under /console/. Those pages can require a login even with AccessOpen; see
	// [AdminAccess.Data].
	AccessOpen Access = "open"
	// AccessIdentity allows callers that Options.Identify authenticates.
	AccessIdentity Access = "identity"
	// AccessOff disables the pages.
	AccessOff Access = "off"
)

// AdminAccess restricts the pages of the admin port. /healthz, /livez and /readyz are always open,
// because health probes do not authenticate.
type AdminAccess struct {
	// Profiles applies to /debug/pprof/.
	Profiles Access `json:"profiles,omitempty"`
	// Metrics applies to /metrics.
	Metrics Access `json:"metrics,omitempty"`
	// Status applies to three pages: / (the cluster page), /cluster and /status.
	Status Access `json:"status,omitempty"`
	// Data applies to the console's pages under /console/, which show keys, values and messages.
	// Unlike the other fields, Data defaults to AccessOff. While the cluster has authentication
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

// identifies reports whether any page needs the caller's identity.
func (a AdminAccess) identifies() bool {
	return a.Profiles == AccessIdentity || a.Metrics == AccessIdentity || a.Status == AccessIdentity || a.showsData()
}

// port returns the admin port's TLS requirements for clients. It requests a client certificate only
// if necessary, since browsers then prompt their users to choose one.
func (a AdminAccess) port() secure.Port {
	if a.identifies() {
		return secure.ForAnybodyKnown
	}
	return secure.ForAnybody
}

// guard serves page only to the callers that access allows. key is the setting's name in the
// configuration.
func (s *Server) guard(key string, access Access, verb rpc.Verb, page http.HandlerFunc) http.HandlerFunc {
	setting := " (admin_access." + key + " in the node's settings)"
	return func(w http.ResponseWriter, r *http.Request) {
		if access == AccessOff {
			s.refusePage(w, verb, http.StatusForbidden, "this page is disabled"+setting)
			return
		}
		if access == AccessIdentity {
			if _, err := s.identifyCaller(r); err != nil {
				s.svc.Warn(service.Caller{Port: monitor.Admin, Address: r.RemoteAddr}, service.Denied, key, err.Error())
				w.Header().Set("WWW-Authenticate", "Bearer")
				reason := "this page requires authentication: " + strings.ReplaceAll(err.Error(), "\n", "; ")
				s.refusePage(w, verb, http.StatusUnauthorized, reason+setting)
				return
			}
		}
		page(w, r)
	}
}

// identifyCaller is Options.Identify or its default, in which a token takes precedence over a
// certificate, as it does at the client port.
func (s *Server) identifyCaller(r *http.Request) (user string, err error) {
	if s.opts.Identify != nil {
		return s.opts.Identify(r.WithContext(budget.Without(r.Context())))
	}
	var who rpc.Credentials
	if given := r.Header.Get("Authorization"); given == "" {
		if who.Name, err = CertifiedUser(r); err != nil {
			return "", err
		}
	} else if scheme, token, _ := strings.Cut(given, " "); strings.EqualFold(scheme, "Bearer") &&
		strings.TrimSpace(token) != "" {
		who = who.WithToken(strings.TrimSpace(token))
	} else {
		return "", fmt.Errorf("expected Authorization: Bearer TOKEN, found another kind: %.20q", scheme)
	}
	return s.svc.Identify(who)
}

// CertifiedUser returns the common name of the client's certificate. It fails if the client
// presented no certificate from the cluster's certificate authority.
func CertifiedUser(r *http.Request) (user string, err error) {
	if r.TLS == nil || len(r.TLS.VerifiedChains) == 0 {
		return "", errors.New("expected a client certificate of the cluster's authority, found none")
	}
	return r.TLS.VerifiedChains[0][0].Subject.CommonName, nil
}
