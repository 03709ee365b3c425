package integration_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv"
)

func TestBalancingFillsADiskOnlyOnce(t *testing.T) {
	configure := func(i int, o *kv.HostOptions) {
		withoutArchive(i, o)
		o.Node.KeepDropped = 10 * time.Second
	}
	withCluster(t, 4, configure, func(c *cluster) {
		c.Crash(3)
		time.Sleep(10 * time.Second)
		a := c.create("a", 200) // 13 MiB
		b := c.create("b", 200)
		c.disks[3].SetCapacity(c.disks[3].Used() + 9<<20 + 300<<10)
		c.Restart(3)
		hasCopy := func() bool { return c.hasFiles(3, a) || c.hasFiles(3, b) }
		copies := 0
		had := false
		for range 600 {
			time.Sleep(100 * time.Millisecond)
			has := hasCopy()
			if has && !had {
				copies++
			}
			had = has
		}
		require.Equal(t, 1, copies)
		require.False(t, hasCopy())

		c.Crash(3)
		c.disks[3].SetCapacity(0)
		time.Sleep(2 * time.Second)
		c.Restart(3)
		time.Sleep(20 * time.Second)
		require.True(t, hasCopy(), "the node has restarted with a larger disk")
	})
}
