package main

import (
	"context"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/harness/testproc"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/access"
	"github.com/ledgerkv/ledgerkv/kv/archive"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
	"github.com/ledgerkv/ledgerkv/kv/stream"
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

// replicaCount is such that one replica lacks each tenant's store.
const replicaCount = 4

// deployment runs the service on the nodes of a test cluster.
type deployment struct {
	*kvtest.Cluster
	t        *testing.T
	replicas [replicaCount]atomic.Pointer[instance]
}

// instance is one run of the service.
type instance struct {
	*service
	http.Handler
}

// deploy starts the example's version on all nodes.
func deploy(t *testing.T) *deployment {
	backups := kv.ArchiveOptions{Storage: archive.Dir(t.TempDir())}
	configure := func(_ int, opts *kv.HostOptions) { opts.Archive = backups }
	d := &deployment{Cluster: kvtest.NewWith(t, replicaCount, kvtest.Options{Configure: configure}), t: t}
	for i := range replicaCount {
		d.start(i, (*service).routes)
	}
	return d
}

// start runs a version of the service on a node.
func (d *deployment) start(i int, version func(*service) http.Handler) {
	s := newService(d.Host(i))
	d.replicas[i].Store(&instance{service: s, Handler: version(s)})
	var worker sync.WaitGroup
	worker.Go(func() { _ = s.host.EachStore(d.t.Context(), s.work) }) // It fails when the test or the host ends.
	d.t.Cleanup(worker.Wait)
}

// upgrade restarts a node with a version of the service.
func (d *deployment) upgrade(i int, version func(*service) http.Handler) {
	d.Restart(i)
	for d.Host(i).Ready() != nil {
		time.Sleep(10 * time.Millisecond)
	}
	d.start(i, version)
}

func (in *instance) call(ctx context.Context, method, path string) (status int, body string) {
	w := httptest.NewRecorder()
	in.ServeHTTP(w, httptest.NewRequestWithContext(ctx, method, "/tenants/"+path, nil))
	return w.Code, strings.TrimSpace(w.Body.String())
}

func (d *deployment) expect(replica int, method, path string, wantStatus int, wantInBody string) {
	d.t.Helper()
	status, body := d.replicas[replica].Load().call(d.t.Context(), method, path)
	require.Equal(d.t, wantStatus, status, "replica %d: %s", replica, body)
	require.Contains(d.t, body, wantInBody, "replica %d", replica)
}

func TestEveryReplicaServesEveryTenant(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := deploy(t)
		d.expect(0, "PUT", "acme", http.StatusOK, "created")
		d.expect(1, "PUT", "acme", http.StatusConflict, "")
		d.expect(2, "PUT", "globex", http.StatusOK, "created")
		d.expect(3, "PUT", "a%20b", http.StatusBadRequest, "")
		d.expect(3, "PUT", "acme/orders/17?item=apples", http.StatusOK, "placed")
		time.Sleep(5 * time.Second)
		for i := range replicaCount {
			d.expect(i, "PUT", "acme/orders/17?item=pears", http.StatusConflict, "exists")
			d.expect(i, "GET", "acme/orders/17", http.StatusOK, `{"Item":"apples","Confirmed":true}`)
			d.expect(i, "GET", "globex/orders/17", http.StatusNotFound, "")
			d.expect(i, "PUT", "kv/orders/17", http.StatusNotFound, "tenant-kv")
		}
		d.expect(0, "DELETE", "acme", http.StatusOK, "deleted")
		time.Sleep(time.Second)
		for i := range replicaCount {
			d.expect(i, "GET", "acme/orders/17", http.StatusNotFound, "")
		}
	})
}

func TestAStoreWhoseCreatorDidNothingElseGetsAQuota(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := deploy(t)
		_, err := d.Host(0).CreateGroup(t.Context(), kv.NewGroup{Name: "tenant-acme", Nodes: d.names(1, 2, 3)})
		require.NoError(t, err)
		d.Crash(0)
		time.Sleep(time.Second)
		state, err := d.Host(1).Store("tenant-acme").Access(t.Context())
		require.NoError(t, err)
		require.Len(t, state.Quotas(), 1)
		require.EqualValues(t, "orders/", state.Quotas()[0].Prefix)
		require.EqualValues(t, quotaBytes, state.Quotas()[0].MaxBytes)
	})
}

func TestATenantAtItsQuotaIsRefusedOnlyNewOrders(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := deploy(t)
		d.create("acme", 1, 2, 3)
		d.expect(0, "PUT", "globex", http.StatusOK, "created")
		time.Sleep(time.Second)
		db := d.Host(0).DB("tenant-acme")
		require.NoError(t, stream.Pause(t.Context(), db, "placed", "confirmations"))
		d.expect(0, "PUT", "acme/orders/17?item=apples", http.StatusOK, "placed")
		d.setQuota(1, "acme", 1)
		require.NoError(t, stream.Resume(t.Context(), db, "placed", "confirmations"))
		for i := range replicaCount { // A restart keeps the operator's quota.
			d.upgrade(i, (*service).routes)
		}
		time.Sleep(5 * time.Second)
		for i := range replicaCount {
			d.expect(i, "PUT", "acme/orders/18?item=pears", http.StatusInsufficientStorage, "quota")
			d.expect(i, "GET", "acme/orders/17", http.StatusOK, `{"Item":"apples","Confirmed":true}`)
		}
		d.expect(0, "PUT", "globex/orders/18?item=pears", http.StatusOK, "placed")
	})
}

func (d *deployment) names(nodes ...int) (names []string) {
	for _, i := range nodes {
		names = append(names, string(d.ID(i)))
	}
	return names
}

// create creates a tenant's store on the given nodes.
func (d *deployment) create(tenant string, nodes ...int) {
	_, err := d.Host(0).CreateGroup(d.t.Context(), kv.NewGroup{Name: prefix + tenant, Nodes: d.names(nodes...)})
	require.NoError(d.t, err)
}

// setQuota acts as an operator, on a node that holds the tenant's store.
func (d *deployment) setQuota(node int, tenant string, bytes uint64) {
	change := access.SetQuota(access.Quota{Prefix: []byte("orders/"), MaxBytes: bytes})
	_, err := d.Host(node).Store(prefix+tenant).ChangeAccess(d.t.Context(), 0, change)
	require.NoError(d.t, err)
}

func TestARequestStartsAgainIfItsStoreIsReplaced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := deploy(t)
		d.expect(0, "PUT", "acme", http.StatusOK, "created")
		d.expect(0, "PUT", "acme/orders/17?item=apples", http.StatusOK, "placed")
		time.Sleep(time.Second)
		back := kv.GroupRestore{Name: prefix + "acme", Time: time.Now(), Replace: true}
		r := httptest.NewRequest("GET", "/", nil)
		r.SetPathValue("tenant", "acme")
		s, runs := d.replicas[0].Load(), 0
		err := s.withStore(r, func(db kv.DB) error {
			runs++
			_, err := s.orders.On(db).Get(t.Context(), "17")
			require.NoError(t, err)
			if runs == 1 {
				_, err = s.host.RestoreGroup(t.Context(), back)
				require.NoError(t, err)
			}
			_, err = s.orders.On(db).Get(t.Context(), "17")
			return err
		})
		require.NoError(t, err)
		require.Equal(t, 2, runs)
	})
}
