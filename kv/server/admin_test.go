package server_test

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"
	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/kv/server"
)

// fetch gets a page of a node's admin port.
func fetch(t *testing.T, n *testNode, path string) (int, http.Header, string) {
	t.Helper()
	w := httptest.NewRecorder()
	ctx := context.WithValue(t.Context(), http.LocalAddrContextKey, &net.TCPAddr{IP: net.IPv6loopback})
	n.server.Admin().ServeHTTP(w, httptest.NewRequestWithContext(ctx, http.MethodGet, path, nil))
	return w.Code, w.Result().Header, w.Body.String()
}

// single opens a node on its own with one healthy group.
func single(t *testing.T) (*testCluster, *testNode) {
	t.Helper()
	c := newCluster(t, 1)
	n, _ := c.leader("kv")
	c.leader("log")
	groups := []server.Group{{ID: 2, Name: "log", Group: n.node.Group("log")}}
	n.server = newServer(t, server.Options{
		Node: n.node, Groups: groups, Members: c.members, Metrics: n.metrics, Logger: silent,
	})
	return c, n
}

func TestHealthAndReadiness(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		_, n := single(t)
		require.Eventually(t, func() bool { return len(n.server.Unready()) == 0 }, patience, time.Millisecond)
		for _, path := range []string{"/healthz", "/readyz"} {
			code, header, body := fetch(t, n, path)
			require.Equal(t, http.StatusOK, code, body)
			require.Equal(t, "ok\n", body)
			require.Equal(t, "no-store", header.Get("Cache-Control"))
		}
		c := newCluster(t, 1)
		for _, path := range []string{"/healthz", "/readyz"} {
			code, _, body := fetch(t, c.nodes[0], path)
			require.Equal(t, http.StatusServiceUnavailable, code)
			require.Contains(t, body, "group broken could not be opened: "+damage(t, c.Cluster))
		}
		code, _, body := fetch(t, newPartialCluster(t, 1).nodes[0], "/readyz")
		require.Equal(t, http.StatusServiceUnavailable, code)
		require.Contains(t, body, "not every initial member has recognised it")
		require.Contains(t, body, "group kv knows no leader")
	})
}

// TestAReplicaThatStops: the flush of one group fails. It stops and says so; the other goes on.
func TestAReplicaThatStops(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1)
		n, _ := c.leader("kv")
		c.leader("log")
		call[rpc.PutResult](c, n, "kv", rpc.VerbPut, &rpc.PutArgs{Key: b("a"), Value: b("1")})
		c.failFlushesOfTheStore(n)
		e := refused(c, n, "kv", rpc.VerbPut, &rpc.PutArgs{Key: b("b")})
		require.Equal(t, rpc.CodeUncertain, e.Code, "it may be on the disk or not: %v", e)
		e = refused(c, n, "kv", rpc.VerbPut, &rpc.PutArgs{Key: b("b")})
		require.Equal(t, rpc.CodeUnavailable, e.Code)
		require.Contains(t, e.Message, "has stopped")
		for g := n.node.Group("kv"); g.Role().Err == nil; { // the callers are told first
			_, err := g.AwaitRole(c.context(), g.Role().Seq)
			require.NoError(t, err)
		}
		st := call[rpc.NodeStatus](c, n, "", rpc.VerbStatus, &rpc.Empty{})
		require.Equal(t, server.RoleStopped, st.Groups[0].Role)
		require.NotEmpty(t, st.Groups[0].Problem)
		code, _, body := fetch(t, n, "/healthz")
		require.Equal(t, http.StatusServiceUnavailable, code)
		require.Contains(t, body, "group kv has stopped")
		code, _, body = fetch(t, n, "/livez")
		require.Equal(t, http.StatusServiceUnavailable, code, "a restart may help")
		require.Contains(t, body, "group kv has stopped")
		_, _, metrics := fetch(t, n, "/metrics")
		require.Contains(t, metrics, `ledgerkv_replica_up{group="kv"} 0`)
		require.Contains(t, metrics, `ledgerkv_replica_up{group="log"} 1`)
		require.Contains(t, metrics, `ledgerkv_replica_failures_total{group="kv"} 1`)
		call[rpc.AppendResult](c, n, "log", rpc.VerbAppend, &rpc.AppendArgs{Body: b("the other group goes on")})
	})
}

