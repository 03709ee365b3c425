package conformance_test

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/access"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/kv/stream"
	"github.com/ledgerkv/ledgerkv/node"
)

// This file tests which store, and which of its replicas, a handle reaches.

func replaceTenant(ctx context.Context, t *testing.T, c *kvtest.Cluster) {
	require.NoError(t, c.Host(0).DropGroup(ctx, tenant))
	placeTenant(t, c, 0, 1, 2)
}

func TestHandlesStayWithTheStoreOfAWaitOrRefusal(t *testing.T) {
	withTenant(t, kvtest.Options{}, func(ctx context.Context, t *testing.T, c *kvtest.Cluster) {
		open := c.Client().DB
		require.NoError(t, increment(ctx, open(tenant)))
		reader, watcher, refused := open(tenant), open(tenant), open(tenant)
		require.ErrorIs(t, refused.Revoke(ctx, 7), kv.ErrLeaseNotFound)
		var waits sync.WaitGroup
		waits.Go(func() {
			_, err := reader.ReadStream(ctx, "s", model.StreamReadOptions{Wait: time.Minute})
			assert.ErrorIs(t, err, kv.ErrNoGroup)
		})
		waits.Go(func() {
			for _, err := range watcher.Watch(ctx, kv.WatchOptions{Revision: 100}) {
				assert.ErrorIs(t, err, kv.ErrNoGroup)
			}
		})
		time.Sleep(100 * time.Millisecond)
		replaceTenant(ctx, t, c)
		waits.Wait()
		for i, db := range []kv.DB{reader, watcher, refused} {
			assert.ErrorIs(t, increment(ctx, db), kv.ErrNoGroup, i)
		}
	})
}

func TestEachStoreBindsItsHandle(t *testing.T) {
	withTenant(t, kvtest.Options{}, func(ctx context.Context, t *testing.T, c *kvtest.Cluster) {
		var first kv.DB
		err := c.Host(0).EachStore(within(t, time.Second), func(_ context.Context, name string, db kv.DB) error {
			if name == tenant {
				first = db
			}
			return nil
		})
		require.ErrorIs(t, err, context.DeadlineExceeded)
		replaceTenant(ctx, t, c)
		require.ErrorIs(t, increment(ctx, first), kv.ErrNoGroup)
	})
}

func TestHandlesShareTheWorkersLeaseOfTheirOwnStore(t *testing.T) {
	withTenant(t, kvtest.Options{}, func(ctx context.Context, t *testing.T, c *kvtest.Cluster) {
		open := c.Client().DB
		require.NoError(t, increment(ctx, open(tenant)))
		replaceTenant(ctx, t, c)
		var workers sync.WaitGroup
		defer workers.Wait()
		working := within(t, 5*time.Second)
		leasesWith := func(name string) int {
			workers.Go(func() {
				err := movedJobs.Work(working, open(tenant), name, stream.WorkOptions{},
					func(context.Context, stream.Job[int]) error { return nil })
				assert.ErrorIs(t, err, context.DeadlineExceeded)
			})
			time.Sleep(2 * time.Second)
			leases, err := c.Host(0).Store(tenant).Leases(ctx)
			require.NoError(t, err)
			return len(leases)
		}
		require.Equal(t, leasesWith("first"), leasesWith("second"))
	})
}

func TestHandlesDoNotReadARemovedReplica(t *testing.T) {
	withTenant(t, kvtest.Options{}, func(ctx context.Context, t *testing.T, c *kvtest.Cluster) {
		db := c.Host(2).DB("kv")
		require.Zero(t, counter(ctx, db, "count", kv.Linearizable))
		require.NoError(t, c.Host(0).ChangeMembers(ctx, []kv.MemberChange{{Kind: kv.RemoveMember, ID: c.ID(2)}}))
		time.Sleep(5 * time.Second)
		require.NoError(t, increment(ctx, c.Store(0)))
		time.Sleep(time.Second)
		for range 10 {
			_, err := db.GetWith(ctx, []byte("count"), kv.GetOptions{Level: kv.Local})
			require.NoError(t, err)
		}
	})
}

