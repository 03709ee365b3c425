package integration_test

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/cluster/catalog"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/archive"
	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/raft"
)

func TestARestoreRefusesATimeBeforeTheGroupExisted(t *testing.T) {
	withCluster(t, 3, nil, func(c *cluster) {
		c.create("acme", 1)
		time.Sleep(time.Second)
		beforeCopy := time.Now()
		c.awaitBackup()
		_, err := c.Host(0).RestoreGroup(c.ctx, kv.GroupRestore{Name: "copy", From: "acme"})
		require.NoError(c.t, err)
		c.awaitBackup()

		// The copy's log has the original's entries of that time.
		_, err = c.Host(0).RestoreGroup(c.ctx, kv.GroupRestore{Name: "early", From: "copy", Time: beforeCopy})
		require.ErrorIs(c.t, err, archive.ErrOutOfRange)
		// A declared group has no time of creation, but had no entry yet.
		beforeCluster := beforeCopy.Add(-time.Hour)
		_, err = c.Host(0).RestoreGroup(c.ctx, kv.GroupRestore{Name: "early", From: "kv", Time: beforeCluster})
		require.ErrorIs(c.t, err, archive.ErrOutOfRange)
		require.NotContains(c.t, c.groupNames(), "early")
	})
}

func TestANewStoreGoesBackToTheTimeOfItsCreation(t *testing.T) {
	withCluster(t, 3, nil, func(c *cluster) {
		g, err := c.Host(0).CreateGroup(c.ctx, kv.NewGroup{Name: "acme", Replicas: 3})
		require.NoError(c.t, err)
		c.put("acme", "later")
		c.awaitBackup()
		// This time is before the first election, and "backup list" shows it.
		created := catalog.CreatedAt(raft.GroupID(g.ID))

		back := kv.GroupRestore{Name: "acme", Time: created.Add(-time.Nanosecond), Replace: true}
		_, err = c.Host(0).RestoreGroup(c.ctx, back)
		require.ErrorIs(c.t, err, archive.ErrOutOfRange)
		back.Time = created
		_, err = c.Host(0).RestoreGroup(c.ctx, back)
		require.NoError(c.t, err)
		c.put("acme", "new")
		require.Equal(c.t, []string{"new"}, c.keys(c.Host(0).DB("acme"), kv.Linearizable))
	})
}

// aheadClock has a wrong time of day.
type aheadClock struct {
	node.Clock
	lead *atomic.Int64
}

func (c aheadClock) Wall() int64 { return c.Clock.Wall() + c.lead.Load() }

func TestATimeSelectsItsStoreAfterAWrongClockHasRaisedTheIDs(t *testing.T) {
	var lead atomic.Int64
	configure := func(_ int, o *kv.HostOptions) { o.Node.Clock = aheadClock{o.Node.Clock, &lead} }
	withCluster(t, 3, configure, func(c *cluster) {
		c.awaitBackup()
		lead.Store(int64(24 * time.Hour))
		time.Sleep(5 * time.Second) // The nodes learn each other's clocks.
		c.create("other", 0)
		lead.Store(0)
		time.Sleep(5 * time.Second)

		times := map[string]time.Time{}
		for _, key := range []string{"first", "second"} {
			g := c.create("acme", 0)
			require.True(c.t, catalog.CreatedAt(raft.GroupID(g.ID)).After(time.Now()))
			c.put("acme", key)
			c.awaitBackup()
			times[key] = time.Now()
			require.NoError(c.t, c.Host(0).DropGroup(c.ctx, "acme"))
			c.awaitBackup()
		}
		for key, at := range times {
			_, err := c.Host(0).RestoreGroup(c.ctx, kv.GroupRestore{Name: key, From: "acme", Time: at})
			require.NoError(c.t, err)
			require.Equal(c.t, []string{key}, c.keys(c.Host(0).DB(key), kv.Linearizable))
		}

		// A copy has the entries of that time, but did not exist then.
		c.awaitBackup()
		_, err := c.Host(0).RestoreGroup(c.ctx, kv.GroupRestore{Name: "early", From: "first", Time: times["first"]})
		require.ErrorIs(c.t, err, archive.ErrOutOfRange)
	})
}

func TestARestoreWithoutATimeWaitsForASlowArchive(t *testing.T) {
	var delay atomic.Int64
	configure := func(_ int, o *kv.HostOptions) { o.Archive.Storage = slowBucket{o.Archive.Storage, &delay} }
	withCluster(t, 3, configure, func(c *cluster) {
		c.create("acme", 1)
		c.awaitBackup()
		delay.Store(int64(time.Second))
		c.put("acme", "last")
		require.NoError(c.t, c.Host(0).DropGroup(c.ctx, "acme"))
		time.Sleep(200 * time.Millisecond) // All nodes learn of the drop, but no upload has ended yet.
		defer time.AfterFunc(time.Second, func() { delay.Store(0) }).Stop()

		_, err := c.Host(0).RestoreGroup(c.ctx, kv.GroupRestore{Name: "acme"})
		require.NoError(c.t, err)
		require.Equal(c.t, []string{"0", "last"}, c.keys(c.Host(0).DB("acme"), kv.Linearizable))
	})
}
