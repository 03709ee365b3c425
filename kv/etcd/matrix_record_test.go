package etcd

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/access"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/kv/server"
)

// recordingNode is a node with users, a tracer and an audit log.
type recordingNode struct {
	plainCluster
	auditLog string
	// samples and auditBytes are what take has seen.
	samples    map[string]int
	auditBytes int

	mu     sync.Mutex
	traces []string
}

func newRecordingNode(t *testing.T) *recordingNode {
	n := &recordingNode{auditLog: filepath.Join(t.TempDir(), "audit"), samples: map[string]int{}}
	n.plainCluster = newPlainCluster(t, 1, func(_ int, opts *kv.HostOptions) {
		opts.Observe = kv.ObserveOptions{AuditLog: n.auditLog, Tracer: n.trace}
	})
	n.addUsers()
	root := access.SetToken(access.Token{Hash: access.HashToken("root"), User: "root"})
	_, err := n.Store(0).ChangeAccess(t.Context(), 0, root)
	require.NoError(t, err)
	n.take()
	return n
}

func (n *recordingNode) trace(_ context.Context, op string, _ time.Time) func(kv.Trace) {
	return func(trace kv.Trace) {
		line := fmt.Sprintf("%s %s %q: %s", trace.Port, op, trace.Group, trace.Outcome)
		for _, p := range trace.Phases {
			line += ", " + p.Name
		}
		n.mu.Lock()
		defer n.mu.Unlock()
		n.traces = append(n.traces, line)
	}
}

// records has a line for each time that a request was recorded.
type records struct{ counted, timed, traced, audited []string }

// take returns what was recorded since its last call.
func (n *recordingNode) take() (r records) {
	time.Sleep(200 * time.Millisecond)
	synctest.Wait()
	page := httptest.NewRecorder()
	n.Host(0).Handler().ServeHTTP(page, httptest.NewRequest(http.MethodGet, "/metrics", nil))
	r.counted = n.increases(page.Body.String(), "ledgerkv_port_requests_total{")
	r.timed = n.increases(page.Body.String(), "ledgerkv_request_seconds_count{")
	audit, err := os.ReadFile(n.auditLog)
	require.NoError(n.t, err)
	r.audited = slices.Collect(strings.Lines(string(audit[n.auditBytes:])))
	n.auditBytes = len(audit)
	n.mu.Lock()
	defer n.mu.Unlock()
	r.traced = n.traces
	n.traces = nil
	return r
}

// increases returns each series of a counter as many times as it has been incremented.
func (n *recordingNode) increases(page, counter string) (all []string) {
	for line := range strings.Lines(page) {
		series, text, _ := strings.Cut(line, "} ")
		if strings.Contains(series, counter) && !strings.Contains(series, `verb="metrics"`) {
			var value int
			_, err := fmt.Sscan(text, &value)
			require.NoError(n.t, err)
			all = append(all, slices.Repeat([]string{series}, value-n.samples[series])...)
			n.samples[series] = value
		}
	}
	return all
}

func TestARequestAtAPortIsRecordedOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newRecordingNode(t)
		root := n.connect(0, "root", n.sharedEtcd(0))
		leases := leaseRows(root.grant("a/leased"), 99, key)
		n.take()
		for _, row := range slices.Concat(keyRows(), streamRows(), leases, otherRows(1)) {
			for _, r := range row.requests {
				if strings.HasPrefix(r.port, "admin") {
					continue
				}
				t.Log(r.port, r.send(root))
				got := n.take()
				require.NotContains(t, fmt.Sprint(got), "embedded", r.port)
				if r.verb.Streams() { // It is counted when it ends.
					continue
				}
				require.Len(t, got.counted, 1, r.port)
				require.LessOrEqual(t, len(got.timed), 1, r.port)
				require.LessOrEqual(t, len(got.traced), 1, r.port)
				require.LessOrEqual(t, len(got.audited), 1, r.port)
			}
		}
	})
}

func TestAnEmbeddedCallIsRecordedOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newRecordingNode(t)
		ctx, s, log := t.Context(), n.Store(0), n.Log(0)
		for i, c := range []struct {
			counted, traced, audited int
			call                     func()
		}{
			{1, 1, 0, func() { s.Get(ctx, key) }},
			{1, 1, 1, func() { s.Put(ctx, key, nil) }},
			{1, 1, 0, func() { s.Put(ctx, nil, nil) }},
			{1, 1, 0, func() { s.GetWith(ctx, key, kv.GetOptions{Level: kv.Local}) }},
			{1, 1, 0, func() { s.Range(ctx, kv.RangeOptions{}) }},
			{1, 1, 1, func() { s.Delete(ctx, key) }},
			{1, 0, 0, func() { s.Delete(ctx, nil) }},
			{1, 1, 1, func() { s.CompareAndSwap(ctx, key, 0, nil) }},
			{1, 1, 0, func() { s.Txn(ctx, model.Do(model.Get(key))) }},
			{1, 1, 1, func() { s.Txn(ctx, model.Do(model.Append("s", nil))) }},
			{1, 1, 0, func() { s.ReadStream(ctx, "s", kv.StreamReadOptions{}) }},
			{1, 1, 0, func() { s.Streams(ctx, kv.StreamListOptions{}) }},
			{1, 0, 0, func() { s.Watch(ctx, kv.WatchOptions{}) }},
			{1, 1, 0, func() { s.GrantID(ctx, 1, time.Hour) }},
			{1, 1, 1, func() { s.PutWith(ctx, key, nil, kv.PutOptions{Lease: 1}) }},
			{1, 1, 0, func() { s.KeepAlive(ctx, 1) }},
			{1, 1, 0, func() { s.LeaseStatus(ctx, 1) }},
			{1, 1, 0, func() { s.Leases(ctx) }},
			{1, 1, 1, func() { s.Revoke(ctx, 1) }},
			{1, 1, 1, func() { s.Compact(ctx, 1) }},
			{0, 1, 0, func() { s.Transfer(ctx, "n9") }},
			{1, 1, 0, func() { log.Append(ctx, key) }},
			{1, 1, 0, func() { log.AppendBatch(ctx, nil, kv.AppendOptions{}) }},
			{1, 0, 0, func() { log.Get(ctx, 99) }},
			{1, 1, 1, func() { log.Trim(ctx, 1) }},
		} {
			c.call()
			got := n.take()
			require.Len(t, got.counted, c.counted, "call %d", i)
			require.Len(t, got.traced, c.traced, "call %d", i)
			require.Len(t, got.audited, c.audited, "call %d", i)
			require.Empty(t, got.timed, "call %d", i)
		}
	})
}

func TestAPortsOwnWorkIsNotAnEmbeddedCall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newRecordingNode(t)
		root := n.connect(0, "root", n.sharedEtcd(0))
		for i := range 9 {
			var puts []model.Op
			for j := range bucketKeys {
				puts = append(puts, model.Put(fmt.Appendf(nil, "a/%d/%d", i, j), nil))
			}
			_, err := n.Store(0).Txn(t.Context(), model.Do(puts...))
			require.NoError(t, err)
		}
		n.take()
		buildsIndex := viaEtcd("KV/Range", &pb.RangeRequest{Key: prefix, RangeEnd: prefixEnd, Limit: 1})
		require.NoError(t, buildsIndex.send(root))
		for range 2 { // The second waits until the lease of the first has expired.
			require.NoError(t, viaEtcd(lockService+"/Lock", &lockRequest{Name: key}).send(root))
			time.Sleep(queueTTL * time.Second / 2)
		}
		require.NotContains(t, fmt.Sprint(n.take()), "embedded")
	})
}

func TestCallsFromAPortsCallbacksAreEmbedded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newRecordingNode(t)
		store := n.Store(0)
		members := func(ctx context.Context) []Member {
			store.Get(ctx, key)
			return nil
		}
		port := n.serveEtcd(0, Options{Store: store, Server: server.Of(n.Host(0)), Members: members})
		root := n.connect(0, "root", port)
		n.take()
		require.NoError(t, viaEtcd("Cluster/MemberList", &pb.MemberListRequest{}).send(root))
		require.Contains(t, fmt.Sprint(n.take().counted), "embedded")

		identify := func(r *http.Request) (string, error) {
			_, err := store.Get(r.Context(), key)
			return "", err
		}
		admin, err := server.New(server.Options{Node: store.Host().Node(), Identify: identify,
			Groups:      []server.Group{{Name: "kv", Group: store.Group(), Store: store}},
			AdminAccess: server.AdminAccess{Data: server.AccessIdentity}})
		require.NoError(t, err)
		defer admin.Close()
		admin.Admin().ServeHTTP(httptest.NewRecorder(), httptest.NewRequest("GET", "http://localhost/console/keys", nil))
		require.Contains(t, fmt.Sprint(n.take().counted), "embedded")
	})
}
