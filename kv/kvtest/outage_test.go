package kvtest_test

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/api/limits/kvlimit"
	"github.com/ledgerkv/ledgerkv/internal/api/session"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/coord"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// The leader is cut off for 5 s. A write that is sent again goes to the next leader, and any other waits.
func TestOnlyAWriteThatIsNotResentOutwaitsItsLeader(t *testing.T) {
	key := []byte("key")
	for name, tc := range map[string]struct {
		write func(context.Context, *kv.Store) error
		waits bool
	}{
		"append": {func(ctx context.Context, s *kv.Store) error {
			return errorOf(s.Host().Log("log").Append(ctx, key))
		}, true},
		"put":   {func(ctx context.Context, s *kv.Store) error { return errorOf(s.Put(ctx, key, nil)) }, false},
		"grant": {func(ctx context.Context, s *kv.Store) error { return errorOf(s.Grant(ctx, time.Minute)) }, false},
		"update": {func(ctx context.Context, s *kv.Store) error {
			return kv.Update(ctx, s, func(tx *kv.Tx) error {
				tx.Put(key, nil)
				return nil
			})
		}, false},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := kvtest.New(t, 3)
				c.SetLeader(0)
				ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
				defer cancel()
				require.NoError(t, tc.write(ctx, c.Store(1)))
				c.Cut(0, 1)
				c.Cut(0, 2)
				done := make(chan error, 1)
				go func() { done <- tc.write(ctx, c.Store(1)) }()
				time.Sleep(5 * time.Second)
				waited := len(done) == 0
				c.Heal()
				require.NoError(t, <-done)
				require.Equal(t, tc.waits, waited)
			})
		})
	}
}

// Node 0 leads, and node 1 writes. The outages are longer than a connection's timeout.
func TestForwardedWritesWithADeadlineTakeEffectOnce(t *testing.T) {
	t.Parallel()
	isolateBoth := func(c *kvtest.Cluster) {
		c.Isolate(0)
		c.Isolate(2)
	}
	for name, tc := range map[string]struct {
		// fault begins when the leader has received the writes.
		fault func(*kvtest.Cluster)
		// heal is when the network is healed, and limit when the writes must have ended.
		heal, limit time.Duration
	}{
		"the leader crashes":      {func(c *kvtest.Cluster) { c.Crash(0) }, time.Minute, 3 * time.Second},
		"the leader is cut off":   {func(c *kvtest.Cluster) { c.Isolate(0) }, time.Minute, 3 * time.Second},
		"there is no majority":    {isolateBoth, 8 * time.Second, time.Minute},
		"the follower is cut off": {func(c *kvtest.Cluster) { c.Isolate(1) }, 45 * time.Second, time.Minute},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := kvtest.NewWith(t, 3, kvtest.Options{Latency: 10 * time.Millisecond})
				s, ctx := c.Store(1), within(t, time.Minute)
				require.NoError(t, s.GrantID(ctx, 1, time.Hour))
				require.NoError(t, s.GrantID(ctx, 3, time.Hour))
				require.NoError(t, errorOf(s.Put(ctx, []byte("old"), nil)))
				entry, err := c.Log(1).Append(ctx, []byte("entry"))
				require.NoError(t, err)

				began := time.Now()
				var writers sync.WaitGroup
				for name, write := range map[string]func() error{
					"put":    func() error { return errorOf(s.Put(ctx, []byte("put"), nil)) },
					"add":    func() error { return errorOf(s.Txn(ctx, model.Do(model.Add([]byte("sum"), 1)))) },
					"append": func() error { return errorOf(s.Stream("s").Append(ctx, nil)) },
					"grant":  func() error { return s.GrantID(ctx, 2, time.Hour) },
					"renew":  func() error { return s.KeepAlive(ctx, 3) },
					"revoke": func() error { return s.Revoke(ctx, 1) },
					"trim":   func() error { return c.Log(1).Trim(ctx, entry.Index+1) },
					"delete": func() error {
						result, err := s.Delete(ctx, []byte("old"))
						assert.EqualValues(t, 1, result.Deleted)
						return err
					},
					"swap": func() error {
						result, err := s.CompareAndSwap(ctx, []byte("swap"), 0, nil)
						assert.True(t, result.Swapped)
						return err
					},
					"refused": func() error {
						err := s.Compact(ctx, 1<<40)
						assert.ErrorIs(t, err, kv.ErrFutureRevision)
						assert.NotErrorIs(t, err, kv.ErrUncertain)
						return nil
					},
				} {
					writers.Go(func() { assert.NoError(t, write(), name) })
				}
				time.Sleep(25 * time.Millisecond) // The other follower has the entries too, and none is committed.
				tc.fault(c)
				defer time.AfterFunc(tc.heal, c.Heal).Stop()
				writers.Wait()
				require.Less(t, time.Since(began), tc.limit)

				for _, key := range []string{"put", "sum"} {
					item, err := s.Get(ctx, []byte(key))
					require.NoError(t, err)
					require.EqualValues(t, 1, item.Version, key)
				}
				page, err := s.ReadStream(ctx, "s", kv.StreamReadOptions{})
				require.NoError(t, err)
				require.Len(t, page.Messages, 1)
			})
		})
	}
}

