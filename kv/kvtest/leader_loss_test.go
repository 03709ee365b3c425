package kvtest_test

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/internal/api/limits/budget"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/coord"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/raft"
)

// within returns a context that ends after d.
func within(t *testing.T, d time.Duration) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), d)
	t.Cleanup(cancel)
	return ctx
}

func TestWritesWhileTheLeaderIsCutOff(t *testing.T) {
	for _, tc := range []struct {
		name           string
		remote, silent bool
		limit          time.Duration
	}{
		{name: "on a follower", limit: 2500 * time.Millisecond},
		{name: "by a client that reaches it", remote: true, limit: 4500 * time.Millisecond},
		{name: "by a client that does not", remote: true, silent: true, limit: 7 * time.Second},
	} {
		t.Run(tc.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := kvtest.New(t, 3)
				link := c.Link()
				var db interface {
					kv.DB
					coord.Store
				} = c.Store(1)
				if tc.remote {
					db = c.ClientWith(client.Options{Dial: link.Dial})
				}
				session, err := coord.NewSession(t.Context(), db, coord.SessionOptions{TTL: time.Minute})
				require.NoError(t, err)
				defer session.Close(t.Context())
				count := func(ctx context.Context, db kv.DB, key string) error {
					return kv.Update(ctx, db, func(tx *kv.Tx) error {
						tx.Add([]byte(key), 1)
						return nil
					})
				}
				require.NoError(t, count(t.Context(), db, "update"))
				require.NoError(t, count(t.Context(), session, "session"))

				c.Isolate(0)
				if tc.silent {
					link.Block(0)
				}
				ctx := within(t, tc.limit)
				var writers sync.WaitGroup
				writers.Go(func() { assert.NoError(t, count(ctx, db, "update")) })
				writers.Go(func() { assert.NoError(t, count(ctx, session, "session")) })
				plain := ctx
				if !tc.remote {
					plain = t.Context() // An embedded put would wait until its deadline.
				}
				_, err = db.Put(plain, []byte("plain"), nil)
				writers.Wait()
				require.ErrorIs(t, err, kv.ErrUncertain)
				require.NoError(t, ctx.Err())

				c.Heal() // The first attempts may arrive now.
				link.Heal()
				time.Sleep(2 * time.Second)
				for _, key := range []string{"update", "session"} {
					got, err := c.Store(0).Get(t.Context(), []byte(key))
					require.NoError(t, err)
					require.Equal(t, "2", string(got.Value), key)
				}
			})
		})
	}
}

func TestAPortsWriteDoesNotWaitAtANodeThatHasLostItsLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := kvtest.New(t, 3)
		c.Isolate(0)
		time.Sleep(time.Second) // as if the request had been admitted, and then waited for its turn
		ctx := budget.Unlimited(within(t, 5*time.Second))
		_, err := c.Store(0).Put(ctx, []byte("k"), nil)
		require.ErrorIs(t, err, node.ErrBehind)
		require.NotErrorIs(t, err, kv.ErrUncertain)
		_, err = c.Log(0).Append(ctx, []byte("entry"))
		require.ErrorIs(t, err, node.ErrBehind)
	})
}

func TestAPortsUnsentWriteDoesNotWaitAtAFollowerThatLosesItsLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := kvtest.New(t, 3)
		c.Crash(2)
		c.Crash(0)
		synctest.Wait()
		require.NotEmpty(t, c.Store(1).Group().Role().Leader)
		_, err := c.Store(1).Put(budget.Unlimited(within(t, 10*time.Second)), []byte("k"), nil)
		require.ErrorIs(t, err, node.ErrBehind)
		require.NotErrorIs(t, err, kv.ErrUncertain)
	})
}

func TestDistantWritesKeepTheirOutcomeAcrossAChangeOfLeader(t *testing.T) {
	const oneWay = 150 * time.Millisecond
	synctest.Test(t, func(t *testing.T) {
		c := kvtest.NewWith(t, 3, kvtest.Options{Latency: oneWay})
		began := time.Now()
		var writers sync.WaitGroup
		put := func(i int) {
			writers.Go(func() {
				_, err := c.Store(i).Put(within(t, time.Minute), []byte("k"), nil)
				assert.NoError(t, err)
			})
		}

		// An election: the leader steps down with a write in its log, and is back in time to hear of it.
		// The wait for an outcome covers one round of voting, so the test rules out a second one. Only
		// node 1 gets the write, so only it can win. Node 0 stays away until then, because its delayed
		// heartbeats would make node 2 refuse its vote.
		c.Cut(0, 2)
		c.Cut(1, 0)
		put(0)
		time.Sleep(oneWay + 10*time.Millisecond)
		c.Isolate(0)
		for c.Store(1).Group().Role().Role != raft.Leader {
			require.Less(t, time.Since(began), 5*time.Second, "node 1 was not elected")
			time.Sleep(10 * time.Millisecond)
		}
		c.Heal()
		writers.Wait()

		// A transfer, with writes at every node and in every phase.
		next := (c.Leader() + 1) % 3
		writers.Go(func() {
			for i := range 30 {
				put(i % 3)
				time.Sleep(oneWay / 3)
			}
		})
		time.Sleep(2 * oneWay)
		c.SetLeader(next)
		writers.Wait()
	})
}
