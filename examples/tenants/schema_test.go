package main

import (
	"context"
	"fmt"
	"net/http"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/table"
)

// oldOrders is the number of a tenant's orders for "apple". They fill several batches of a migration.
const oldOrders = 600

// nextVersion adds a migration that renames "apple" to "apples", and an index with a route that counts orders.
func nextVersion(s *service) http.Handler {
	s.orders.Migrate("plural", func(_ string, order *Order) error {
		if order.Item == "apple" {
			order.Item = "apples"
		}
		return nil
	})
	byItem := table.Index(s.orders, "item", func(order Order) string { return order.Item })
	mux := http.NewServeMux()
	mux.HandleFunc("GET /tenants/{tenant}/items/{item}", func(w http.ResponseWriter, r *http.Request) {
		count, err := byItem.Where(r.PathValue("item")).Count(r.Context(), s.store(r))
		respond(w, count, err)
	})
	mux.Handle("/", s.routes())
	return mux
}

// createOld creates a tenant with orders that need the migration, on all nodes but one.
func (d *deployment) createOld(tenant string, without int) {
	d.create(tenant, (without+1)%replicaCount, (without+2)%replicaCount, (without+3)%replicaCount)
	rows := func(yield func(string, Order) bool) {
		for i := 0; i < oldOrders && yield(fmt.Sprint("old", i), Order{Item: "apple"}); i++ {
		}
	}
	_, err := newService(nil).orders.On(d.Host(0).DB(prefix+tenant)).Load(d.t.Context(), rows, table.BulkOptions{})
	require.NoError(d.t, err)
}

func TestNoAnswerIsWrongWhileAnIndexAndAMigrationRollOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := deploy(t)
		var customers [replicaCount]customer
		for i := range customers {
			customers[i] = customer{t: t, tenant: fmt.Sprint("t", i)}
			d.createOld(customers[i].tenant, i)
		}
		// balancer is held for reading during a request, so that a replica finishes its requests before it stops.
		var balancer [replicaCount]sync.RWMutex
		var upgraded [replicaCount]atomic.Bool
		ctx, stop := context.WithCancel(t.Context())
		var callers sync.WaitGroup
		defer callers.Wait()
		defer stop()
		for i := range customers {
			callers.Go(func() {
				for turn := 0; ctx.Err() == nil && !t.Failed(); turn++ {
					if at := turn % replicaCount; balancer[at].TryRLock() {
						customers[i].visit(d.replicas[at].Load(), upgraded[at].Load())
						balancer[at].RUnlock()
					}
					time.Sleep(20 * time.Millisecond)
				}
			})
		}
		for i := range replicaCount {
			for !balancer[i].TryLock() { // Lock would stop the test's clock.
				time.Sleep(time.Millisecond)
			}
			d.upgrade(i, nextVersion)
			upgraded[i].Store(true)
			balancer[i].Unlock()
			time.Sleep(2 * time.Second)
		}
		stop()
		callers.Wait()
		for _, c := range customers {
			assert.Greater(t, c.counts, replicaCount, "the queries of %s", c.tenant)
		}
	})
}

// customer makes all requests of a tenant, so it knows each right answer.
type customer struct {
	t              *testing.T
	tenant         string
	placed, counts int
}

// visit makes one request of each kind that a replica's version has.
func (c *customer) visit(at *instance, upgraded bool) {
	call := func(method, path string) string {
		status, body := at.call(c.t.Context(), method, c.tenant+path)
		assert.Equal(c.t, http.StatusOK, status, "%s %s%s: %s", method, c.tenant, path, body)
		return body
	}
	old := call("GET", "/orders/old99") // A migration reaches this key last.
	if upgraded {
		assert.Contains(c.t, old, `"apples"`, c.tenant)
		assert.Equal(c.t, strconv.Itoa(oldOrders+c.placed), call("GET", "/items/apples"), c.tenant)
		c.counts++
	} else {
		assert.Regexp(c.t, `"apples?"`, old, c.tenant)
	}
	// The old version writes the new form too: here both have one struct and one executable, so a table can't always
	// tell them apart. It lacks the index.
	call("PUT", fmt.Sprintf("/orders/new%d?item=apples", c.placed))
	c.placed++
}

func TestAStoreThatTakesOverANameIsPreparedAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := deploy(t)
		d.createOld("acme", 0)
		time.Sleep(time.Minute)
		beforeMigration := time.Now()
		time.Sleep(time.Minute)
		d.upgrade(0, nextVersion)
		d.expect(0, "GET", "acme/items/apples", http.StatusOK, strconv.Itoa(oldOrders))

		d.expect(1, "DELETE", "acme", http.StatusOK, "deleted")
		_, err := d.Host(1).RestoreGroup(t.Context(), kv.GroupRestore{Name: "tenant-acme", Time: beforeMigration})
		require.NoError(t, err)
		d.expect(0, "GET", "acme/orders/old99", http.StatusOK, `"apples"`)

		d.expect(1, "DELETE", "acme", http.StatusOK, "deleted")
		d.createOld("acme", 0)
		d.expect(0, "PUT", "acme/orders/17?item=apples", http.StatusOK, "placed")
		d.expect(0, "GET", "acme/items/apples", http.StatusOK, strconv.Itoa(oldOrders+1))
	})
}

func TestAPreparationWaitsAndFailsAloneAndIsTriedAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := deploy(t)
		d.create("stuck", 3)
		d.createOld("full", 0)
		d.createOld("acme", 0)
		time.Sleep(time.Second)
		d.setQuota(1, "full", 1)
		d.upgrade(0, nextVersion)
		d.Stop(3)

		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		answer := make(chan int, 1)
		go func() {
			status, _ := d.replicas[0].Load().call(ctx, "GET", "stuck/orders/17")
			answer <- status
		}()
		synctest.Wait()
		d.expect(0, "GET", "full/items/apples", http.StatusInsufficientStorage, "preparing")
		d.expect(0, "GET", "full/orders/old99", http.StatusOK, `"apples"`)
		d.expect(0, "GET", "acme/items/apples", http.StatusOK, strconv.Itoa(oldOrders))
		require.Empty(t, answer)
		cancel()
		require.Equal(t, http.StatusServiceUnavailable, <-answer)

		d.setQuota(1, "full", quotaBytes)
		d.expect(0, "GET", "full/items/apples", http.StatusOK, strconv.Itoa(oldOrders))
		d.upgrade(3, (*service).routes)
		d.expect(0, "GET", "stuck/items/apples", http.StatusOK, "0")
	})
}

func TestOnlyTheFirstRequestsPrepareAStore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := deploy(t)
		d.createOld("acme", 0)
		d.upgrade(0, nextVersion)
		at := d.replicas[0].Load()
		var migrated atomic.Int64
		at.orders.Migrate("count", func(string, *Order) error {
			migrated.Add(1)
			return nil
		})
		var callers sync.WaitGroup
		for range 50 {
			callers.Go(func() {
				_, body := at.call(t.Context(), "GET", "acme/items/apples")
				assert.Equal(t, strconv.Itoa(oldOrders), body)
			})
		}
		callers.Wait()
		require.EqualValues(t, oldOrders, migrated.Load())

		d.expect(0, "GET", "acme/orders/old99", http.StatusOK, `"apples"`)
		d.expect(0, "GET", "acme/items/apples", http.StatusOK, strconv.Itoa(oldOrders))
		require.EqualValues(t, oldOrders, migrated.Load())
	})
}
