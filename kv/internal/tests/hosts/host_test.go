package hosts_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/base/disk"
	"github.com/ledgerkv/ledgerkv/internal/harness/hosttest"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/node/model"
	"github.com/ledgerkv/ledgerkv/node/transport"
)

// Each node is closed in turn, leaders and followers, while all three take writes.
func TestCloseCausesNoUncertainWrite(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := kvtest.New(t, 3)
		for i := range c.Size() {
			defer hosttest.Stop(t, c, i)
		}
		for round := range 6 {
			hosts := []*kv.Host{c.Host(0), c.Host(1), c.Host(2)}
			for _, h := range hosts {
				_, err := h.Store("kv").Put(t.Context(), []byte("ready"), nil)
				require.NoError(t, err)
			}
			closing := round % 3
			if round%2 == 0 {
				closing = c.Leader()
			}
			failures := writeWhileClosing(t.Context(), hosts, closing)
			require.Empty(t, failures, "round %d", round)
			c.Restart(closing)
		}
	})
}

// writeWhileClosing closes a host in the middle of writes on all hosts. It returns every error but
// the plain ErrClosed of the closing host.
func writeWhileClosing(ctx context.Context, hosts []*kv.Host, closing int) (failures []error) {
	errs := make([]error, 25)
	var writers sync.WaitGroup
	var written atomic.Int32
	for w := range 24 {
		store := hosts[w%3].Store("kv")
		writers.Go(func() {
			for i := 0; i < 30 && errs[w] == nil; i++ {
				_, errs[w] = store.Put(ctx, fmt.Append(nil, w), nil)
				if written.Add(1) == 100 {
					writers.Go(func() { errs[24] = hosts[closing].Close() })
				}
			}
			if w%3 == closing && errors.Is(errs[w], kv.ErrClosed) && !errors.Is(errs[w], kv.ErrUncertain) {
				errs[w] = nil
			}
		})
	}
	writers.Wait()
	for _, err := range errs {
		if err != nil {
			failures = append(failures, err)
		}
	}
	return failures
}

// idleServer is a frontend that accepts nothing and records what the host calls.
type idleServer struct {
	calls  []string
	failed chan error
}

func (s *idleServer) Serve(string, net.Listener) error { return <-s.failed }
func (s *idleServer) Update() error                    { return s.record("update") }
func (s *idleServer) Shutdown(context.Context) error   { return s.record("shutdown") }
func (s *idleServer) Close() error                     { close(s.failed); return s.record("close") }
func (s *idleServer) record(call string) error         { s.calls = append(s.calls, call); return nil }

type idleListener struct {
	net.Listener
	closed atomic.Bool
}

func (l *idleListener) Addr() net.Addr { return &net.UnixAddr{Name: "memory:client"} }
func (l *idleListener) Close() error   { l.closed.Store(true); return nil }

func TestHostOwnsItsFrontendsAndJobs(t *testing.T) {
	t.Parallel()
	for name, last := range map[string][]string{"Close": {"shutdown", "close"}, "Stop": {"close"}} {
		synctest.Test(t, func(t *testing.T) {
			server, l := &idleServer{failed: make(chan error)}, &idleListener{}
			opts := hosttest.InMemory(disk.New(1))
			opts.Frontends = []kv.Frontend{{
				Endpoints: []kv.Endpoint{{Name: "client", Listener: l}},
				Start:     func(*kv.Host) (kv.FrontendServer, error) { return server, nil },
			}}
			h, err := kv.OpenHost(t.Context(), opts)
			require.NoError(t, err)
			require.Equal(t, "memory:client", h.Options().Node.Client)
			require.ErrorContains(t, h.Open(t.Context()), "twice")
			server.failed <- net.ErrClosed
			require.ErrorIs(t, <-h.Failed(), net.ErrClosed)

			returned := false
			h.Go("slow", func(ctx context.Context) error {
				<-ctx.Done()
				time.Sleep(time.Minute)
				returned = true
				return nil
			})
			require.NoError(t, map[string]func() error{"Close": h.Close, "Stop": h.Stop}[name]())
			require.True(t, returned)
			require.True(t, l.closed.Load())
			require.Equal(t, append([]string{"update", "update", "update"}, last...), server.calls)
			h.Go("late", func(context.Context) error { t.Error("a job ran after the end"); return nil })
		})
	}
}

