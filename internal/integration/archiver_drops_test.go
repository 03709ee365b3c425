package integration_test

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/archive"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
)

func (c *cluster) isArchived(name string) bool {
	found, err := archive.New(c.bucket, archive.Options{}).Open(c.ctx)
	require.NoError(c.t, err)
	return slices.ContainsFunc(found.Series[0].Groups, func(g archive.GroupRanges) bool { return g.Name == name })
}

func TestANodeThatMissedADropAndItsPruneDoesNotArchiveTheGroupAgain(t *testing.T) {
	configure := func(_ int, o *kv.HostOptions) { o.Archive.Keep = 40 * time.Second }
	withOptions(t, 3, kvtest.Options{}, configure, func(c *cluster) {
		c.create("acme", 1)
		c.awaitBackup()
		c.Crash(2)
		time.Sleep(5 * time.Second)
		require.NoError(t, c.Host(0).DropGroup(c.ctx, "acme"))
		for c.isArchived("acme") {
			c.put("kv", "busy")
			time.Sleep(5 * time.Second)
		}
		c.Restart(2)
		time.Sleep(10 * time.Second)
		require.False(t, c.isArchived("acme"))
	})
}

func TestCloseNeedsNoArchiveSoonAfterADropWasRecorded(t *testing.T) {
	withOptions(t, 3, kvtest.Options{}, func(_ int, o *kv.HostOptions) { o.Archive.Interval = 0 }, func(c *cluster) {
		c.create("acme", 1)
		time.Sleep(100 * time.Second)
		require.NoError(t, c.Host(0).DropGroup(c.ctx, "acme"))
		time.Sleep(3 * time.Second)
		c.bucket.down.Store(true)
		for i := range 3 {
			require.NoError(t, c.Host(i).Close())
		}
	})
}
