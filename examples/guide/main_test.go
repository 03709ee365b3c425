package main

import (
	"context"
	"net/http"
	"net/http/httptest"
	"os"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv/kvtest"
)

func TestAnOrderSurvivesACrash(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cluster := t.Context(), kvtest.New(t, 3)
		if err := place(ctx, cluster.Store(0), "17", "apples"); err != nil {
			t.Fatal(err)
		}
		cluster.Crash(0)
		if _, err := orders.On(cluster.Store(1)).Get(ctx, "17"); err != nil {
			t.Fatal(err)
		}
	})
}

func TestTheHTTPAPI(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster := kvtest.New(t, 3)
		store := cluster.Store(1)
		var prepared atomic.Bool
		handler := routes(store, &prepared)
		expect := func(method, path string, status int, response string) {
			t.Helper()
			w := httptest.NewRecorder()
			handler.ServeHTTP(w, httptest.NewRequest(method, path, nil))
			require.Equal(t, status, w.Code, w.Body.String())
			require.Contains(t, w.Body.String(), response)
		}
		time.Sleep(time.Second)
		expect("GET", "/readyz", http.StatusServiceUnavailable, "preparing")
		expect("GET", "/orders/17", http.StatusNotFound, "")
		expect("PUT", "/orders/17?item=apples", http.StatusOK, "")
		expect("PUT", "/orders/17?item=pears", http.StatusConflict, "exists")
		expect("PUT", "/orders/"+strings.Repeat("x", 5000), http.StatusBadRequest, "key")
		expect("GET", "/orders/17", http.StatusOK, `{"Item":"apples","Confirmed":false}`)
		info, err := store.Stream("placed").Info(t.Context())
		require.NoError(t, err)
		require.EqualValues(t, 1, info.Next, "a refused order enqueues nothing")

		ctx, stop := context.WithCancel(t.Context())
		ended := make(chan error)
		go func() { ended <- work(ctx, store, &prepared) }()
		time.Sleep(5 * time.Second)
		expect("GET", "/readyz", http.StatusOK, "")
		expect("GET", "/orders/17", http.StatusOK, `{"Item":"apples","Confirmed":true}`)
		expect("GET", "/livez", http.StatusOK, "")
		expect("GET", "/healthz", http.StatusOK, "")
		expect("GET", "/metrics", http.StatusNotFound, "")
		stop()
		require.ErrorIs(t, <-ended, context.Canceled)

		cluster.Isolate(1)
		time.Sleep(10 * time.Second)
		require.NoError(t, place(t.Context(), cluster.Store(0), "18", "pears"))
		require.Error(t, store.Host().Ready())
		expect("GET", "/readyz", http.StatusOK, "")
		expect("GET", "/orders/17", http.StatusOK, "apples")
		expect("GET", "/orders/18", http.StatusServiceUnavailable, "")
		require.NoError(t, store.Host().Close())
		expect("GET", "/readyz", http.StatusServiceUnavailable, "not ready; the log says why")
		for _, path := range []string{"/livez", "/healthz"} {
			w := httptest.NewRecorder()
			handler.ServeHTTP(w, httptest.NewRequest("GET", path, nil))
			require.Empty(t, w.Body.String(), "the public port shows no reasons")
		}
	})
}

// A reader pastes the guide's code into one file, so no line may be missing.
func TestTheGuideShowsTheWholeProgram(t *testing.T) {
	page, err := os.ReadFile("../../docs/guides/embedding.md")
	require.NoError(t, err)
	source, err := os.ReadFile("main.go")
	require.NoError(t, err)
	building, _, _ := strings.Cut(strings.ReplaceAll(string(page), "\r", ""), "\n## Run three replicas")
	_, building, _ = strings.Cut(building, "\n## Start a module")
	var blocks []string
	for _, m := range regexp.MustCompile("(?ms)^```go\n(.*?)^```").FindAllStringSubmatch(building, -1) {
		blocks = append(blocks, m[1])
	}
	_, program, _ := strings.Cut(strings.ReplaceAll(string(source), "\r", ""), "\n")
	require.Equal(t, program, strings.Join(blocks, "\n"))
}
