package main

import (
	"fmt"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv/kvtest"
)

// longTrip is a round trip beside which the 10 ms of a node's tick don't count.
const longTrip = 60 * time.Millisecond

// roundTrips returns how many a request takes.
func roundTrips(t *testing.T, at *instance, method, path string) int {
	time.Sleep(2 * longTrip)
	began := time.Now()
	status, body := at.call(t.Context(), method, path)
	require.Equal(t, http.StatusOK, status, body)
	return int((time.Since(began) + longTrip*3/4) / longTrip)
}

// The limits are the costs of a handle that is prepared once and then kept.
func TestANewHandleForEachRequestCostsNoRoundTrip(t *testing.T) {
	type costs struct{ get, put, count int }
	for place, limits := range map[string]struct{ plain, next costs }{
		"leader":     {costs{get: 1, put: 1}, costs{get: 1, put: 1, count: 1}},
		"follower":   {costs{get: 1, put: 2}, costs{get: 1, put: 2, count: 1}},
		"no replica": {costs{get: 2, put: 4}, costs{get: 2, put: 5, count: 6}},
	} {
		t.Run(place, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				cluster := kvtest.NewWith(t, replicaCount, kvtest.Options{Latency: longTrip / 2})
				d := &deployment{Cluster: cluster, t: t}
				d.createOld("acme", 0)
				time.Sleep(5 * time.Second)
				leader := d.LeaderOf(prefix + "acme")
				host := d.Host(map[string]int{"leader": leader, "follower": leader%3 + 1, "no replica": 0}[place])
				placed := 0
				measure := func(version func(*service) http.Handler, counts bool) (last costs) {
					s := newService(host)
					at := &instance{service: s, Handler: version(s)}
					for range 3 { // The first requests prepare the table and open a session.
						placed++
						last.put = roundTrips(t, at, "PUT", fmt.Sprint("acme/orders/", placed, "?item=pears"))
						last.get = roundTrips(t, at, "GET", "acme/orders/old1")
						if counts {
							last.count = roundTrips(t, at, "GET", "acme/items/pears")
						}
					}
					return last
				}
				for limit, found := range map[*costs]costs{
					&limits.plain: measure((*service).routes, false),
					&limits.next:  measure(nextVersion, true),
				} {
					assert.LessOrEqual(t, found.get, limit.get, "a get")
					assert.LessOrEqual(t, found.put, limit.put, "a put")
					assert.LessOrEqual(t, found.count, limit.count, "a count")
				}
			})
		})
	}
}
