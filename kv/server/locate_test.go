package server_test

import (
	"fmt"
	"runtime"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
)

// This test is not parallel, since it counts the allocations of the process.
func TestAnUnknownStoreCostsTheSameWithManyStores(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := kvtest.NewWith(t, 1, kvtest.Options{Configure: func(_ int, o *kv.HostOptions) {
			o.Groups[0].SegmentSize = 256 << 10
		}})
		remote, created := c.Client(), 0
		bytesWith := func(stores int) uint64 {
			for ; created < stores; created++ {
				_, err := c.Host(0).CreateGroup(t.Context(), kv.NewGroup{Name: fmt.Sprint("tenant-", created)})
				require.NoError(t, err)
			}
			time.Sleep(time.Second)
			const requests = 200
			var before, after runtime.MemStats
			var running sync.WaitGroup
			runtime.ReadMemStats(&before)
			for i := range requests {
				running.Go(func() {
					_, err := remote.DB(fmt.Sprint("nobody-", i)).Get(t.Context(), []byte("k"))
					assert.ErrorIs(t, err, kv.ErrNoGroup)
				})
			}
			running.Wait()
			runtime.ReadMemStats(&after)
			return (after.TotalAlloc - before.TotalAlloc) / requests
		}
		few := bytesWith(2)
		require.Less(t, bytesWith(60), 2*few)
	})
}
