package main

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/harness/tier"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
)

func request(h http.Handler, method, path, body string) (status int, response string) {
	w := httptest.NewRecorder()
	h.ServeHTTP(w, httptest.NewRequest(method, path, strings.NewReader(body)))
	return w.Code, w.Body.String()
}

func TestTheHTTPAPI(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := kvtest.New(t, 3)
		one, two := start(t.Context(), c.Store(1)), start(t.Context(), c.Store(2))
		for _, step := range []struct {
			method, path, body string
			status             int
			response           string
		}{
			{"PUT", "/jobs/a", `{"Owner":"ann","Cost":600000}`, 200, `"State":"queued"`},
			{"PUT", "/jobs/a", `{"Owner":"ann","Cost":1}`, 409, "exists"},
			{"PUT", "/jobs/b", `{"Owner":"ann","Cost":600000}`, 409, "not enough credit"},
			{"PUT", "/jobs/b", `{"Owner":"ann","Cost":-1}`, 400, "Cost"},
			{"PUT", "/jobs/" + strings.Repeat("x", 5000), `{}`, 400, "key"},
			{"PUT", "/jobs/" + strings.Repeat("x", 257), `{}`, 400, "at most 256 bytes"},
			{"GET", "/jobs/b", "", 404, "does not exist"},
			{"GET", "/metrics", "", 404, ""},
			{"GET", "/readyz", "", 200, ""},
		} {
			status, response := request(one, step.method, step.path, step.body)
			require.Equal(t, step.status, status, "%s %.20s: %s", step.method, step.path, response)
			require.Contains(t, response, step.response)
		}
		_, reasons := request(one, "GET", "/readyz", "")
		require.Empty(t, reasons, "the public port shows only the status")
		time.Sleep(time.Second)
		_, response := request(two, "GET", "/jobs/a", "")
		require.JSONEq(t, `{"ID":"a","Owner":"ann","State":"scheduled","Cost":600000,"Turn":1}`, response)
	})
}

// replicas runs the service on each node of a cluster, and starts it again after a restart.
type replicas struct {
	ctx      context.Context
	cluster  *kvtest.Cluster
	mu       sync.Mutex
	handlers map[*kv.Store]http.Handler
}

func (r *replicas) at(node int) http.Handler {
	r.mu.Lock()
	defer r.mu.Unlock()
	store := r.cluster.Store(node)
	if r.handlers[store] == nil {
		r.handlers[store] = start(r.ctx, store)
	}
	return r.handlers[store]
}

func TestNoJobIsLostOrDoubledUnderFaults(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := kvtest.New(t, 3)
		r := &replicas{ctx: t.Context(), cluster: c, handlers: map[*kv.Store]http.Handler{}}
		var accepted atomic.Int64
		submitNext := func(node int) { // It repeats a job until a replica has accepted it.
			path := fmt.Sprint("/jobs/", accepted.Load())
			status, _ := request(r.at(node), "PUT", path, `{"Owner":"ann","Cost":1}`)
			if status == http.StatusOK || status == http.StatusConflict {
				accepted.Add(1)
			}
		}
		attempts := 0
		c.RunFaults(tier.Pick(6*time.Second, 15*time.Second), func(context.Context) {
			attempts++
			submitNext(attempts % 3)
			time.Sleep(50 * time.Millisecond)
		})
		for node := range 3 {
			submitNext(node)
		}
		time.Sleep(5 * time.Second)

		var all []Job
		for job, err := range jobs.All(t.Context(), c.Store(0)) {
			require.NoError(t, err)
			all = append(all, job)
		}
		require.Len(t, all, int(accepted.Load()))
		requireScheduledOnce(t, all)
		spent, err := counters.On(c.Store(0)).Get(t.Context(), "spent/ann")
		require.NoError(t, err)
		require.EqualValues(t, len(all), spent)
	})
}

// requireScheduledOnce checks that n jobs have the turns 1 to n. A job that was scheduled twice would
// leave a gap.
func requireScheduledOnce(t *testing.T, all []Job) {
	t.Helper()
	require.NotEmpty(t, all)
	taken := map[uint32]bool{}
	for _, job := range all {
		require.Equal(t, "scheduled", job.State, job.ID)
		require.True(t, job.Turn >= 1 && int(job.Turn) <= len(all) && !taken[job.Turn],
			"job %s of %d has turn %d", job.ID, len(all), job.Turn)
		taken[job.Turn] = true
	}
}