func TestAFullDisk(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1)
		n, _ := c.leader("kv")
		c.leader("log")
		call[rpc.PutResult](c, n, "kv", rpc.VerbPut, &rpc.PutArgs{Key: b("a"), Value: b("1")})
		n.disk.SetCapacity(n.disk.Used())
		body := make([]byte, 8<<10)
		// A write that is accepted before the full disk is detected waits for space, and its caller
		// learns that the outcome is unknown. Later writes are refused.
		attempt := func() *rpc.Error {
			ctx, cancel := context.WithTimeout(c.context(), 500*time.Millisecond)
			defer cancel()
			var answer *rpc.Error
			err := n.conn.Call(ctx, "log", rpc.VerbAppend, &rpc.AppendArgs{Body: body}, &rpc.AppendResult{})
			if err != nil && !errors.As(err, &answer) {
				require.ErrorIs(t, err, context.DeadlineExceeded)
				answer = &rpc.Error{Code: rpc.CodeUncertain}
			}
			return answer
		}
		answer := attempt()
		for answer == nil || answer.Code == rpc.CodeUncertain {
			answer = attempt()
		}
		require.Equal(t, rpc.CodeDiskFull, answer.Code)
		require.True(t, call[rpc.GetResult](c, n, "kv", rpc.VerbGet, &rpc.GetArgs{Key: b("a")}).Found, "reads go on")
		_, _, metrics := fetch(t, n, "/metrics")
		require.Contains(t, metrics, `ledgerkv_replica_disk_full{group="log"} 1`)
		require.Contains(t, metrics, `ledgerkv_requests_total{verb="append",code="disk full"} 1`)
		n.disk.SetCapacity(1 << 40)
		for answer = attempt(); answer != nil; answer = attempt() {
			require.Contains(t, []rpc.Code{rpc.CodeDiskFull, rpc.CodeUncertain}, answer.Code)
		}
	})
}

// metric returns the value of one of a node's metric series.
func metric(t *testing.T, n *testNode, series string) float64 {
	t.Helper()
	_, rest, ok := strings.Cut(second(fetch(t, n, "/metrics")), "\n"+series+" ")
	require.True(t, ok, series)
	digits, _, _ := strings.Cut(rest, "\n")
	value, err := strconv.ParseFloat(digits, 64)
	require.NoError(t, err)
	return value
}

func TestMetrics(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3)
		leads, _ := c.leader("kv")
		c.leader("log")
		for range 5 {
			call[rpc.PutResult](c, leads, "kv", rpc.VerbPut, &rpc.PutArgs{Key: b("a"), Value: b("1")})
		}
		refused(c, leads, "kv", rpc.VerbPut, &rpc.PutArgs{})
		_, header, text := fetch(t, leads, "/metrics")
		// The parameters after these depend on the version of client_golang, which the embedder chooses.
		require.Regexp(t, `^text/plain; version=0\.0\.4; charset=utf-8(;|$)`, header.Get("Content-Type"))
		for _, name := range []string{"ledgerkv_node_admitted", "ledgerkv_replica_commit_index",
			"ledgerkv_replica_applied_index", "ledgerkv_replica_synced_index",
			"ledgerkv_replica_first_index", "ledgerkv_replica_last_index", "ledgerkv_replica_log_bytes",
			"ledgerkv_flush_seconds_sum", "ledgerkv_role_changes_total",
			"ledgerkv_peer_match_index", "go_goroutines", "go_gc_cycles_total", "go_gc_pause_seconds_total",
			"go_memstats_heap_alloc_bytes", "process_open_fds", "process_start_time_seconds"} {
			require.Regexp(t, `(?m)^`+name+`[ {]`, text)
		}
		require.Contains(t, text, `ledgerkv_node_info{node="`+string(leads.id)+`",cluster="test",version="v0"} 1`)
		require.Contains(t, text, `ledgerkv_requests_total{verb="put",code="ok"} 5`)
		require.Contains(t, text, `ledgerkv_requests_total{verb="put",code="bad request"} 1`)
		require.Contains(t, text, `ledgerkv_request_seconds_count{verb="put"} 6`)
		require.Contains(t, text, `ledgerkv_request_seconds_bucket{verb="put",le="+Inf"} 6`)
		require.Contains(t, text, `ledgerkv_replica_role{group="kv",role="leader"} 1`)
		require.Contains(t, text, `ledgerkv_replica_up{group="broken"} 0`)
		require.NotContains(t, text, `ledgerkv_replica_term{group="broken"}`, "what could not be opened has no term")
		require.GreaterOrEqual(t, metric(t, leads, `ledgerkv_flush_batches_total{group="kv"}`), 5.0)
	})
}

