package integration_test

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/cluster/catalog"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/archive"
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
