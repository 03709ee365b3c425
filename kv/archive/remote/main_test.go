package remote

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"sync/atomic"
	"testing"
)

// TestMain sends every request for another machine to a proxy that fails the run, because a library may ignore the
// endpoint that a test has set. Requests to loopback use no proxy.
func TestMain(m *testing.M) {
	var escaped atomic.Bool
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		escaped.Store(true)
		fmt.Fprintln(os.Stderr, "a test tried to reach", r.Host)
		w.WriteHeader(http.StatusForbidden)
	}))
	for name, value := range map[string]string{
		"HTTP_PROXY": proxy.URL, "HTTPS_PROXY": proxy.URL, "NO_PROXY": "", "no_proxy": "",
	} {
		os.Setenv(name, value)
	}
	status := m.Run()
	proxy.Close()
	if escaped.Load() {
		status = 1
	}
	os.Exit(status)
}