func TestAnInterruptedStartReleasesTheDirectory(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		d := disk.New(1)
		ctx, cancel := context.WithCancel(t.Context())
		opts := hosttest.InMemory(d)
		opts.Node.Hooks.Opening = func(_ node.GroupID, name string, _ model.Opening) {
			if name == "events" {
				cancel()
			}
		}
		_, err := kv.OpenHost(ctx, opts)
		require.ErrorIs(t, err, context.Canceled)
		require.ErrorIs(t, err, kv.ErrClosed)

		ctx, cancel = context.WithCancel(t.Context())
		h, err := kv.OpenHost(ctx, hosttest.InMemory(d))
		require.NoError(t, err)
		cancel()
		synctest.Wait()
		_, err = h.Store("kv").Put(t.Context(), []byte("k"), nil)
		require.NoError(t, err, "the context only governs the start")
		require.NoError(t, h.Close())
	})
}

func TestOmittedAndDamagedGroups(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		d := disk.New(1)
		store, err := kv.Open(hosttest.AsOpen(d))
		require.NoError(t, err)
		require.NoError(t, store.Close())

		host, open := hosttest.InMemory(d), hosttest.AsOpen(d)
		host.Groups, open.Groups = host.Groups[:1], nil
		_, err = kv.OpenHost(t.Context(), host)
		require.ErrorIs(t, err, kv.ErrGroupOmitted)
		require.ErrorContains(t, err, `group 2 "events"`)
		_, err = kv.Open(open)
		require.ErrorIs(t, err, kv.ErrGroupOmitted)

		var corrupt *ledger.CorruptionError
		lostStore := d.Clone()
		require.NoError(t, lostStore.RemoveAll("data/groups/0000000000000001"))
		_, err = kv.Open(hosttest.AsOpen(lostStore))
		require.ErrorAs(t, err, &corrupt, "Open has no store to return")
		h, err := kv.OpenHost(t.Context(), hosttest.InMemory(lostStore))
		require.NoError(t, err)
		require.Nil(t, h.Store("kv"))
		require.ErrorAs(t, h.Groups()[0].Err, &corrupt)
		require.NotNil(t, h.Group("events"))
		require.NoError(t, h.Close())

		require.NoError(t, lostStore.RemoveAll("data/groups/0000000000000002"))
		_, err = kv.OpenHost(t.Context(), hosttest.InMemory(lostStore))
		require.ErrorContains(t, err, "no group could be opened")
	})
}

func TestHostOptionsReportEveryProblem(t *testing.T) {
	t.Parallel()
	log, l := kv.LogGroup(1, "events"), &idleListener{}
	log.LeaderOnly = true
	store := kv.StoreGroup(1, "kv")
	store.TrimAnyAgeFrom = 0.9
	_, err := kv.NewHost(kv.HostOptions{
		Node: node.Options{Peers: []node.Peer{
			{ID: "n1", Address: "127.0.0.1:1"}, {ID: "n2", Address: "127.0.0.1:1"}, {ID: "n3", Address: "localhost"},
		}},
		Groups: []kv.GroupOptions{log, store},
		Frontends: []kv.Frontend{{Endpoints: []kv.Endpoint{
			{Name: "client"}, {Name: "admin", Address: ":1"}, {Name: "admin", Address: "127.0.0.1:0", Listener: l},
		}}},
	})
	for _, problem := range []string{
		"Dir is required", "the node has no name", "n1 and n2 have the same address", `n3 has the address "localhost"`,
		`group "events" is not a store`, `found 1 twice: for "events" and "kv"`, "are for groups without a machine",
		"no Start function", `the client port has the address ""`, `two ports are named "admin"`,
		"the peer port (127.0.0.1:1) and the admin port (:1)", "both an address and a listener",
	} {
		require.ErrorContains(t, err, problem)
	}
	require.True(t, l.closed.Load())
}

func TestOpenRefusesANamelessMemberAndBadPeerAddresses(t *testing.T) {
	t.Parallel()
	for name, set := range map[string]func(*kv.Options){
		"peers": func(o *kv.Options) {
			o.Peers = []kv.Peer{{ID: "n1", Address: "memory:n1"}, {ID: "n2", Address: "memory:n2"}}
		},
		"join": func(o *kv.Options) { o.Join = true },
	} {
		opts := hosttest.AsOpen(disk.New(1))
		opts.NodeOptions.Transport = transport.NewNetwork().Transport("n1")
		set(&opts)
		_, err := kv.Open(opts)
		require.ErrorContains(t, err, "the node has no name", name)
	}
	opts := kv.Options{Dir: "data", Node: "n1", Listen: "127.0.0.1:0", Peers: []kv.Peer{
		{ID: "n1", Address: "127.0.0.1:1"}, {ID: "n2", Address: "127.0.0.1:1"}, {ID: "n3", Address: "localhost"},
	}}
	require.ErrorContains(t, opts.Validate(), `n3 has the address "localhost"`)
	require.ErrorContains(t, opts.Validate(), "n1 and n2 have the same address")
}
