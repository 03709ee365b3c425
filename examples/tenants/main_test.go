package main

import (
	"net/http"
	"net/http/httptest"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/harness/testproc"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
)

const secret = "kTq0mX3v8Zr1bN6wYc4HfJ9sLd2PgA7eUo5RiV0xBtM="

func TestReplicasRestartInPlaceOnlyOnRequest(t *testing.T) {
	for value, want := range map[string]bool{"": false, "false": false, "true": true} {
		peer := testproc.Address(t)
		t.Setenv("TENANTS_RESTARTS_IN_PLACE", value)
		t.Setenv("TENANTS_SECRET", secret)
		t.Setenv("TENANTS_ARCHIVE", t.TempDir())
		t.Setenv("TENANTS_DIR", t.TempDir())
		t.Setenv("TENANTS_SEEDS", peer)
		t.Setenv("TENANTS_LISTEN", peer)
		t.Setenv("TENANTS_CLIENT", testproc.Address(t))
		host, err := open(t.Context())
		require.NoError(t, err)
		inPlace := host.Options().Node.RestartsInPlace
		require.NoError(t, host.Close())
		require.Equal(t, want, inPlace, "%q", value)
	}
}

func TestEveryReplicaServesEveryTenant(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const replicas = 4 // so that one lacks each tenant's store
		cluster := kvtest.New(t, replicas)
		var workers sync.WaitGroup
		t.Cleanup(workers.Wait)
		for i := range replicas {
			host := cluster.Store(i).Host()
			workers.Go(func() { _ = host.EachStore(t.Context(), work) })
		}
		expect := func(replica int, method, path string, status int, response string) {
			t.Helper()
			w := httptest.NewRecorder()
			routes(cluster.Store(replica).Host()).ServeHTTP(w, httptest.NewRequest(method, "/tenants/"+path, nil))
			require.Equal(t, status, w.Code, w.Body.String())
			require.Contains(t, w.Body.String(), response)
		}
		expect(0, "PUT", "acme", http.StatusOK, "created")
		expect(1, "PUT", "acme", http.StatusConflict, "")
		expect(2, "PUT", "globex", http.StatusOK, "created")
		expect(3, "PUT", "a%20b", http.StatusBadRequest, "")
		expect(3, "PUT", "acme/orders/17?item=apples", http.StatusOK, "placed")
		time.Sleep(5 * time.Second)
		for i := range replicas {
			expect(i, "PUT", "acme/orders/17?item=pears", http.StatusConflict, "exists")
			expect(i, "GET", "acme/orders/17", http.StatusOK, `{"Item":"apples","Confirmed":true}`)
			expect(i, "GET", "globex/orders/17", http.StatusNotFound, "")
			expect(i, "PUT", "kv/orders/17", http.StatusNotFound, "tenant-kv")
		}
		expect(0, "DELETE", "acme", http.StatusOK, "deleted")
		time.Sleep(time.Second)
		for i := range replicas {
			expect(i, "GET", "acme/orders/17", http.StatusNotFound, "")
		}
	})
}
