package monitor

import (
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/node/bridge"
	"github.com/ledgerkv/ledgerkv/internal/node/instance"
	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/node/transport"
)

// watched is a node and its monitor.
type watched struct {
	*Monitor
	t         *testing.T
	n         *instance.Node
	dir       string
	transport transport.Transport
}

// watch opens a node with the group "log".
func watch(t *testing.T, network *transport.Network, id node.NodeID, opts node.Options) watched {
	if opts.Dir == "" {
		opts.Dir = filepath.Join(t.TempDir(), string(id))
	}
	opts.ID = id
	opts.Transport = network.Transport(id)
	opts.Clock = bubbleClock{}
	opts.Logger = slog.New(slog.DiscardHandler)
	n, err := instance.Open(bridge.Options(opts))
	require.NoError(t, err)
	m := New(Options{ID: id, Logger: opts.Logger, Groups: []Group{{ID: 1, Name: "log"}}})
	w := watched{m, t, n, opts.Dir, opts.Transport}
	t.Cleanup(func() {
		w.Close()
		_ = n.Close()
	})
	w.SetNode(n)
	w.Start()
	w.open(1, "log")
	n.StartJoin()
	return w
}

func (w watched) open(id node.GroupID, name string) {
	g, err := w.n.OpenGroup(bridge.GroupOptions(node.GroupOptions{ID: id, Name: name, SegmentSize: 1 << 16}))
	require.NoError(w.t, err)
	w.SetGroup(Group{ID: id, Name: name, Group: g})
}

func (w watched) answers(path string, status int, text string) {
	w.t.Helper()
	got := httptest.NewRecorder()
	w.Handler().ServeHTTP(got, httptest.NewRequest(http.MethodGet, path, nil))
	require.Contains(w.t, got.Body.String(), text)
	require.Equal(w.t, status, got.Code, got.Body.String())
}

var threePeers = []node.Peer{
	{ID: "n1", Address: "memory:n1"}, {ID: "n2", Address: "memory:n2"}, {ID: "n3", Address: "memory:n3"},
}

func watchThree(t *testing.T, network *transport.Network, opts node.Options) (all []watched) {
	opts.Peers = threePeers
	for _, p := range threePeers {
		all = append(all, watch(t, network, p.ID, opts))
	}
	time.Sleep(5 * time.Second)
	return all
}

func TestAMemberStaysReadyWhileAGroupStartsAndIsDropped(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		all := watchThree(t, transport.NewNetwork(), node.Options{})
		w := all[0]
		w.SetGroup(Group{ID: 2, Name: "new"})
		w.answers("/readyz", http.StatusOK, "group new waits to be opened")
		w.open(2, "new")
		time.Sleep(2 * time.Second)
		w.answers("/readyz", http.StatusOK, "starts once a majority")
		all[1].open(2, "new")
		for range 300 {
			time.Sleep(10 * time.Millisecond)
			require.Empty(t, w.Problems(Unready))
		}
		w.answers("/metrics", http.StatusOK, `ledgerkv_group_intended_voters{group="new"} 3`)
		require.NoError(t, w.n.DropGroup(t.Context(), "new"))
		w.answers("/readyz", http.StatusOK, "ok\n")
		w.RemoveGroup(2)
		require.False(t, w.Has("new"))
		require.Len(t, w.Statuses(t.Context()), 1)
	})
}

func TestASplitAndALostCatalogAreReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network := transport.NewNetwork()
		all := watchThree(t, network, node.Options{})
		require.NoError(t, all[0].n.Close())
		lone := watch(t, network, "n1", node.Options{Peers: threePeers[:1]})
		time.Sleep(5 * time.Second)
		lone.answers("/readyz", http.StatusServiceUnavailable, "belongs to a larger cluster")

		require.NoError(t, lone.n.Close())
		other := node.Options{Peers: []node.Peer{threePeers[0], {ID: "x", Address: "memory:x"}}}
		watch(t, network, "x", other)
		watch(t, network, "n1", other)
		time.Sleep(5 * time.Second)
		all[1].answers("/readyz", http.StatusOK, "nodes disagree about their cluster: n1 is in cluster")
		all[1].answers("/metrics", http.StatusOK, "ledgerkv_cluster_conflicts 1")

		require.NoError(t, all[2].n.Close())
		time.Sleep(2 * catalogGrace)
		all[1].answers("/readyz", http.StatusServiceUnavailable, "catalog is not available")
		_, problems := all[1].Diagnose()
		advice := map[string]string{}
		for _, p := range problems {
			advice[p.Code] += p.Cause + "; " + p.Next
		}
		require.Contains(t, advice["no_catalog"], "waiting for a leader")
		require.NotContains(t, advice["no_catalog"]+advice["replica_lagging"], "recover")
		all[1].answers("/metrics", http.StatusOK, "ledgerkv_catalog_available 0")
	})
}

func TestAnEmptyNodeSaysWhomItWaitsFor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		all := watchThree(t, transport.NewNetwork(), node.Options{Seeds: []string{"memory:n4"}})
		all[0].answers("/readyz", http.StatusServiceUnavailable, "memory:n4")
	})
}

func TestAStoppedReplicaOfTheCatalogNeedsARestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n1 := watchThree(t, transport.NewNetwork(), node.Options{})[0]
		require.NoError(t, os.RemoveAll(filepath.Join(n1.dir, "catalog")))
		time.Sleep(time.Minute)
		n1.answers("/livez", http.StatusServiceUnavailable, `"(catalog)" has stopped`)
	})
}

func TestRefusedBackupsFailOnlyTheHealthCheck(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := watchThree(t, transport.NewNetwork(), node.Options{})[0]
		w.Archive.Refused.Store(true)
		w.answers("/healthz", http.StatusServiceUnavailable, "backups are refused")
		w.answers("/readyz", http.StatusOK, "backups are refused")
		w.answers("/livez", http.StatusOK, "ok")
		w.answers("/metrics", http.StatusOK, "ledgerkv_archive_refused 1")
		require.Len(t, w.Problems(Unhealthy), 1)
		require.Empty(t, w.Problems(Unready))
		_, problems := w.Diagnose()
		require.Equal(t, "archive", problems[0].Code)
		require.EqualValues(t, "problem", problems[0].Severity)

		w.Archive.Refused.Store(false)
		w.Archive.Problem.Store(new("an outage"))
		w.answers("/healthz", http.StatusOK, "ok")
	})
}
