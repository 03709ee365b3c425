package etcd

import (
	"log/slog"
	"net/http"
	"net/http/httptest"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/health"
	"google.golang.org/grpc/health/grpc_health_v1"

	"github.com/ledgerkv/ledgerkv/internal/base/disk"
	"github.com/ledgerkv/ledgerkv/internal/serve/monitor"
	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/statemachine"
)

// heldFactory opens machines that apply nothing until released is closed.
type heldFactory struct {
	statemachine.Factory
	released <-chan struct{}
}

type heldMachine struct {
	*kvmachine.Machine
	released <-chan struct{}
}

func (f heldFactory) Open(place statemachine.Place) (statemachine.Machine, error) {
	m, err := f.Factory.Open(place)
	if err != nil {
		return nil, err
	}
	return heldMachine{m.(*kvmachine.Machine), f.released}, nil
}

func (m heldMachine) Apply(entries []statemachine.Entry, to statemachine.Index, results []statemachine.Result) error {
	<-m.released
	return m.Machine.Apply(entries, to, results)
}

func TestProbesFailUntilTheLogIsReplayed(t *testing.T) {
	synctest.Test(t, probesFailUntilTheLogIsReplayed)
}

func probesFailUntilTheLogIsReplayed(t *testing.T) {
	files := disk.New(1)
	open := func(wrap func(statemachine.Factory) statemachine.Factory) *kv.Host {
		engines, err := kv.NewFactory(kv.BTree, kv.EngineOptions{})
		require.NoError(t, err)
		group := kv.MachineGroup(1, "kv", wrap(engines))
		group.SegmentSize = 1 << 16
		host, err := kv.OpenHost(t.Context(), kv.HostOptions{
			Node:   node.Options{Dir: "data", FS: files, Logger: slog.New(slog.DiscardHandler)},
			Groups: []kv.GroupOptions{group},
		})
		require.NoError(t, err)
		return host
	}
	host := open(func(f statemachine.Factory) statemachine.Factory { return f })
	store, err := kv.Attach(host.Group("kv"))
	require.NoError(t, err)
	_, err = store.Put(t.Context(), []byte("key"), nil)
	require.NoError(t, err)
	_, err = New(Options{Store: store})
	require.ErrorContains(t, err, "Options.Store has no host")
	require.NoError(t, store.Close())
	require.NoError(t, host.Close())

	released := make(chan struct{})
	release := sync.OnceFunc(func() { close(released) })
	host = open(func(f statemachine.Factory) statemachine.Factory { return heldFactory{f, released} })
	defer host.Close()
	defer release()
	// A host's own stores take no factory that could hold them, so this server has only what the probes need.
	s := &Server{group: host.Group("kv"), monitor: host.Collector().(*monitor.Monitor), health: health.NewServer()}
	s.updateHealth()
	state, err := s.health.Check(t.Context(), &grpc_health_v1.HealthCheckRequest{})
	require.NoError(t, err)
	require.Equal(t, grpc_health_v1.HealthCheckResponse_NOT_SERVING, state.Status)
	probe := func(path string) int {
		mux, page := http.NewServeMux(), httptest.NewRecorder()
		s.serveHealth(mux)
		mux.ServeHTTP(page, httptest.NewRequest(http.MethodGet, path, nil))
		return page.Code
	}
	require.Eventually(t, func() bool { return s.group.Role().Leader != "" }, time.Minute, time.Millisecond)
	require.Equal(t, http.StatusServiceUnavailable, probe("/readyz"))
	require.Equal(t, http.StatusServiceUnavailable, probe("/health"))
	require.Equal(t, http.StatusOK, probe("/livez"))
	require.Equal(t, http.StatusOK, probe("/health?serializable=true"), "it is a liveness probe, and a restart won't help")

	release()
	require.Eventually(t, func() bool { return probe("/readyz") == http.StatusOK }, time.Minute, time.Millisecond)
}
