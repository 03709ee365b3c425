package clients

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
)

// on runs a test against an etcd and against LedgerKV: what it says of one holds for both.
func on(t *testing.T, test func(t *testing.T, c *clientv3.Client)) {
	t.Parallel()
	t.Run("etcd", func(t *testing.T) { t.Parallel(); test(t, dial(t, original(t))) })
	t.Run("ledgerkv", func(t *testing.T) { t.Parallel(); test(t, dial(t, serve(t))) })
}

// events reads n events, each as "PUT key=value@revision", with the value before it if there is
// one.
func events(t *testing.T, ch clientv3.WatchChan, n int) (all []string) {
	t.Helper()
	for len(all) < n {
		select {
		case r := <-ch:
			require.NoError(t, r.Err())
			for _, e := range r.Events {
				text := fmt.Sprintf("%v %s=%s@%d", e.Type, e.Kv.Key, e.Kv.Value, e.Kv.ModRevision)
				if e.PrevKv != nil {
					text += " was " + string(e.PrevKv.Value)
				}
				all = append(all, text)
			}
		case <-time.After(patience):
			t.Fatalf("no more events after %q", all)
		}
	}
	return all
}

func TestWatch(t *testing.T) {
	on(t, func(t *testing.T, c *clientv3.Client) {
		ctx := testContext(t)
		now := c.Watch(ctx, "a", clientv3.WithPrefix(), clientv3.WithPrevKV(), clientv3.WithCreatedNotify())
		require.True(t, (<-now).Created)
		put := func(key, value string) {
			_, err := c.Put(ctx, key, value)
			require.NoError(t, err)
		}
		put("a1", "x")
		put("b", "x")
		put("a1", "y")
		_, err := c.Txn(ctx).Then(clientv3.OpPut("a2", "z"), clientv3.OpDelete("a1")).Commit()
		require.NoError(t, err)
		want := []string{"PUT a1=x@2", "PUT a1=y@4 was x", "PUT a2=z@5", "DELETE a1=@5 was y"}
		require.ElementsMatch(t, want, events(t, now, 4))
		past := c.Watch(ctx, "a", clientv3.WithPrefix(), clientv3.WithRev(3), clientv3.WithFilterDelete())
		require.Equal(t, []string{"PUT a1=y@4", "PUT a2=z@5"}, events(t, past, 2))
		future := c.Watch(ctx, "a1", clientv3.WithRev(7))
		put("a1", "6")
		put("a1", "7")
		require.Equal(t, []string{"PUT a1=7@7"}, events(t, future, 1))

		_, err = c.Compact(ctx, 5)
		require.NoError(t, err)
		require.ElementsMatch(t, []string{"PUT a2=z@5", "DELETE a1=@5"},
			events(t, c.Watch(ctx, "a", clientv3.WithPrefix(), clientv3.WithRev(5)), 4)[:2], "at the compacted revision")
		r := <-c.Watch(ctx, "a", clientv3.WithRev(4))
		require.ErrorIs(t, r.Err(), rpctypes.ErrCompacted)
		require.EqualValues(t, 5, r.CompactRevision)
		_, err = c.Get(ctx, "a", clientv3.WithRev(4))
		require.ErrorIs(t, err, rpctypes.ErrCompacted)
	})
}

// TestProgress: a progress request returns a revision up to which all events have been delivered.
func TestProgress(t *testing.T) {
	on(t, func(t *testing.T, c *clientv3.Client) {
		ctx := clientv3.WithRequireLeader(testContext(t))
		ch := c.Watch(ctx, "a", clientv3.WithPrefix(), clientv3.WithCreatedNotify())
		<-ch
		last, seen := int64(0), 0
		for i := range 200 {
			r, err := c.Put(ctx, fmt.Sprintf("a%d", i), "")
			require.NoError(t, err)
			last = r.Header.Revision
		}
		for told := int64(0); told < last; {
			require.NoError(t, c.RequestProgress(ctx))
			for waiting := true; waiting; {
				select {
				case r := <-ch:
					require.NoError(t, r.Err())
					seen += len(r.Events)
					if r.IsProgressNotify() {
						told, waiting = r.Header.Revision, false
						require.GreaterOrEqual(t, int64(seen), told-1, "an event of revision %d or below is missing", told)
					}
				case <-time.After(100 * time.Millisecond): // etcd drops a request while events are on their way
					waiting = false
				}
			}
		}
		require.Equal(t, 200, seen)
	})
}

