package kvtest_test

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
)

func TestRoundTripsOfConcurrentGets(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const roundTrip = 2 * time.Millisecond
		c := kvtest.NewWith(t, 3, kvtest.Options{Latency: roundTrip / 2, Seed: 1})
		key := []byte("key")
		for _, place := range []struct {
			name  string
			db    kv.DB
			trips time.Duration
		}{{"leader", c.Store(0), 1}, {"follower", c.Store(1), 1}, {"client", c.Client(), 2}} {
			_, err := place.db.Put(t.Context(), key, nil)
			require.NoError(t, err)
			_, err = place.db.Get(t.Context(), key)
			require.NoError(t, err)
			var callers sync.WaitGroup
			for range 100 {
				callers.Go(func() {
					began := time.Now()
					_, err := place.db.Get(t.Context(), key)
					assert.NoError(t, err)
					assert.Equal(t, place.trips*roundTrip, time.Since(began), place.name)
				})
				time.Sleep(roundTrip / 20)
			}
			callers.Wait()
		}
	})
}

func TestRoundTripsOfForwardedWrites(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const roundTrip = 2 * time.Millisecond
		c := kvtest.NewWith(t, 3, kvtest.Options{Latency: roundTrip / 2, Seed: 1})
		put := func() time.Duration {
			began := time.Now()
			_, err := c.Store(1).Put(t.Context(), []byte("key"), nil)
			require.NoError(t, err)
			return time.Since(began)
		}
		put()
		for i := range 40 {
			if i == 20 {
				c.Stop(2)
			}
			require.Equal(t, 2*roundTrip, put(), "write %d", i)
		}
	})
}

// After a pause, an entry of the lease clock follows the write, and is committed with it.
func TestRoundTripsOfAFollowersUpdateAfterAPause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const roundTrip = 2 * time.Millisecond
		c := kvtest.NewWith(t, 3, kvtest.Options{Latency: roundTrip / 2, Seed: 1})
		update := func() time.Duration {
			began := time.Now()
			require.NoError(t, kv.Update(t.Context(), c.Store(1), func(tx *kv.Tx) error {
				tx.Put([]byte("key"), nil)
				return nil
			}))
			return time.Since(began)
		}
		update()
		for i := range 12 {
			time.Sleep(5*time.Second + 5*roundTrip)
			assert.Equal(t, 2*roundTrip, update(), "update %d", i)
		}
	})
}
