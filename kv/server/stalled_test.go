package server_test

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
)

// neighbors is a cluster in which n2 leads the store "healthy", and some stores that need n4 or n5.
type neighbors struct {
	*kvtest.Cluster
	stricken []string
}

func newNeighbors(t *testing.T, stricken int) *neighbors {
	c := &neighbors{Cluster: kvtest.NewWith(t, 5, kvtest.Options{Seed: 1, Configure: func(_ int, o *kv.HostOptions) {
		o.Groups[0].SegmentSize = 8 << 20
	}})}
	create := func(name string, nodes ...string) {
		_, err := c.Host(0).CreateGroup(t.Context(), kv.NewGroup{Name: name, Nodes: nodes})
		require.NoError(t, err)
		if leader := c.LeaderOf(name); leader != 1 {
			require.NoError(t, c.Host(leader).Group(name).Transfer(t.Context(), "n2"))
		}
	}
	create("healthy", "n2", "n3")
	for i := range stricken {
		c.stricken = append(c.stricken, fmt.Sprint("stricken", i))
		create(c.stricken[i], "n2", "n4", "n5")
	}
	return c
}

func TestRequestsThatWaitForOneStoreHoldUpNoOther(t *testing.T) {
	put := func(value []byte) func(context.Context, kv.DB) {
		return func(ctx context.Context, db kv.DB) { _, _ = db.Put(ctx, []byte("k"), value) }
	}
	get := func(level kv.ReadLevel) func(context.Context, kv.DB) {
		key := make([]byte, 4000)
		return func(ctx context.Context, db kv.DB) { _, _ = db.GetWith(ctx, key, kv.GetOptions{Level: level}) }
	}
	large := make([]byte, 1<<20)
	for _, test := range []struct {
		name string
		// Each of the clients makes calls to each of the stores. Without clients, n1 makes them.
		stores, clients, calls int
		call                   func(context.Context, kv.DB)
	}{
		{"large writes of a node", 1, 0, 40, put(large)},
		{"small writes", 1, 1, 4500, put(nil)},
		{"linearizable reads", 1, 1, 2000, get(kv.Linearizable)},
		{"reads of a later revision", 1, 1, 2000, get(kv.AtLeastRevision(1 << 40))},
		{"several stores", 8, 1, 5, put(large)},
		{"several clients", 1, 6, 8, put(large)},
	} {
		t.Run(test.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newNeighbors(t, test.stores)
				callers := []func(string) kv.DB{c.Host(0).DB}
				if test.clients > 0 {
					callers = nil
				}
				for range test.clients {
					remote := c.ClientWith(client.Options{Group: c.stricken[0]})
					callers = append(callers, func(name string) kv.DB {
						if name == remote.Group() {
							return remote // Unlike a handle, it has no session that limits its writes.
						}
						return remote.DB(name)
					})
				}
				for _, db := range callers {
					for _, name := range append(c.stricken, "healthy") {
						_, err := db(name).Put(t.Context(), []byte("k"), nil)
						require.NoError(t, err)
					}
				}
				c.Crash(3)
				c.Crash(4)
				ctx, cancel := context.WithCancel(t.Context())
				var calls sync.WaitGroup
				defer calls.Wait()
				defer cancel()
				for _, db := range callers {
					for _, name := range c.stricken {
						for range test.calls {
							calls.Go(func() { test.call(ctx, db(name)) })
						}
					}
				}
				// Others wait only until the node has noticed that the stores don't answer.
				limit := 1200 * time.Millisecond
				for range 6 {
					time.Sleep(450 * time.Millisecond)
					began := time.Now()
					_, err := callers[0]("healthy").Put(t.Context(), []byte("k"), large)
					require.NoError(t, err)
					require.Less(t, time.Since(began), limit)
					limit = 100 * time.Millisecond
				}
			})
		})
	}
}

// Refusals would let the writers that have just succeeded overtake the others again and again.
func TestABusyStoreServesLargeWritesInOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := kvtest.NewWith(t, 2, kvtest.Options{Seed: 1, Latency: 350 * time.Millisecond,
			Configure: func(_ int, o *kv.HostOptions) {
				o.Groups[0].SegmentSize = 8 << 20
				o.Node.ElectionTimeout = 5 * time.Second
			}})
		remote := c.ClientWith(client.Options{MinPause: time.Hour}) // A refused put would time out.
		value := make([]byte, 1<<20)
		_, err := remote.Put(t.Context(), []byte("k"), nil)
		require.NoError(t, err)
		var writers sync.WaitGroup
		for range 60 {
			writers.Go(func() {
				_, err := remote.Put(t.Context(), []byte("k"), value)
				assert.NoError(t, err)
			})
		}
		writers.Wait()
	})
}

// The store counts as stalled after each batch, and the refused puts must not take a detour through a follower.
func TestABurstOfLargeWritesReachesVeryDistantReplicasInTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := kvtest.NewWith(t, 2, kvtest.Options{Seed: 1, Latency: 1100 * time.Millisecond,
			Configure: func(_ int, o *kv.HostOptions) {
				o.Groups[0].SegmentSize = 8 << 20
				o.Node.ElectionTimeout = 10 * time.Second
			}})
		remote := c.ClientWith(client.Options{DialTimeout: 10 * time.Second})
		value := make([]byte, 1<<20)
		_, err := remote.Put(t.Context(), []byte("k"), nil)
		require.NoError(t, err)
		var writers sync.WaitGroup
		for range 100 {
			writers.Go(func() {
				_, err := remote.Put(t.Context(), []byte("k"), value)
				assert.NoError(t, err)
			})
		}
		writers.Wait()
	})
}
