package server_test

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"net"
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv/server"
)

// adminPort serves the admin port of a node that is being opened, and returns its address.
func adminPort(t *testing.T, opts server.Options, change ...func(*server.Server)) string {
	t.Helper()
	opts.Logger = silent
	s, err := server.New(server.Opening(opts))
	require.NoError(t, err)
	for _, c := range change {
		c(s)
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	served := make(chan error, 1)
	go func() { served <- s.ServeAdmin(l) }()
	t.Cleanup(func() {
		require.NoError(t, s.Close())
		require.NoError(t, <-served)
	})
	return l.Addr().String()
}

// get asks for a page as curl does.
func get(t *testing.T, visitor *http.Client, url, token string) (int, string) {
	t.Helper()
	r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, url, nil)
	require.NoError(t, err)
	if token != "" {
		r.Header.Set("Authorization", "Bearer "+token)
	}
	answer, err := visitor.Do(r)
	require.NoError(t, err)
	defer answer.Body.Close()
	body, err := io.ReadAll(answer.Body)
	require.NoError(t, err)
	return answer.StatusCode, string(body)
}

// visitor is a program that trusts the authority, with a certificate if it has a name.
func (a *authority) visitor(name string) *http.Client {
	a.t.Helper()
	config := &tls.Config{RootCAs: x509.NewCertPool()}
	require.True(a.t, config.RootCAs.AppendCertsFromPEM(a.cert))
	if name != "" {
		p, err := a.Client(name, time.Hour)
		require.NoError(a.t, err)
		pair, err := tls.X509KeyPair(p.Cert, p.Key)
		require.NoError(a.t, err)
		config.Certificates = []tls.Certificate{pair}
	}
	transport := &http.Transport{TLSClientConfig: config}
	a.t.Cleanup(transport.CloseIdleConnections)
	return &http.Client{Transport: transport}
}

// TestWhoGetsThePagesOfTheAdminPort: metrics require authentication, profiles are disabled, and
// probes are open.
func TestWhoGetsThePagesOfTheAdminPort(t *testing.T) {
	t.Parallel()
	a := newAuthority(t)
	at := "https://" + adminPort(t, server.Options{TLS: a.node("n1"),
		AdminAccess: server.AdminAccess{Profiles: server.AccessOff, Metrics: server.AccessIdentity}})
	probe, prometheus := a.visitor(""), a.visitor("prometheus")
	for _, path := range []string{"/healthz", "/livez"} {
		code, body := get(t, probe, at+path, "")
		require.Equal(t, http.StatusOK, code, body)
	}
	code, body := get(t, probe, at+"/readyz", "")
	require.Equal(t, http.StatusServiceUnavailable, code, "the node is being opened")
	require.NotContains(t, body, "admin_access")

	code, body = get(t, probe, at+"/metrics", "")
	require.Equal(t, http.StatusUnauthorized, code)
	require.Equal(t,
		"this page requires authentication: expected a client certificate of the cluster's authority, found none (admin_access.metrics in the node's settings)"+
			"; a scraper can send the bearer token in the node's $LEDGERKV_METRICS_TOKEN\n", body)
	code, body = get(t, prometheus, at+"/metrics", "")
	require.Equal(t, http.StatusOK, code, body)
	require.Contains(t, body, "ledgerkv_node_info")
	for _, path := range []string{"/debug/pprof/", "/debug/pprof/heap", "/debug/pprof/cmdline"} {
		code, body = get(t, prometheus, at+path, "")
		require.Equal(t, http.StatusForbidden, code)
		require.Equal(t, "this page is disabled (admin_access.profiles in the node's settings)\n", body)
	}

	stranger := newAuthority(t).visitor("prometheus")
	stranger.Transport.(*http.Transport).TLSClientConfig.RootCAs = probe.Transport.(*http.Transport).TLSClientConfig.RootCAs
	_, err := stranger.Get(at + "/metrics")
	require.ErrorContains(t, err, "unknown certificate authority")
}

// TestTokensForTheAdminPort: a program may know its users by something else than certificates.
func TestTokensForTheAdminPort(t *testing.T) {
	t.Parallel()
	known := func(r *http.Request) (string, error) {
		if r.Header.Get("Authorization") == "Bearer secret" {
			return "alice", nil
		}
		return "", errors.New("expected a token, found none that is known")
	}
	at := "http://" + adminPort(t,
		server.Options{Identify: known, AdminAccess: server.AdminAccess{Profiles: server.AccessIdentity,
			Metrics: server.AccessIdentity, Status: server.AccessIdentity}})
	for _, path := range []string{"/", "/cluster", "/status", "/metrics", "/debug/pprof/goroutine"} {
		code, body := get(t, http.DefaultClient, at+path, "wrong")
		require.Equal(t, http.StatusUnauthorized, code, path)
		require.Contains(t, body, "found none that is known (admin_access.")
		code, body = get(t, http.DefaultClient, at+path, "secret")
		require.Equal(t, http.StatusOK, code, body)
	}
}

// TestAdminAccessThatCantBe: invalid settings fail at startup, instead of refusing or allowing all
// callers.
func TestAdminAccessThatCantBe(t *testing.T) {
	t.Parallel()
	bad := server.AdminAccess{Profiles: "none", Metrics: server.AccessIdentity}
	_, err := server.New(server.Opening(server.Options{AdminAccess: bad}))
	require.ErrorContains(t, err, `admin_access.profiles: expected open, identity or off, found "none"`)
	require.ErrorContains(t, err,
		"admin_access.metrics: identity needs certificates to authenticate callers, but TLS is not configured: set tls, or choose open or off")
}
