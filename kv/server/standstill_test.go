package server_test

import (
	"context"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv/server"
	"github.com/ledgerkv/ledgerkv/node"
)

// TestALoopThatStandsStill: /healthz names it within seconds, whatever else waits for it, and is
// green again when it goes on.
func TestALoopThatStandsStill(t *testing.T) {
	t.Parallel()
	open, called := make(chan struct{}), make(chan struct{}, 1)
	n, err := node.Open(node.Options{Dir: t.TempDir(), Owners: 1, Logger: silent,
		Hooks: node.Hooks{RoleChanged: func(node.GroupID, string, node.RoleState) {
			select {
			case called <- struct{}{}:
				<-open
			default:
			}
		}}})
	require.NoError(t, err)
	defer n.Close()
	g, err := n.OpenGroup(node.GroupOptions{ID: 1, Name: "log"})
	require.NoError(t, err)
	s, err := server.New(server.Options{Node: n, Logger: silent, Groups: []server.Group{{ID: 1, Name: "log", Group: g}}})
	require.NoError(t, err)
	defer s.Close()
	page := func(path string) (int, string) {
		r := httptest.NewRecorder()
		s.Admin().ServeHTTP(r, httptest.NewRequest(http.MethodGet, path, nil))
		return r.Code, r.Body.String()
	}
	code, body := http.StatusOK, ""
	require.Eventually(t, func() bool {
		code, body = page("/healthz")
		return code == http.StatusServiceUnavailable
	}, patience, 100*time.Millisecond)
	require.Regexp(t, `hook RoleChanged for \d+s`, body)
	require.Eventually(t, func() bool {
		_, body = page("/healthz")
		return strings.Contains(body, "owner-0 for ")
	}, patience, 100*time.Millisecond)
	_, body = page("/metrics")
	require.Regexp(t, `ledgerkv_loop_stalled_seconds\{loop="owner-0"\} [1-9]`, body)
	require.Contains(t, body, `ledgerkv_loop_stalled_seconds{loop="syncer"} 0`)
	require.Contains(t, body, "ledgerkv_log_lines_dropped_total ")
	close(open)
	require.Eventually(t, func() bool {
		code, body = page("/healthz")
		return code == http.StatusOK
	}, patience, 100*time.Millisecond, body)
}

// stuck is a log handler that blocks its callers until open is closed.
type stuck struct {
	slog.Handler
	open chan struct{}
}

func (s stuck) Handle(context.Context, slog.Record) error {
	<-s.open
	return nil
}

// TestALogThatNobodyTakes: a server looks at its health and ends all the same.
func TestALogThatNobodyTakes(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		log := stuck{silent.Handler(), make(chan struct{})}
		defer close(log.open)
		s, err := server.New(server.Opening(server.Options{Logger: slog.New(log)}))
		require.NoError(t, err)
		time.Sleep(5 * time.Second)   // it logs that the node is still starting
		require.NoError(t, s.Close()) // synctest reports a deadlock if this waits for the log
	})
}