func TestAForwardedWriteNeedsOnlyTheTimeOfOneCommit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := kvtest.NewWith(t, 3, kvtest.Options{Latency: 50 * time.Millisecond})
		c.SetLeader(0)
		s := c.Store(1)
		began := time.Now()
		require.NoError(t, errorOf(s.Put(t.Context(), []byte("key"), nil)))
		commit := time.Since(began)
		for range 4 {
			require.NoError(t, errorOf(s.Put(within(t, commit*3/2), []byte("key"), nil)))
		}
		leases, err := s.Leases(t.Context())
		require.NoError(t, err)
		require.Len(t, leases, 1, "the later writes have a session")
	})
}

func TestAWriteWithADeadlineOpensNoSessionOnTheLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := kvtest.New(t, 1)
		c.Crash(0)
		c.Restart(0) // The write may come before the election.
		s, ctx := c.Store(0), within(t, time.Minute)
		require.NoError(t, errorOf(s.Put(ctx, []byte("key"), nil)))
		leases, err := s.Leases(ctx)
		require.NoError(t, err)
		require.Empty(t, leases)
	})
}

func TestAForwardedWriteDoesNotHaveTheLimitsOfASession(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := kvtest.New(t, 3)
		s, ctx := c.Store(1), within(t, time.Minute)
		large := make([]byte, 2*kvlimit.MaxSessionReadBytes)
		require.NoError(t, errorOf(s.Put(ctx, []byte("a1"), large)))
		require.NoError(t, errorOf(s.Put(ctx, []byte("a2"), large)))

		swap, err := s.CompareAndSwap(ctx, []byte("a1"), 0, nil)
		require.NoError(t, err)
		require.Len(t, swap.Current.Value, len(large))

		both := model.Range(kv.RangeOptions{Prefix: []byte("a")})
		result, err := s.Txn(ctx, model.Do(both, model.Put([]byte("b"), nil)))
		require.NoError(t, err)
		require.Len(t, result.Results[0].Range.Items, 2)

		attached, err := kv.Attach(s.Group())
		require.NoError(t, err)
		require.NoError(t, attached.Close()) // It closes only the session.
		require.NoError(t, errorOf(attached.Put(ctx, []byte("c"), nil)))
	})
}

func TestRenewalsAndCleanupsOpenNoSessionOnAFollower(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, ctx := kvtest.New(t, 3).Store(1), within(t, time.Minute)
		lease, err := s.Grant(ctx, time.Hour)
		require.NoError(t, err)
		require.NoError(t, s.KeepAlive(ctx, lease))

		own, err := coord.NewSession(ctx, s, coord.SessionOptions{})
		require.NoError(t, err)
		require.NoError(t, own.Close(ctx))

		require.ErrorIs(t, kv.Update(ctx, s, func(tx *kv.Tx) error {
			_, _ = tx.Grant(time.Hour)
			return assert.AnError
		}), assert.AnError)

		leases, err := s.Leases(ctx)
		require.NoError(t, err)
		require.Len(t, leases, 1)
	})
}

func TestAForwardedWriteReplacesASessionThatARestoreHasRevived(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := kvtest.New(t, 3)
		leader, follower, ctx := c.Store(0), c.Store(1), within(t, time.Minute)
		require.NoError(t, errorOf(follower.Put(ctx, []byte("key"), nil)))
		leases, err := leader.Leases(ctx)
		require.NoError(t, err)
		require.Len(t, leases, 1)
		require.NoError(t, leader.Revoke(ctx, leases[0].ID))
		require.NoError(t, leader.GrantID(session.WithGrant(ctx, session.Grant{Revival: true}), leases[0].ID, time.Hour))

		require.NoError(t, errorOf(follower.Put(ctx, []byte("key"), nil)))
		item, err := follower.Get(ctx, []byte("key"))
		require.NoError(t, err)
		require.EqualValues(t, 2, item.Version)
	})
}
