package main

import (
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv"
)

func TestTheServiceStoresOrders(t *testing.T) {
	store, err := kv.Open(kv.Options{Dir: t.TempDir(), Logger: slog.New(slog.DiscardHandler)})
	require.NoError(t, err)
	defer store.Close()
	// Like a client, call repeats a request that gets a 503, as it does after a timeout on a slow machine.
	call := func(method, path, body string) (w *httptest.ResponseRecorder) {
		require.Eventually(t, func() bool {
			w = httptest.NewRecorder()
			routes(store).ServeHTTP(w, httptest.NewRequest(method, path, strings.NewReader(body)))
			return w.Code != http.StatusServiceUnavailable
		}, time.Minute, 10*time.Millisecond)
		return w
	}

	require.Equal(t, http.StatusOK, call("GET", "/readyz", "").Code)
	require.Equal(t, http.StatusNotFound, call("GET", "/orders/17", "").Code)
	require.Equal(t, http.StatusOK, call("PUT", "/orders/17", "apples").Code)
	require.Equal(t, "apples", call("GET", "/orders/17", "").Body.String())
	require.Equal(t, http.StatusBadRequest, call("PUT", "/orders/"+strings.Repeat("x", 5000), "pears").Code)

	require.NoError(t, store.Close())
	w := httptest.NewRecorder()
	routes(store).ServeHTTP(w, httptest.NewRequest("GET", "/readyz", nil))
	require.Equal(t, http.StatusServiceUnavailable, w.Code)
	require.Empty(t, w.Body.String(), "the public port shows no reasons")
}