func TestLeases(t *testing.T) {
	on(t, func(t *testing.T, c *clientv3.Client) {
		ctx := testContext(t)
		l, err := c.Grant(ctx, 60)
		require.NoError(t, err)
		require.Positive(t, l.ID)
		require.EqualValues(t, 60, l.TTL)
		_, err = c.Put(ctx, "k", "v", clientv3.WithLease(l.ID))
		require.NoError(t, err)
		left, err := c.TimeToLive(ctx, l.ID, clientv3.WithAttachedKeys())
		require.NoError(t, err)
		require.Equal(t, [][]byte{[]byte("k")}, left.Keys)
		require.EqualValues(t, 60, left.GrantedTTL)
		renewed, err := c.KeepAliveOnce(ctx, l.ID)
		require.NoError(t, err)
		require.EqualValues(t, 60, renewed.TTL)
		_, err = c.Revoke(ctx, l.ID)
		require.NoError(t, err)
		gone, err := c.Get(ctx, "k")
		require.NoError(t, err)
		require.Empty(t, gone.Kvs)
		left, err = c.TimeToLive(ctx, l.ID)
		require.NoError(t, err)
		require.EqualValues(t, -1, left.TTL)
		_, err = c.KeepAliveOnce(ctx, l.ID)
		require.ErrorIs(t, err, rpctypes.ErrLeaseNotFound)
		_, err = c.Put(ctx, "k", "v", clientv3.WithLease(l.ID))
		require.ErrorIs(t, err, rpctypes.ErrLeaseNotFound)

		short, err := c.Grant(ctx, 8) // The put must come in time.
		require.NoError(t, err)
		put, err := c.Put(ctx, "short", "v", clientv3.WithLease(short.ID))
		require.NoError(t, err)
		deletions := c.Watch(ctx, "short", clientv3.WithRev(put.Header.Revision), clientv3.WithFilterPut())
		require.Equal(t, mvccDelete, events(t, deletions, 1)[0][:6])
	})
}

const mvccDelete = "DELETE"

// TestConcurrency: a lock passes on, an election is observed, and a transaction is repeated.
func TestConcurrency(t *testing.T) {
	on(t, func(t *testing.T, c *clientv3.Client) {
		ctx := testContext(t)
		session := func() *concurrency.Session {
			s, err := concurrency.NewSession(c, concurrency.WithTTL(600))
			require.NoError(t, err)
			return s
		}
		first, second := session(), session()
		m := concurrency.NewMutex(first, "lock/")
		require.NoError(t, m.Lock(ctx))
		require.ErrorIs(t, concurrency.NewMutex(second, "lock/").TryLock(ctx), concurrency.ErrLocked)
		got := make(chan error, 1)
		go func() { got <- concurrency.NewMutex(second, "lock/").Lock(ctx) }()
		require.NoError(t, first.Close()) // revokes its lease
		require.NoError(t, <-got)

		e := concurrency.NewElection(second, "election/")
		require.NoError(t, e.Campaign(ctx, "me"))
		leader, err := e.Leader(ctx)
		require.NoError(t, err)
		require.Equal(t, "me", string(leader.Kvs[0].Value))
		require.NoError(t, e.Proclaim(ctx, "still me"))
		watching, stop := context.WithCancel(ctx)
		require.Equal(t, "still me", string((<-e.Observe(watching)).Kvs[0].Value))
		stop()
		require.NoError(t, e.Resign(ctx))

		done := make(chan error)
		for range 4 {
			go func() {
				_, err := concurrency.NewSTM(c, func(stm concurrency.STM) error {
					stm.Put("n", stm.Get("n")+"x")
					return nil
				}, concurrency.WithAbortContext(ctx))
				done <- err
			}()
		}
		for range 4 {
			require.NoError(t, <-done)
		}
		n, err := c.Get(ctx, "n")
		require.NoError(t, err)
		require.Equal(t, "xxxx", string(n.Kvs[0].Value))
	})
}

// TestAdministration: what etcdctl and Kubernetes ask for besides keys.
func TestAdministration(t *testing.T) {
	on(t, func(t *testing.T, c *clientv3.Client) {
		ctx := testContext(t)
		members, err := c.MemberList(ctx)
		require.NoError(t, err)
		require.Len(t, members.Members, 1)
		require.NotZero(t, members.Members[0].ID)
		require.Equal(t, []string{"http://" + c.Endpoints()[0]}, members.Members[0].ClientURLs)
		status, err := c.Status(ctx, c.Endpoints()[0])
		require.NoError(t, err)
		require.Equal(t, "3.7.5", status.Version)
		require.Equal(t, members.Members[0].ID, status.Leader)
		require.Positive(t, status.DbSize)
		alarms, err := c.AlarmList(ctx)
		require.NoError(t, err)
		require.Empty(t, alarms.Alarms)
		_, err = c.Defragment(ctx, c.Endpoints()[0])
		require.NoError(t, err)
		_, err = c.Put(ctx, "k", "v")
		require.NoError(t, err)
		hash, err := c.HashKV(ctx, c.Endpoints()[0], 0)
		require.NoError(t, err)
		require.NotZero(t, hash.Hash)
		_, err = c.Authenticate(ctx, "root", "pass")
		require.ErrorIs(t, err, rpctypes.ErrAuthNotEnabled)
	})
}
