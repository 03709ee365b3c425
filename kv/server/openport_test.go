package server_test

import (
	"context"
	"net"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/base/listen"
	"github.com/ledgerkv/ledgerkv/kv/server"
)

// everywhere is a closed listener that says it is on every interface.
type everywhere struct{}

func (everywhere) Accept() (net.Conn, error) { return nil, net.ErrClosed }
func (everywhere) Close() error              { return nil }
func (everywhere) Addr() net.Addr            { return &net.TCPAddr{IP: net.IPv4zero} }

func newServerWithoutNode(t *testing.T, opts server.Options) *server.Server {
	opts.Logger = silent
	s, err := server.New(server.Opening(opts))
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, s.Close()) })
	return s
}

func TestAServerWithoutTLSRefusesAListenerOffLoopback(t *testing.T) {
	t.Parallel()
	data := server.AdminAccess{Data: server.AccessOpen}
	s := newServerWithoutNode(t, server.Options{AdminAccess: data})
	require.ErrorIs(t, s.Serve(everywhere{}), listen.ErrUnprotected)
	require.ErrorIs(t, s.ServeAdmin(everywhere{}), listen.ErrUnprotected)
	require.ErrorIs(t, newServerWithoutNode(t, server.Options{}).ServeAdmin(everywhere{}), net.ErrClosed)
	for _, opts := range []server.Options{
		{AdminAccess: data, Insecure: true}, {AdminAccess: data, TLS: newAuthority(t).node("n1")},
	} {
		s := newServerWithoutNode(t, opts)
		require.ErrorIs(t, s.Serve(everywhere{}), net.ErrClosed)
		require.ErrorIs(t, s.ServeAdmin(everywhere{}), net.ErrClosed)
	}
}

func TestAProgramsOwnWebServerShowsNoDataOffLoopback(t *testing.T) {
	t.Parallel()
	get := func(insecure bool, local net.IP) *httptest.ResponseRecorder {
		data := server.AdminAccess{Data: server.AccessOpen}
		s := newServerWithoutNode(t, server.Options{AdminAccess: data, Insecure: insecure})
		ctx := context.WithValue(t.Context(), http.LocalAddrContextKey, &net.TCPAddr{IP: local})
		w := httptest.NewRecorder()
		s.Admin().ServeHTTP(w, httptest.NewRequestWithContext(ctx, "GET", "http://localhost/console/", nil))
		return w
	}
	public := net.IP{192, 0, 2, 1}
	refused := get(false, public)
	require.Equal(t, http.StatusForbidden, refused.Code)
	require.Contains(t, refused.Body.String(), "no secret")
	require.NotEqual(t, http.StatusForbidden, get(true, public).Code)
	require.NotEqual(t, http.StatusForbidden, get(false, net.IPv6loopback).Code)
}
