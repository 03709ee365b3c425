package server_test

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/internal/base/disk"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/server"
	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/node/model"
)

// sums returns the sum of each family's series, with the number of observations for a histogram.
func sums(t *testing.T, c prometheus.Collector) map[string]float64 {
	t.Helper()
	registry := prometheus.NewPedanticRegistry()
	require.NoError(t, registry.Register(c))
	families, err := registry.Gather()
	require.NoError(t, err)
	all := map[string]float64{}
	for _, f := range families {
		for _, m := range f.Metric {
			all[strings.TrimPrefix(f.GetName(), "ledgerkv_")] +=
				m.GetCounter().GetValue() + m.GetGauge().GetValue() + float64(m.GetHistogram().GetSampleCount())
		}
	}
	return all
}

func TestEveryFamilyMovesHoweverTheNodeIsAssembled(t *testing.T) {
	t.Parallel()
	idle := idleFamilies()
	ports := server.PortOptions{Client: "127.0.0.1:0"}
	for _, assembly := range []string{"no port", "Frontend", "New"} {
		t.Run(assembly, func(t *testing.T) {
			t.Parallel()
			var flushes atomic.Int64
			var collector prometheus.Collector
			opts := kv.Options{Dir: "data", Logger: silent}
			opts.NodeOptions.FS = disk.New(1)
			opts.NodeOptions.Hooks.Flushed = func(node.GroupID, int, time.Duration) { flushes.Add(1) }
			ports := ports
			ports.Serving = func(s *server.Server) { collector = s }
			if assembly == "Frontend" {
				opts.Frontends = []kv.Frontend{server.Frontend(ports)}
			}
			store, err := kv.Open(opts)
			require.NoError(t, err)
			defer store.Close()
			host := store.Host()
			switch assembly {
			case "no port":
				collector = host.Collector()
			case "New":
				groups := []server.Group{{ID: 1, Name: "kv", Group: store.Group(), Store: store}}
				s, err := server.New(server.Options{Node: host.Node(), Groups: groups, Logger: silent})
				require.NoError(t, err)
				defer s.Close()
				collector = s
			}
			_, err = store.Txn(t.Context(), kv.Do(kv.Put(b("key"), nil), kv.Append("stream", nil)))
			require.NoError(t, err)
			_, err = store.Get(t.Context(), b("missing"))
			require.ErrorIs(t, err, kv.ErrNotFound)
			require.Eventually(t, func() bool { return flushes.Load() > 0 }, patience, time.Millisecond, "the user's hook")

			hooks := host.Options().Node.Hooks // a single node has no such events
			hooks.Failed(1, "kv", errors.New("broken"))
			hooks.Connected("n2")
			hooks.Disconnected("n2", nil)
			hooks.Dropped("n2", 1)
			hooks.Refused("n2", "")
			for event := range model.SnapshotInstalled + 1 {
				hooks.Image(1, event, 1)
			}
			found := sums(t, collector)
			require.Greater(t, len(found), 35)
			require.Equal(t, 2.0, found["port_requests_total"])
			for family, sum := range found {
				if sum == 0 {
					require.Contains(t, idle, family)
				}
			}
		})
	}
}

