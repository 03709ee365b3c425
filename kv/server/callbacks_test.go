package server_test

import (
	"context"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/internal/base/disk"
	"github.com/ledgerkv/ledgerkv/internal/node/bridge"
	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/internal/node/instance"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
	"github.com/ledgerkv/ledgerkv/kv/server"
	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/node/model"
	"github.com/ledgerkv/ledgerkv/node/transport"
)

// panicLog keeps the lines of a log.
type panicLog struct {
	mu   sync.Mutex
	text strings.Builder
}

func (l *panicLog) Write(line []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(line)
}

func (l *panicLog) logger() *slog.Logger { return slog.New(slog.NewTextHandler(l, nil)) }

// count returns how often a panic with this value was logged with its stack.
func (l *panicLog) count(value string) int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return strings.Count(l.text.String(), "panic: "+value+`\ngoroutine`)
}

func TestAPanicInAnObserverIsLoggedOnce(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var log panicLog
		c := kvtest.NewWith(t, 1, kvtest.Options{Configure: func(_ int, opts *kv.HostOptions) {
			opts.Node.Logger = log.logger()
			opts.Node.Hooks.Flushed = func(node.GroupID, int, time.Duration) { panic("flushed") }
			opts.Node.Hooks.RoleChanged = func(node.GroupID, string, node.RoleState) { panic("role") }
			opts.Node.Hooks.Opening = func(node.GroupID, string, model.Opening) { panic("opening") }
			opts.Observe.Tracer = func(_ context.Context, op string, _ time.Time) func(kv.Trace) {
				if op == "put" {
					panic("trace")
				}
				return func(kv.Trace) { panic("trace") }
			}
		}})
		for range 3 {
			_, err := c.Client().Put(t.Context(), []byte("k"), nil)
			require.NoError(t, err)
			_, err = c.Client().Get(t.Context(), []byte("k"))
			require.NoError(t, err)
		}
		synctest.Wait()
		for _, value := range []string{"flushed", "role", "opening", "trace"} {
			require.Equal(t, 1, log.count(value), value)
		}
	})
}

func TestAPanicInACallbackOfTheServerIsLoggedOnce(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var log panicLog
		_, follows := newCluster(t, 3).leader("kv")
		s := newServer(t, server.Options{
			Node: follows.node, Logger: log.logger(), Members: []server.Member{{ID: "n9", Peer: "n9"}},
			AdminAccess: server.AdminAccess{Profiles: server.AccessIdentity},
			ClientOf:    func(string) string { panic("address") },
			Tables:      func(context.Context) []server.Table { panic("tables") },
			Identify:    func(*http.Request) (string, error) { panic("identify") },
		})
		for range 2 {
			require.Empty(t, server.Translate(s, &node.NotLeaderError{Leader: "n9"}).Address)
			require.Empty(t, server.TablesOf(s, t.Context()))
			answer := httptest.NewRecorder()
			s.Admin().ServeHTTP(answer, httptest.NewRequest("GET", "http://localhost/debug/pprof/", nil))
			require.Equal(t, http.StatusUnauthorized, answer.Code)
			require.NotContains(t, answer.Body.String(), "goroutine")
		}
		synctest.Wait()
		for _, value := range []string{"address", "tables", "identify"} {
			require.Equal(t, 1, log.count(value), value)
		}
	})
}

func loneNode(log *slog.Logger) node.Options {
	return node.Options{Dir: "data", ID: "n1", Peers: []node.Peer{{ID: "n1", Address: "memory:n1"}}, FS: disk.New(1),
		Logger: log, Transport: transport.NewNetwork().Transport("n1"), Clock: bubbleClock{}}
}

func TestAPanicInServingIsTheErrorOfOpenHost(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		ports := server.Frontend(server.PortOptions{
			ClientListener: kvtest.New(t, 1).Listen(0, 8000), Serving: func(*server.Server) { panic("serving") },
		})
		_, err := kv.OpenHost(t.Context(), kv.HostOptions{
			Node: loneNode(silent), Groups: []kv.GroupOptions{{ID: 1, Name: "kv", Store: true}},
			Frontends: []kv.Frontend{ports},
		})
		require.ErrorContains(t, err, "panic: serving")
	})
}

func TestAPanicInACheckBeforeABootstrapIsItsError(t *testing.T) {
	t.Parallel()
	for value, set := range map[string]func(*config.Options){
		"restore": func(o *config.Options) {
			o.Restore = func(context.Context, func(node.RestoreOptions) error) error { panic("restore") }
		},
		"check": func(o *config.Options) {
			o.Peers = append(o.Peers, node.Peer{ID: "n2", Address: "memory:n2"})
			o.MayBootstrap = func(context.Context) error { panic("check") }
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			var log panicLog
			opts := bridge.Options(loneNode(log.logger()))
			set(&opts)
			n, err := instance.Open(opts)
			require.NoError(t, err)
			if opts.Restore != nil {
				n.StartJoin()
			}
			time.Sleep(2 * time.Minute)
			require.NoError(t, n.Close())
			require.Positive(t, log.count(value), value)
		})
	}
}

func TestAPanicInDialIsTheErrorOfAClientsCall(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c, err := client.Open(client.Options{Endpoints: []string{"127.0.0.1:7411"},
			Dial: func(context.Context, string) (net.Conn, error) { panic("dial") }})
		require.NoError(t, err)
		defer c.Close()
		_, err = c.Put(t.Context(), []byte("k"), nil)
		require.ErrorContains(t, err, "panic: dial")
		require.NotErrorIs(t, err, client.ErrUncertain)
	})
}
