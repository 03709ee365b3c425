package store_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv/kvtest"
)

func TestAnIdleStoreWithALongLeaseStopsWriting(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const ttl = 30 * 24 * time.Hour
		c := kvtest.NewWith(t, 3, kvtest.Options{})
		store := c.Store(c.Leader())
		id, err := store.Grant(t.Context(), ttl)
		require.NoError(t, err)
		granted := time.Now()
		requireLeft := func() {
			for i := range c.Size() {
				lease, err := c.Store(i).LeaseStatus(t.Context(), id)
				require.NoError(t, err)
				require.InDelta(t, ttl-time.Since(granted), lease.Left, float64(time.Second))
			}
		}
		before := store.Group().Applied()
		time.Sleep(45 * time.Second)
		require.Less(t, int(store.Group().Applied()-before), 12)
		requireLeft()

		c.SetLeader((c.Leader() + 1) % c.Size())
		time.Sleep(time.Second)
		requireLeft()
	})
}
