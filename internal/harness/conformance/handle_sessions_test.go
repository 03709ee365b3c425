package conformance_test

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/internal/api/session/once"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/access"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// This file tests that a handle's session costs its caller nothing that a store or a client would allow.

var distant = kvtest.Options{Latency: 15 * time.Millisecond, Configure: fewerTicks}

func plainPut(ctx context.Context, db kv.DB) error {
	_, err := db.Put(ctx, []byte("k"), nil)
	return err
}

func blindUpdate(ctx context.Context, db kv.DB) error {
	return kv.Update(ctx, db, func(tx *kv.Tx) error {
		tx.Put([]byte("k"), nil)
		return nil
	})
}

// timeOf returns the virtual time that a write takes once its connection and session are open.
func timeOf(ctx context.Context, t *testing.T, db kv.DB, write func(context.Context, kv.DB) error) time.Duration {
	require.NoError(t, write(ctx, db))
	began := time.Now()
	require.NoError(t, write(ctx, db))
	return time.Since(began)
}

func TestASessionOpensAlthoughItsCallerHasGivenUp(t *testing.T) {
	withTenant(t, distant, func(ctx context.Context, t *testing.T, c *kvtest.Cluster) {
		writers := []struct {
			db    kv.DB
			write func(context.Context, kv.DB) error
			usual time.Duration
		}{
			{db: c.Host(3).DB(tenant), write: plainPut},
			{db: c.Client().DB(tenant), write: plainPut},
			{db: c.Host(0).DB(tenant), write: blindUpdate},
			{db: c.Store(1), write: blindUpdate},
			{db: c.Client(), write: blindUpdate},
		}
		for i, w := range writers {
			writers[i].usual = timeOf(ctx, t, w.db, w.write)
		}
		time.Sleep(once.IdleTime + 5*time.Second)
		for i, w := range writers {
			require.ErrorIs(t, w.write(within(t, w.usual/2), w.db), context.DeadlineExceeded, i)
			time.Sleep(time.Second)
			require.NoError(t, w.write(within(t, w.usual*3/2), w.db), i)
		}
	})
}

// addTenantUser adds the user "app", whose token is its name.
func addTenantUser(ctx context.Context, t *testing.T, c *kvtest.Cluster, rights access.Right, maxLeases int) {
	_, err := c.Store(0).ChangeAccess(ctx, 0,
		access.SetUser(access.User{Name: "root", Roles: []string{access.AdminRole}}),
		access.SetRole(access.Role{Name: "app", Rules: []access.Rule{{Rights: rights}}}),
		access.SetUser(access.User{Name: "app", Roles: []string{"app"}}),
		access.SetToken(access.Token{Hash: access.HashToken("app"), User: "app"}),
		access.SetUserQuota(access.UserQuota{User: "app", MaxLeases: uint32(maxLeases)}))
	require.NoError(t, err)
	time.Sleep(time.Second)
}

func clientOfUser(c *kvtest.Cluster) *client.Client {
	return c.ClientWith(client.Options{Token: "app", Group: tenant})
}

func TestAPutLeavesItsClientTheWholeQuotaOfLeases(t *testing.T) {
	for _, quota := range []int{1, 2, 5} {
		for _, throughHandle := range []bool{false, true} {
			t.Run(fmt.Sprint(quota, throughHandle), func(t *testing.T) {
				withTenant(t, kvtest.Options{}, func(ctx context.Context, t *testing.T, c *kvtest.Cluster) {
					addTenantUser(ctx, t, c, access.Read|access.Write|access.Lease, quota)
					remote := clientOfUser(c)
					db := kv.DB(remote)
					if throughHandle {
						db = remote.DB(tenant)
					}
					for range quota - 1 {
						require.NoError(t, plainPut(ctx, remote.DB(tenant)))
						_, err := db.Grant(ctx, time.Hour)
						require.NoError(t, err)
					}
					require.NoError(t, plainPut(ctx, remote.DB(tenant)))
					require.NoError(t, blindUpdate(ctx, db))
					require.NoError(t, plainPut(ctx, remote.DB(tenant)))
					_, err := db.Grant(ctx, time.Hour)
					require.ErrorIs(t, err, kv.ErrQuota)
				})
			})
		}
	}
}

func TestPutsLeaveOtherClientsTheLastLeaseOfAQuota(t *testing.T) {
	for _, quota := range []int{1, 4} {
		withTenant(t, kvtest.Options{}, func(ctx context.Context, t *testing.T, c *kvtest.Cluster) {
			addTenantUser(ctx, t, c, access.Read|access.Write|access.Lease, quota)
			for range quota {
				require.NoError(t, plainPut(ctx, clientOfUser(c).DB(tenant)))
			}
			leases, err := c.Host(0).Store(tenant).Leases(ctx)
			require.NoError(t, err)
			require.Len(t, leases, quota-1, "the puts have sessions while there is room")
			require.NoError(t, blindUpdate(ctx, clientOfUser(c)))
		})
	}
}

func TestAPutDoesNotWaitForASessionThatWasRefused(t *testing.T) {
	for _, rights := range []access.Right{access.Write, access.Write | access.Lease} {
		withTenant(t, distant, func(ctx context.Context, t *testing.T, c *kvtest.Cluster) {
			addTenantUser(ctx, t, c, rights, 1)
			remote := clientOfUser(c)
			usual := timeOf(ctx, t, remote, plainPut)
			require.NoError(t, plainPut(ctx, remote.DB(tenant)))
			for _, pause := range []time.Duration{0, time.Second, time.Minute} {
				time.Sleep(pause)
				require.NoError(t, plainPut(within(t, usual*5/4), remote.DB(tenant)), pause)
			}
		})
	}
}

func TestCloseWaitsForTheWritesThatAHandleHasSent(t *testing.T) {
	withTenant(t, distant, func(ctx context.Context, t *testing.T, c *kvtest.Cluster) {
		remote := c.Client()
		for db, closeOwner := range map[kv.DB]func(){
			c.Host(3).DB(tenant): func() { c.Stop(3) },
			remote.DB(tenant):    func() { assert.NoError(t, remote.Close()) },
		} {
			var writers sync.WaitGroup
			for i := range 8 {
				writers.Go(func() {
					time.Sleep(time.Duration(i) * 7 * time.Millisecond)
					var err error
					for err == nil && i%2 == 0 {
						_, err = db.Txn(ctx, kv.Do(model.Put([]byte("k"), nil), model.Range(kv.RangeOptions{})))
					}
					for err == nil {
						_, err = db.Grant(ctx, time.Minute)
					}
					assert.ErrorIs(t, err, kv.ErrClosed)
					assert.NotErrorIs(t, err, kv.ErrUncertain)
				})
			}
			time.Sleep(time.Second)
			closeOwner()
			writers.Wait()
		}
	})
}