// idleFamilies returns the metrics that may stay zero in a node that serves a few requests.
func idleFamilies() []string {
	// These need a fault, TLS or a remote client. They are read from the node or the port at each
	// scrape, and so depend on no hook.
	idle := strings.Fields(`loop_stalled_seconds log_lines_dropped_total problems certificate_expiry_time_seconds
		replica_disk_full replica_refuses_entries replica_damaged_pieces client_connections client_connections_max
		client_connections_refused_total requests_total request_seconds etcd_request_seconds
		memory_budget_refusals_total memory_budget_evictions_total memory_budget_used_bytes`)
	idle = append(idle, "log_repairs_total", "snapshot_repairs_total", "engine_repairs_total")
	idle = append(idle, "stream_unindexed_messages") // The message may have been indexed already.
	idle = append(idle, "node_rollbacks_total")
	// The tests of internal/serve/monitor move these.
	idle = append(idle, "store_compacted_revision", "store_leases", "store_watches")
	// The applier updates these after it has answered.
	idle = append(idle, "store_bytes", "memory_data_bytes", "memory_history_bytes")
	idle = append(idle, "cluster_conflicts", "group_intended_voters")    // These need several nodes.
	idle = append(idle, "memory_limit_bytes", "memory_data_limit_bytes") // These need a memory limit.
	// These need a consumer or a delay. The tests of kv/stream move them.
	idle = append(idle, "stream_consumers", "stream_consumer_max_lag_messages", "stream_consumers_failing",
		"stream_consumers_truncated", "streams_held")
	idle = append(idle, "archive_damaged", "archive_refused", "archive_group_behind") // These need a faulty archive.
	// These need an archive. The tests of internal/harness/conformance move them.
	idle = append(idle, "archive_enabled", "archive_active", "archive_last_backup_time_seconds",
		"archive_written_bytes_total", "archive_failures_total", "archive_gaps_total")
	return idle
}

func TestEachRequestIsCountedOnceUnderItsPort(t *testing.T) {
	t.Parallel()
	opts := kv.Options{Dir: "data", Logger: silent}
	opts.NodeOptions.FS = disk.New(1)
	opts.Frontends = []kv.Frontend{server.Frontend(server.PortOptions{Client: "127.0.0.1:0", Version: "v9",
		AdminAccess: server.AdminAccess{Profiles: server.AccessOff}})}
	store, err := kv.Open(opts)
	require.NoError(t, err)
	defer store.Close()
	ctx, host := t.Context(), store.Host()
	_, err = store.PutWith(ctx, b("a"), nil, kv.PutOptions{})
	require.NoError(t, err)
	_, err = store.CompareAndSwap(ctx, b("b"), 0, nil)
	require.NoError(t, err)
	_, err = store.Delete(ctx, nil)
	require.Error(t, err)

	n := &testNode{server: server.Of(host)}
	n.conn, err = rpc.Dial(ctx, host.Addr("client"), rpc.ConnOptions{Cluster: "ledgerkv"})
	require.NoError(t, err)
	defer n.conn.Close()
	call[rpc.PutResult](&testCluster{t: t}, n, "kv", rpc.VerbPut, &rpc.PutArgs{Key: b("c")})
	fetch(t, n, "/debug/pprof/")
	fetch(t, n, "/livez")

	_, _, text := fetch(t, n, "/metrics")
	var counted []string
	for line := range strings.SplitSeq(text, "\n") {
		if series, ok := strings.CutPrefix(line, "ledgerkv_port_requests_total"); ok && !strings.HasSuffix(line, " 0") {
			counted = append(counted, series)
		}
	}
	require.ElementsMatch(t, []string{
		`{port="embedded",verb="put",code="ok"} 1`, `{port="embedded",verb="swap",code="ok"} 1`,
		`{port="embedded",verb="delete",code="bad request"} 1`, `{port="client",verb="put",code="ok"} 1`,
		`{port="admin",verb="profile",code="denied"} 1`, `{port="admin",verb="probe",code="ok"} 1`,
		`{port="admin",verb="metrics",code="ok"} 1`,
	}, counted)
	require.Contains(t, text, `ledgerkv_port_errors_total{port="admin",code="denied"} 1`)
	require.Contains(t, text, `version="v9"} 1`)
}

func TestNothingIsRegisteredGlobally(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		_, n := single(t)
		for _, path := range []string{"/debug/pprof/", "/debug/pprof/cmdline", "/metrics", "/healthz", "/status", "/"} {
			code, _, _ := fetch(t, n, path)
			require.NotEqual(t, http.StatusNotFound, code, path)
			_, pattern := http.DefaultServeMux.Handler(httptest.NewRequest(http.MethodGet, path, nil))
			require.Empty(t, pattern, path)
		}
		families, err := prometheus.DefaultGatherer.Gather()
		require.NoError(t, err)
		for _, f := range families {
			require.Regexp(t, `^(go|process)_`, f.GetName(), "Prometheus' client registers only these itself")
		}
	})
}
