package server_test

import (
	"crypto/tls"
	"errors"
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
	return server.Opening(server.Options{Logger: silent, TLS: id, RequireAuth: true,
		Groups: []server.Group{{ID: 1, Name: "tenant-acme", Err: errors.New("damaged")}}})
}

func TestACertificateOpensTheStatusWhileUsersCannotBeChecked(t *testing.T) {
	t.Parallel()
	a := newAuthority(t)
	opts := withoutItsUsers(a.node("n1"))
	at := "https://" + adminPort(t, opts)
	for _, path := range append([]string{"/readyz", "/healthz"}, statusPages...) {
		_, body := get(t, a.visitor("operator"), at+path, "")
		require.Contains(t, body, "tenant-acme", path)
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

func TestAStrangerGetsNoStatusWhileUsersCannotBeChecked(t *testing.T) {
	t.Parallel()
	config := newAuthority(t).node("n1").ClientConfig()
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
	askStatus := func(opts rpc.ConnOptions) error {
		conn, err := rpc.Dial(t.Context(), l.Addr().String(), opts)
		require.NoError(t, err)
		defer conn.Close()
		return conn.Call(t.Context(), "", rpc.VerbStatus, &rpc.Empty{}, &rpc.NodeStatus{})
	}
	require.NoError(t, askStatus(rpc.ConnOptions{Dial: id.Dial}))
	for _, token := range []string{"", "any-token"} {
		err := askStatus(rpc.ConnOptions{Dial: stranger.Dial, Token: token})
		require.ErrorContains(t, err, "needs the secret or a client certificate")
		require.NotContains(t, err.Error(), "tenant-acme")
	}
}
