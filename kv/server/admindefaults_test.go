package server_test

import (
	"errors"
	"net"
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/access"
	"github.com/ledgerkv/ledgerkv/kv/server"
)

var statusPages = []string{"/", "/cluster", "/status"}

func withAccess(a server.AdminAccess) func(*kv.HostOptions, *server.PortOptions) {
	return func(_ *kv.HostOptions, p *server.PortOptions) { p.AdminAccess = a }
}

func TestTheFirstUserClosesTheAdminPages(t *testing.T) {
	s := newSite(t, withAccess(server.AdminAccess{}))
	pages := append([]string{"/metrics"}, statusPages...)
	for _, page := range pages {
		s.get(http.StatusOK, page)
	}
	s.addUsers()
	for _, page := range pages {
		for given, status := range map[string]int{
			"": 401, "Bearer ": 401, "Bearer wrong": 401, "alice-token": 401, "Bearer root-token": 200,
		} {
			s.header.Set("Authorization", given)
			require.NotContains(t, s.get(status, page), "alice-token")
		}
	}
	require.HTTPSuccess(t, s.host.Handler().ServeHTTP, "GET", "/metrics", nil)
}

func TestExplicitlyOpenPagesStayOpen(t *testing.T) {
	s := newSite(t, withAccess(server.AdminAccess{Metrics: server.AccessOpen}))
	s.addUsers()
	s.get(http.StatusOK, "/metrics")
	s.get(http.StatusUnauthorized, "/status")
}

func TestTheClusterPageHasASignInWithoutTheDataPages(t *testing.T) {
	s := newSite(t, withAccess(server.AdminAccess{}))
	s.addUsers()
	require.Contains(t, s.get(http.StatusUnauthorized, "/?all"), `name="next" value="/?all"`)
	require.NotContains(t, s.request("/", nil).Body.String(), "/console/keys")
	for next, want := range map[string]string{"/?all": "/?all", "//other.test/": "/"} {
		w := s.request("/console/signin", url.Values{"secret": {"alice-token"}, "next": {next}})
		require.Equal(t, want, w.Header().Get("Location"))
		cookie := w.Result().Cookies()[0]
		require.Equal(t, "/", cookie.Path)
		s.header.Set("Cookie", cookie.Name+"="+cookie.Value)
	}
	for _, page := range statusPages {
		s.get(http.StatusOK, page)
	}
	s.get(http.StatusForbidden, "/console/keys")
	s.changeAccess(access.RemoveUser("alice"))
	s.get(http.StatusUnauthorized, "/status")
}

func TestHealthChecksNameNoStoreToAStranger(t *testing.T) {
	t.Parallel()
	a := newAuthority(t)
	at := "https://" + adminPort(t, server.Options{TLS: a.node("n1"),
		Groups: []server.Group{{ID: 1, Name: "tenant-acme", Err: errors.New("damaged")}}})
	for path, want := range map[string]string{
		"/healthz":                          "replica_stopped\n",
		"/readyz?verbose":                   "starting\nreplica_stopped\ncertificate\n",
		"/readyz?exclude=linearizable_read": "the node serves no local reads\n",
	} {
		code, body := get(t, a.visitor(""), at+path, "")
		require.Equal(t, http.StatusServiceUnavailable, code)
		require.Equal(t, want, body)
		code, body = get(t, a.visitor("operator"), at+path, "")
		require.Equal(t, http.StatusServiceUnavailable, code)
		require.Contains(t, body, "tenant-acme")
	}
}

func TestProfilesAreOffExceptOnLoopback(t *testing.T) {
	t.Parallel()
	for _, test := range []struct {
		host   string
		access server.Access
		want   int
	}{{"127.0.0.1", "", 200}, {"0.0.0.0", "", 403}, {"0.0.0.0", server.AccessOpen, 200}} {
		opts := server.Options{Logger: silent, AdminAccess: server.AdminAccess{Profiles: test.access}}
		s, err := server.New(server.Opening(opts))
		require.NoError(t, err)
		l, err := net.Listen("tcp", test.host+":0")
		require.NoError(t, err)
		served := make(chan error, 1)
		go func() { served <- s.ServeAdmin(l) }()
		_, port, _ := net.SplitHostPort(l.Addr().String())
		code, body := get(t, http.DefaultClient, "http://127.0.0.1:"+port+"/debug/pprof/cmdline", "")
		require.NoError(t, s.Close())
		require.NoError(t, <-served)
		require.Equal(t, test.want, code, "%+v: %s", test, body)
	}
}

func TestTheMetricsTokenOpensOnlyTheMetrics(t *testing.T) {
	const token = "a-token-for-prometheus"
	t.Setenv("LEDGERKV_METRICS_TOKEN", token+"\n")
	a := newAuthority(t)
	at := "https://" + adminPort(t, server.Options{TLS: a.node("n1"), AdminAccess: server.AdminAccess{Data: server.AccessOpen}})
	for given, want := range map[string]int{token: 200, token + "x": 401, "": 401} {
		code, body := get(t, a.visitor(""), at+"/metrics", given)
		require.Equal(t, want, code, body)
	}
	for _, path := range append([]string{"/debug/pprof/cmdline", "/console/keys"}, statusPages...) {
		code, _ := get(t, a.visitor(""), at+path, token)
		require.Equal(t, http.StatusUnauthorized, code, path)
	}
	at = "http://" + adminPort(t, server.Options{AdminAccess: server.AdminAccess{Metrics: server.AccessOff}})
	code, _ := get(t, http.DefaultClient, at+"/metrics", token)
	require.Equal(t, http.StatusForbidden, code)

	for _, unfit := range []string{"s3cret", "two words that are long enough", strings.Repeat("x", 1025)} {
		t.Setenv("LEDGERKV_METRICS_TOKEN", unfit)
		_, err := server.New(server.Opening(server.Options{}))
		require.ErrorContains(t, err, "$LEDGERKV_METRICS_TOKEN: expected 16 to 1024")
		require.NotContains(t, err.Error(), unfit)
	}
}
