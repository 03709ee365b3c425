package adminport

import (
	"bufio"
	"context"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/stretchr/testify/require"
)

func testPort() *port {
	pages := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.WriteString(w, r.URL.Path+r.Header.Get("Accept")+r.Header.Get("Accept-Encoding")+"\n")
	})
	return newPort(pages, func(_ context.Context, m *Metrics) {
		m.Single("up", "gauge", "Up.", 1e12)
		m.Sample("up", 0.5, "a", "x\"\\\n\xff", "b", "")
	}, slog.New(slog.DiscardHandler))
}

func TestOwnMetricsFollowAsPlainText(t *testing.T) {
	t.Parallel()
	r, w := httptest.NewRequest("GET", "/metrics", nil), httptest.NewRecorder()
	r.Header.Set("Accept", "application/vnd.google.protobuf")
	r.Header.Set("Accept-Encoding", "gzip")
	testPort().web.Handler.ServeHTTP(w, r)
	require.Equal(t, "/metrics\n# HELP up Up.\n# TYPE up gauge\nup 1000000000000\n"+
		`up{a="x\"\\\n`+"\uFFFD"+`",b=""} 0.5`+"\n", w.Body.String())
}

func TestAHostHasALimitedNumberOfConnections(t *testing.T) {
	t.Parallel()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	p, served := testPort(), make(chan error, 1)
	p.web.IdleTimeout, p.web.ReadTimeout, p.web.ReadHeaderTimeout = 0, 0, 0
	go func() { served <- p.Serve("admin", l) }()
	get := func() error {
		conn, err := net.Dial("tcp", l.Addr().String())
		if err != nil {
			return err
		}
		t.Cleanup(func() { conn.Close() })
		_, _ = io.WriteString(conn, "GET /healthz HTTP/1.1\r\nHost: a\r\n\r\n")
		_, err = http.ReadResponse(bufio.NewReader(conn), nil)
		return err
	}
	for range maxHostConns {
		require.NoError(t, get())
	}
	require.Error(t, get())
	require.NoError(t, p.Close())
	require.NoError(t, <-served)
	require.Empty(t, p.byHost)
}

func TestARefusedScrapeGetsNoOwnMetrics(t *testing.T) {
	t.Parallel()
	p, w := testPort(), httptest.NewRecorder()
	p.pages = http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { http.Error(w, "no", http.StatusUnauthorized) })
	p.web.Handler.ServeHTTP(w, httptest.NewRequest("GET", "/metrics", nil))
	require.Equal(t, "no\n", w.Body.String())
}
