package main

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
)

// docs/guides/testing-your-service.md shows this test.
func TestOrdersSurviveRandomFaults(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := kvtest.NewWith(t, 3, kvtest.Options{Voters: 3})
		services := c.RunService(func(ctx context.Context, i int, ready func(context.Context, http.Handler)) error {
			var prepared atomic.Bool
			ready(ctx, routes(c.Store(i), &prepared))
			return work(ctx, c.Store(i), &prepared) // until ctx ends
		})
		buyer := customer{services: services}
		c.RunFaults(15*time.Second, buyer.order)
		buyer.requireFewClosedErrors(t)

		c.AddReplicas(3)
		c.StopReplicas(0, 1, 2)
		buyer.requireConfirmations(t) // of every acknowledged order
	})
}

func TestTheServiceRestartsOnFullDisks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := kvtest.NewWith(t, 3, kvtest.Options{Configure: func(_ int, opts *kv.HostOptions) {
			opts.Node.FS.(interface{ SetCapacity(uint64) }).SetCapacity(2 << 20)
			opts.Groups[0].SegmentSize = 1 << 16
		}})
		requireRuns := func(store *kv.Store) {
			ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
			defer cancel()
			var prepared atomic.Bool
			err := work(ctx, store, &prepared)
			require.Error(t, ctx.Err(), "the service has ended early: %v", err)
			require.True(t, prepared.Load())
		}
		c.SetLeader(0)
		store := c.Store(0)
		requireRuns(store)
		for appends, refusals := 0, 0; refusals < 10; appends++ { // The first refusals come while space is reclaimed.
			require.Less(t, appends, 1000)
			_, err := store.Stream("filler").Append(t.Context(), make([]byte, 12<<10))
			if err == nil {
				refusals = 0
				continue
			}
			require.ErrorIs(t, err, kv.ErrDiskFull)
			refusals++
			time.Sleep(time.Second)
		}
		requireRuns(store)
		requireRuns(c.Store(1))
		require.ErrorIs(t, store.Stream("placed").SetRetention(t.Context(), kv.Retention{}), kv.ErrDiskFull)
		require.ErrorIs(t, store.Stream("new").SetRetention(t.Context(), kv.Retention{}), kv.ErrDiskFull)
	})
}

// customer places orders, one at a time, and remembers the answers.
type customer struct {
	services *kvtest.Services[http.Handler]
	// sent counts all orders, and closed those that met a closed store.
	sent, closed int
	// acknowledged has the paths of the orders that succeeded.
	acknowledged []string
}

// request calls one of the instances that run.
func (c *customer) request(ctx context.Context, method, path string) (status int, body string) {
	handler, err := c.services.Pick(ctx)
	if err != nil {
		return http.StatusBadGateway, err.Error()
	}
	w := httptest.NewRecorder()
	handler.ServeHTTP(w, httptest.NewRequestWithContext(ctx, method, path, nil))
	return w.Code, w.Body.String()
}

// order is a workload. Faults make some of its requests fail.
func (c *customer) order(ctx context.Context) {
	c.sent++
	path := fmt.Sprint("/orders/", c.sent)
	switch status, body := c.request(ctx, "PUT", path+"?item=apples"); {
	case status == http.StatusOK:
		c.acknowledged = append(c.acknowledged, path)
	case strings.Contains(body, "closed"):
		c.closed++
	}
}

// requireFewClosedErrors allows for the requests that were running when their node stopped.
func (c *customer) requireFewClosedErrors(t *testing.T) {
	t.Helper()
	t.Logf("of %d orders, %d were acknowledged and %d met a closed store", c.sent, len(c.acknowledged), c.closed)
	require.NotEmpty(t, c.acknowledged)
	require.Less(t, c.closed, c.sent/10)
}

// requireConfirmations waits until the workers have confirmed each acknowledged order. The job of a worker that has
// crashed runs again when its lease has ended.
func (c *customer) requireConfirmations(t *testing.T) {
	t.Helper()
	deadline := time.Now().Add(2 * time.Minute)
	for _, path := range c.acknowledged {
		for {
			status, body := c.request(t.Context(), "GET", path)
			require.Equal(t, http.StatusOK, status, "%s: %s", path, body)
			if strings.Contains(body, `{"Item":"apples","Confirmed":true}`) {
				break
			}
			require.True(t, time.Now().Before(deadline), "%s is not confirmed: %s", path, body)
			time.Sleep(time.Second)
		}
	}
}
