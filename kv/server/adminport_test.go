package server_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv/server"
)

// hurried is an admin port whose clients have little time.
func hurried(t *testing.T, d time.Duration) string {
	t.Helper()
	return adminPort(t, server.Options{}, func(s *server.Server) { server.HurryAdmin(s, d) })
}

// TestSlowClientsOfTheAdminPortAreLetGo, whatever they are slow at.
func TestSlowClientsOfTheAdminPortAreLetGo(t *testing.T) {
	t.Parallel()
	at := hurried(t, 300*time.Millisecond)
	for name, request := range map[string]string{
		"says nothing":                  "",
		"sends a part of a header":      "GET /healthz HTTP/1.1\r\nHost: a\r\n",
		"sends a part of a body":        "POST /debug/pprof/symbol HTTP/1.1\r\nHost: a\r\nContent-Length: 100\r\n\r\n0x1",
		"sends a part of a useless one": "GET /healthz HTTP/1.1\r\nHost: a\r\nContent-Length: 100\r\n\r\nx",
		"asks no more":                  "GET /healthz HTTP/1.1\r\nHost: a\r\n\r\n",
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			conn, err := net.Dial("tcp", at)
			require.NoError(t, err)
			defer conn.Close()
			require.NoError(t, conn.SetDeadline(time.Now().Add(patience)))
			_, err = io.WriteString(conn, request)
			require.NoError(t, err)
			_, err = io.Copy(io.Discard, conn)
			require.NoError(t, err, "the node hangs up")
		})
	}
	t.Run("reads no answers", func(t *testing.T) {
		t.Parallel()
		conn, err := net.Dial("tcp", at)
		require.NoError(t, err)
		defer conn.Close()
		require.NoError(t, conn.SetDeadline(time.Now().Add(patience)))
		for err == nil {
			_, err = io.WriteString(conn, "GET /metrics HTTP/1.1\r\nHost: a\r\n\r\n")
		}
		var late net.Error
		require.False(t, errors.As(err, &late) && late.Timeout(), "the node hangs up: %v", err)
	})
}

// TestAProfileTakesItsTime, however long that is.
func TestAProfileTakesItsTime(t *testing.T) {
	withPeers(t, func(t *testing.T, p *fakePeers) {
		s := newServer(t, server.Opening(server.Options{Logger: silent}))
		at := "http://" + p.listen(func(l net.Listener) { _ = s.ServeAdmin(l) })
		dial := func(ctx context.Context, _, address string) (net.Conn, error) {
			return p.network.Link().Dial(ctx, address)
		}
		visitor := &http.Client{Transport: &http.Transport{DialContext: dial, DisableKeepAlives: true}}
		code, profile := get(t, visitor, at+"/debug/pprof/threadcreate?seconds=120", "") // twice the port's timeout
		require.Equal(t, http.StatusOK, code, profile)
		require.NotEmpty(t, profile)
		answer, err := visitor.Post(at+"/debug/pprof/symbol", "text/plain", strings.NewReader("0x1"))
		require.NoError(t, err)
		defer answer.Body.Close()
		body, err := io.ReadAll(answer.Body)
		require.NoError(t, err)
		require.Equal(t, "num_symbols: 1\n", string(body))
	})
}

// TestTooMuchForTheAdminPort: long headers and bodies, and more profiles at a time than it takes.
func TestTooMuchForTheAdminPort(t *testing.T) {
	t.Parallel()
	at := "http://" + adminPort(t, server.Options{})
	r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, at+"/healthz", nil)
	require.NoError(t, err)
	r.Header.Set("Cookie", strings.Repeat("x", 48<<10))
	answer, err := http.DefaultClient.Do(r)
	require.NoError(t, err)
	require.NoError(t, answer.Body.Close())
	require.Equal(t, http.StatusOK, answer.StatusCode, "browsers have as much")
	r.Header.Set("Cookie", strings.Repeat("x", 100<<10))
	answer, err = http.DefaultClient.Do(r)
	require.NoError(t, err)
	require.NoError(t, answer.Body.Close())
	require.Equal(t, http.StatusRequestHeaderFieldsTooLarge, answer.StatusCode)
	answer, err = http.Post(at+"/debug/pprof/symbol", "text/plain", strings.NewReader(strings.Repeat("x", 2<<20)))
	if err == nil { // it may hang up before the client has sent all
		require.NoError(t, answer.Body.Close())
		require.Equal(t, http.StatusBadRequest, answer.StatusCode)
	}

	codes := make(chan int)
	for range 9 {
		go func() {
			answer, err := http.Get(at + "/debug/pprof/heap?seconds=600")
			if err == nil {
				answer.Body.Close()
				codes <- answer.StatusCode
			}
		}()
	}
	require.Equal(t, http.StatusServiceUnavailable, <-codes)
	_, text := get(t, http.DefaultClient, at+"/metrics", "")
	require.Contains(t, text, `ledgerkv_port_refusals_total{port="admin"} 1`+"\n")
	for _, port := range []string{"client", "peer"} {
		require.Contains(t, text, fmt.Sprintf("ledgerkv_port_refusals_total{port=%q} 0\n", port))
	}
}