func TestHandlesFindAStoreThatOtherNodesDeclare(t *testing.T) {
	opts := kvtest.Options{Configure: func(i int, o *kv.HostOptions) {
		if i < 3 {
			some := kv.StoreGroup(3, "some")
			some.SegmentSize = 1 << 20
			o.Groups = append(o.Groups, some)
		}
	}}
	withTenant(t, opts, func(ctx context.Context, t *testing.T, c *kvtest.Cluster) {
		time.Sleep(5 * time.Second)
		remote := c.ClientWith(client.Options{Endpoints: []string{c.Address(3)}})
		assert.NoError(t, increment(ctx, remote.DB("some")))
		assert.NoError(t, increment(ctx, c.Host(3).DB("some")))
	})
}

func TestHandlesOutlastRestartsOfAllReplicas(t *testing.T) {
	withTenant(t, kvtest.Options{}, func(ctx context.Context, t *testing.T, c *kvtest.Cluster) {
		var readers sync.WaitGroup
		defer readers.Wait()
		outage := within(t, 20*time.Second)
		for _, db := range []kv.DB{c.Host(3).DB(tenant), c.Client().DB(tenant), c.Client().DB("kv")} {
			require.NoError(t, increment(ctx, db))
			readers.Go(func() {
				for outage.Err() == nil {
					_, err := db.Get(outage, []byte("count"))
					assert.NotErrorIs(t, err, kv.ErrNoGroup)
					time.Sleep(200 * time.Millisecond)
				}
				assert.NoError(t, increment(ctx, db))
			})
		}
		for i := range 3 {
			c.Crash(i)
		}
		for i := range 3 {
			time.Sleep(5 * time.Second)
			c.Restart(i)
		}
	})
}

func TestHandlesTreatARecoveredStoreAsANewOne(t *testing.T) {
	withTenant(t, kvtest.Options{}, func(ctx context.Context, t *testing.T, c *kvtest.Cluster) {
		require.NoError(t, c.Host(0).DropGroup(ctx, tenant))
		placeTenant(t, c, 0, 1)
		opens := []func(string) kv.DB{c.Host(0).DB, c.Host(3).DB, c.Client().DB}
		var old []kv.DB
		for i, open := range opens {
			old = append(old, open(tenant))
			require.NoError(t, increment(ctx, old[i]))
		}
		c.Crash(1)
		time.Sleep(15 * time.Second)
		_, err := c.Host(0).RecoverGroup(ctx, kv.GroupRecovery{Name: tenant, AcceptLoss: true})
		require.NoError(t, err)
		for i, open := range opens {
			require.NoError(t, increment(ctx, open(tenant)))
			require.ErrorIs(t, increment(ctx, old[i]), kv.ErrNoGroup)
			require.EqualValues(t, 4+i, counter(ctx, open(tenant), "count", kv.Linearizable))
		}
	})
}

func TestHandlesReachOtherNodesWithAWrappedClock(t *testing.T) {
	wrap := func(_ int, o *kv.HostOptions) { o.Node.Clock = struct{ node.Clock }{o.Node.Clock} }
	withTenant(t, kvtest.Options{Configure: wrap}, func(ctx context.Context, t *testing.T, c *kvtest.Cluster) {
		require.NoError(t, increment(ctx, c.Host(3).DB(tenant)))
	})
}

func TestHandlesNeedRightsToTheirKeysOnly(t *testing.T) {
	withTenant(t, kvtest.Options{}, func(ctx context.Context, t *testing.T, c *kvtest.Cluster) {
		from, to := []byte("c"), []byte("d")
		rule := access.Rule{Rights: access.Read | access.Write, From: from, To: to}
		_, err := c.Store(0).ChangeAccess(ctx, 0,
			access.SetUser(access.User{Name: "root", Roles: []string{access.AdminRole}}),
			access.SetRole(access.Role{Name: "prefix", Rules: []access.Rule{rule}}),
			access.SetUser(access.User{Name: "app", Roles: []string{"prefix"}}),
			access.SetToken(access.Token{Hash: access.HashToken("app"), User: "app"}))
		require.NoError(t, err)
		time.Sleep(time.Second)
		db := c.ClientWith(client.Options{Token: "app"}).DB(tenant)
		watch := db.Watch(ctx, kv.WatchOptions{Prefix: from})
		_, err = db.Put(ctx, from, nil)
		require.NoError(t, err)
		for batch, err := range watch {
			require.Len(t, batch.Events, 1, err)
			break
		}
		_, err = db.DeleteRange(ctx, from, []byte("e"))
		require.ErrorIs(t, err, client.ErrDenied)
		result, err := db.DeleteRange(ctx, from, to)
		require.EqualValues(t, 1, result.Deleted, err)
	})
}
