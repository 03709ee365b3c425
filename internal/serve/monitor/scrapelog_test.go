package monitor

import (
	"errors"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"syscall"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	"github.com/stretchr/testify/require"
)

// hungUp is the response to a client that has closed its connection.
type hungUp struct{ http.ResponseWriter }

func (hungUp) Write([]byte) (int, error) {
	return 0, &net.OpError{Op: "write", Net: "tcp", Err: syscall.ECONNRESET}
}

func TestAScraperThatHangsUpLogsNoError(t *testing.T) {
	var out strings.Builder
	log := scrapeLog{slog.New(slog.NewTextHandler(&out, nil))}
	registry := prometheus.NewRegistry()
	registry.MustRegister(collectors.NewGoCollector())
	metrics := promhttp.HandlerFor(registry, promhttp.HandlerOpts{ErrorHandling: promhttp.ContinueOnError, ErrorLog: log})

	metrics.ServeHTTP(hungUp{httptest.NewRecorder()}, httptest.NewRequest(http.MethodGet, "/metrics", nil))
	require.Empty(t, out.String())

	log.Println("error gathering metrics:", errors.New("duplicate label"))
	require.Contains(t, out.String(), `level=ERROR msg="error gathering metrics: duplicate label"`)
}