// TestImagesAndLinksAreCounted: a follower that is down misses so much that it gets a snapshot.
func TestImagesAndLinksAreCounted(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, func(_ int, opts *kv.HostOptions) {
			opts.Groups[0].ImageEveryBytes, opts.Groups[0].KeepBytes = 1<<18, 1
		})
		leads, away := c.leader("kv")
		last := away.node.Group("kv").Ledger().Last().Index
		c.Crash(away.index)
		value := make([]byte, 32<<10)
		for leads.node.Group("kv").Ledger().Base().ID.Index <= last+10 {
			call[rpc.PutResult](c, leads, "kv", rpc.VerbPut, &rpc.PutArgs{Key: b("k"), Value: value})
		}
		c.restart(away)
		require.NoError(t, away.node.Group("kv").WaitApplied(c.context(), leads.node.Group("kv").Applied()))
		time.Sleep(time.Second) // until the sender has the answer
		sent := 0.0
		for _, n := range c.nodes {
			sent += metric(t, n, `ledgerkv_snapshots_sent_total{group="kv"}`)
		}
		require.Positive(t, sent)
		require.Positive(t, metric(t, leads, `ledgerkv_snapshots_made_total{group="kv"}`))
		require.Positive(t, metric(t, away, `ledgerkv_snapshots_installed_total{group="kv"}`))
		require.Zero(t, metric(t, away, `ledgerkv_snapshots_installed_total{group="log"}`))
		peer := `{peer="` + string(away.id) + `"}`
		require.GreaterOrEqual(t, metric(t, leads, "ledgerkv_peer_connections_total"+peer), 3.0)
		require.Positive(t, metric(t, leads, "ledgerkv_peer_disconnections_total"+peer))
		dropped := func() float64 { return metric(t, leads, "ledgerkv_peer_messages_dropped_total"+peer) }
		before := dropped()
		away.close(t)
		require.Eventually(t, func() bool { return dropped() > before }, patience, 100*time.Millisecond,
			"heartbeats to a node that is gone are dropped")
	})
}

// TestLabelsOfAnyBytes: a name that some other node gave must not end the process.
func TestLabelsOfAnyBytes(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		_, n := single(t)
		n.server = newServer(t, server.Options{
			Node: n.node, Cluster: "a \"quoted\"\nback\\slash\xff", Metrics: n.metrics, Logger: silent,
		})
		n.metrics.Hooks().Connected("n\xff")
		text := second(fetch(t, n, "/metrics"))
		require.Contains(t, text, `cluster="a \"quoted\"\nback\\slash`+"\uFFFD"+`"`)
		require.Contains(t, text, `ledgerkv_peer_connections_total{peer="n`+"\uFFFD"+`"} 1`)
	})
}

// TestServersShareARegistry: a program has the metrics of its servers in a registry of its own,
// also once they are closed.
func TestServersShareARegistry(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3)
		c.leader("kv")
		registry := prometheus.NewPedanticRegistry()
		for _, n := range c.nodes {
			require.NoError(t, prometheus.WrapRegistererWith(prometheus.Labels{"server": string(n.id)}, registry).Register(n.server))
		}
		for range 2 {
			found, err := registry.Gather()
			require.NoError(t, err)
			at := slices.IndexFunc(found, func(f *dto.MetricFamily) bool { return f.GetName() == "ledgerkv_replica_term" })
			require.Len(t, found[at].Metric, 6, "two groups on each of three nodes")
			for _, n := range c.nodes {
				n.close(t)
			}
		}
	})
}

func TestPages(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1)
		n, _ := c.leader("kv")
		code, header, body := fetch(t, n, "/status")
		require.Equal(t, http.StatusOK, code)
		require.Equal(t, "application/json", header.Get("Content-Type"))
		var st model.NodeStatus
		require.NoError(t, json.Unmarshal([]byte(body), &st))
		require.Equal(t, "n1", st.ID)
		require.Equal(t, "leader", st.Groups[0].Role)
		require.True(t, st.Groups[0].Ready)
		code, _, body = fetch(t, n, "/")
		require.Equal(t, http.StatusOK, code)
		for _, part := range []string{"<b>n1</b>", "n1 leads", "its disk is gone", `href="/metrics"`, `href="/debug/pprof/"`} {
			require.Contains(t, body, part)
		}
		code, _, body = fetch(t, n, "/debug/pprof/goroutine?debug=1")
		require.Equal(t, http.StatusOK, code)
		require.Contains(t, body, "goroutine profile")
		code, _, _ = fetch(t, n, "/nothing")
		require.Equal(t, http.StatusNotFound, code)
	})
}

// TestProbesOfABusyAdminPort: a supervisor kills a process whose probes fail, so they are served
// even when the port is at its connection limit.
func TestProbesOfABusyAdminPort(t *testing.T) {
	t.Parallel()
	_, n := single(t)
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	served := make(chan error)
	go func() { served <- n.server.ServeAdmin(l) }()
	refused := func(path string) bool { // unless it is, its connection stays
		visitor := &http.Transport{}
		t.Cleanup(visitor.CloseIdleConnections)
		r, err := (&http.Client{Transport: visitor}).Get("http://" + l.Addr().String() + path)
		require.NoError(t, err)
		defer r.Body.Close()
		body, err := io.ReadAll(r.Body)
		require.NoError(t, err)
		return strings.Contains(string(body), "try again later")
	}
	for !refused("/status") {
		continue
	}
	for _, probe := range []string{"/healthz", "/livez", "/readyz"} {
		require.False(t, refused(probe), probe)
	}
	require.NoError(t, n.server.Close())
	require.NoError(t, <-served)
}
