package server_test

import (
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/kv/server"
	"github.com/ledgerkv/ledgerkv/secure"
)

// withoutItsUsers returns the options of a node that must check users, and can't.
func withoutItsUsers(id *secure.Identity) server.Options {
	return server.Opening(server.Options{Logger: silent, TLS: id, RequireAuth: true, Users: "users-store",
		Groups: []server.Group{
			{ID: 1, Name: "users-store", Err: errors.New("damaged")},
			{ID: 2, Name: "tenant-acme", Err: errors.New("damaged")},
		}})
}

func TestACertificateOpensTheStatusWhileUsersCannotBeChecked(t *testing.T) {
	t.Parallel()
	a := newAuthority(t)
	opts := withoutItsUsers(a.node("n1"))
	at := "https://" + adminPort(t, opts)
	asNode := &http.Client{Transport: &http.Transport{TLSClientConfig: a.node("n2").ClientConfig()}}
	defer asNode.CloseIdleConnections()
	for _, path := range append([]string{"/readyz", "/healthz"}, statusPages...) {
		_, body := get(t, a.visitor("operator"), at+path, "")
		require.Contains(t, body, "users-store", path)
		require.Contains(t, body, "damaged", path)
		require.NotContains(t, body, "tenant-acme", "the certificate may be a tenant's")
		for _, trusted := range []*http.Client{a.visitor("cluster-secret"), asNode} {
			_, body = get(t, trusted, at+path, "")
			require.Contains(t, body, "tenant-acme", path)
		}
		_, body = get(t, a.visitor(""), at+path, "any-token")
		require.NotContains(t, body, "tenant-acme", path)
	}
	for _, path := range []string{"/metrics", "/debug/pprof/cmdline"} {
		code, _ := get(t, a.visitor("operator"), at+path, "")
		require.Equal(t, http.StatusUnauthorized, code, path)
	}

	opts.AdminAccess.Status = server.AccessIdentity
	code, _ := get(t, a.visitor("operator"), "https://"+adminPort(t, opts)+"/status", "")
	require.Equal(t, http.StatusUnauthorized, code, "an explicit setting always needs a user")
}

func TestIdentifyShowsNoTenantWhileUsersCannotBeChecked(t *testing.T) {
	t.Parallel()
	a := newAuthority(t)
	opts := withoutItsUsers(a.node("n1"))
	opts.Identify = func(*http.Request) (string, error) { return "maybe-a-tenant", nil }
	at := "https://" + adminPort(t, opts)
	for _, path := range append([]string{"/readyz", "/healthz"}, statusPages...) {
		_, body := get(t, a.visitor(""), at+path, "")
		require.Contains(t, body, "users-store", path)
		require.NotContains(t, body, "tenant-acme", path)
	}
	code, _ := get(t, a.visitor(""), at+"/metrics", "")
	require.Equal(t, http.StatusForbidden, code)
}

func TestAStrangerGetsNoStatusWhileUsersCannotBeChecked(t *testing.T) {
	t.Parallel()
	a := newAuthority(t)
	config := a.node("n1").ClientConfig()
	id, err := secure.Load(secure.Options{Config: config, OpenToClients: true})
	require.NoError(t, err)
	s, err := server.New(withoutItsUsers(id))
	require.NoError(t, err)
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	served := make(chan error, 1)
	go func() { served <- s.Serve(l) }()
	defer func() { require.NoError(t, errors.Join(s.Close(), <-served)) }()

	stranger, err := secure.Load(secure.Options{Config: &tls.Config{RootCAs: config.RootCAs}})
	require.NoError(t, err)
	var status rpc.NodeStatus
	askStatus := func(opts rpc.ConnOptions) error {
		conn, err := rpc.Dial(t.Context(), l.Addr().String(), opts)
		require.NoError(t, err)
		defer conn.Close()
		return conn.Call(t.Context(), "", rpc.VerbStatus, &rpc.Empty{}, &status)
	}
	require.NoError(t, askStatus(rpc.ConnOptions{Dial: id.Dial}))
	require.Len(t, status.Groups, 2)
	tenant, err := secure.Load(secure.Options{Config: a.visitor("acme").Transport.(*http.Transport).TLSClientConfig})
	require.NoError(t, err)
	require.NoError(t, askStatus(rpc.ConnOptions{Dial: tenant.Dial}))
	require.NotContains(t, fmt.Sprint(status), "tenant-acme")
	for _, token := range []string{"", "any-token"} {
		err := askStatus(rpc.ConnOptions{Dial: stranger.Dial, Token: token})
		require.ErrorContains(t, err, "needs the secret or a client certificate")
		require.NotContains(t, err.Error(), "tenant-acme")
	}
}
