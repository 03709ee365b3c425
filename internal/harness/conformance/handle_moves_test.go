package conformance_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/harness/tier"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/coord"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
	"github.com/ledgerkv/ledgerkv/kv/mirror"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/kv/stream"
)

const tenant = "acme"

// placeTenant creates the tenant's store on some nodes.
func placeTenant(t *testing.T, c *kvtest.Cluster, nodes ...int) {
	t.Helper()
	g := kv.NewGroup{Name: tenant}
	for _, i := range nodes {
		g.Nodes = append(g.Nodes, string(c.ID(i)))
	}
	_, err := c.Host(nodes[0]).CreateGroup(within(t, time.Minute), g)
	require.NoError(t, err)
}

// changeTenant changes a member of the tenant's store, through a node that keeps its replica.
func changeTenant(t *testing.T, c *kvtest.Cluster, through int, change kv.MemberChange) {
	t.Helper()
	_, err := c.Host(through).Store(tenant).ChangeMembers(within(t, time.Minute), []kv.MemberChange{change}, nil)
	require.NoError(t, err)
}

// moveTenant moves a replica, and returns before the old one has closed.
func moveTenant(t *testing.T, c *kvtest.Cluster, from, to, through int) {
	t.Helper()
	changeTenant(t, c, through, kv.MemberChange{Kind: kv.AddLearner, ID: c.ID(to), Address: string(c.ID(to)) + ":7410"})
	require.Eventually(t, func() bool { return c.Host(to).Store(tenant) != nil }, time.Minute, 10*time.Millisecond)
	time.Sleep(time.Second)
	promote := []kv.MemberChange{{Kind: kv.PromoteMember, ID: c.ID(to)}}
	require.EventuallyWithT(t, func(attempt *assert.CollectT) { // It is refused until the learner has caught up.
		_, err := c.Host(through).Store(tenant).ChangeMembers(t.Context(), promote, nil)
		assert.NoError(attempt, err)
	}, time.Minute, 250*time.Millisecond)
	changeTenant(t, c, through, kv.MemberChange{Kind: kv.RemoveMember, ID: c.ID(from)})
}

func counter(ctx context.Context, db kv.DB, key string, level kv.ReadLevel) int64 {
	found, _ := db.GetWith(ctx, []byte(key), kv.GetOptions{Level: level}) // An error shows as a wrong count.
	n, _ := strconv.ParseInt(string(found.Item.Value), 10, 64)
	return n
}

// moveLoad uses the tenant's store in every way, without deadlines. Any error fails the test.
type moveLoad struct {
	*testing.T
	ctx                context.Context
	stopping, locked   atomic.Bool
	writers, followers sync.WaitGroup
	updates            atomic.Int64
	// seen returns how many updates each watch and mirror has seen.
	seen []func() int64
}

var movedJobs = stream.New[int]("jobs")

func (l *moveLoad) repeat(pause time.Duration, step func(n int64) error) {
	l.writers.Go(func() {
		for n := int64(1); !l.stopping.Load() && !l.Failed(); n++ {
			assert.NoError(l, step(n))
			time.Sleep(pause)
		}
	})
}

func (l *moveLoad) write(db kv.DB, own string) {
	l.repeat(100*time.Millisecond, func(int64) error {
		l.updates.Add(1)
		return kv.Update(l.ctx, db, func(tx *kv.Tx) error {
			item, _ := tx.Get([]byte("count")) // Any other error than a missing key fails the Update.
			tx.Put([]byte("count"), fmt.Append(nil, item.Version+1))
			movedJobs.Append(tx, 1)
			return nil
		})
	})
	l.repeat(time.Millisecond, func(n int64) error {
		key := []byte(own + "/key")
		_, err := db.Txn(l.ctx, kv.Do(model.Add([]byte(own), 1)))
		assert.NoError(l, err)
		assert.Equal(l, n, counter(l.ctx, db, own, kv.Linearizable))
		swap, err := db.CompareAndSwap(l.ctx, key, 0, nil)
		assert.True(l, swap.Swapped, err)
		lease, err := db.Grant(l.ctx, time.Minute)
		assert.NoError(l, err)
		_, err = db.PutWith(l.ctx, key, nil, kv.PutOptions{Lease: lease})
		assert.NoError(l, err)
		item, err := db.Get(l.ctx, key)
		assert.EqualValues(l, 2, item.Version, err)
		deleted, err := db.Delete(l.ctx, key)
		assert.EqualValues(l, 1, deleted.Deleted, err)
		return db.Revoke(l.ctx, lease)
	})
	session, err := coord.NewSession(l.ctx, db, coord.SessionOptions{})
	require.NoError(l, err)
	l.Cleanup(func() { assert.NoError(l, session.Close(context.Background())) })
	lock := coord.NewMutex(session, "lock")
	l.repeat(time.Millisecond, func(int64) error {
		if _, err := lock.Lock(l.ctx); err != nil {
			return err
		}
		assert.False(l, l.locked.Swap(true), "two holders")
		time.Sleep(200 * time.Millisecond)
		l.locked.Store(false)
		return lock.Unlock(l.ctx)
	})
}

func (l *moveLoad) follow(db kv.DB) {
	var watched atomic.Int64
	watch := db.Watch(l.ctx, kv.WatchOptions{Prefix: []byte("count")})
	l.followers.Go(func() {
		for batch, err := range watch {
			assert.True(l, len(batch.Events) > 0 || l.ctx.Err() != nil, err)
			for _, e := range batch.Events {
				assert.Equal(l, fmt.Sprint(watched.Add(1)), string(e.Item.Value))
			}
		}
	})
	copied := mirror.New(l.ctx, db, mirror.Options{Prefix: []byte("count")})
	l.Cleanup(copied.Close)
	l.seen = append(l.seen, watched.Load, func() int64 {
		value, _ := copied.Get(l.ctx, "count") // An error shows as a wrong count.
		n, _ := strconv.ParseInt(string(value), 10, 64)
		return n
	})
	l.followers.Go(func() {
		err := movedJobs.Work(l.ctx, db, "w", stream.WorkOptions{}, func(ctx context.Context, job stream.Job[int]) error {
			return job.Commit(ctx, func(tx *kv.Tx) error {
				tx.Add([]byte("done"), 1)
				return nil
			})
		})
		assert.ErrorIs(l, err, context.Canceled)
	})
}

func TestHandlesWriteOnceThroughMovesAndCrashes(t *testing.T) {
	seed, err := strconv.ParseUint(os.Getenv("KVTEST_SEED"), 10, 64)
	if err != nil {
		seed = 1 + rand.Uint64N(1<<32)
	}
	t.Logf("repeat with KVTEST_SEED=%d", seed)
	synctest.Test(t, func(t *testing.T) {
		c := kvtest.NewWith(t, 5, kvtest.Options{Seed: seed, Configure: fewerTicks})
		on, off := []int{0, 2, 3}, []int{1, 4}
		placeTenant(t, c, on...)
		ctx, cancel := context.WithCancel(t.Context())
		l := &moveLoad{T: t, ctx: ctx}
		defer l.followers.Wait()
		defer l.writers.Wait()
		defer cancel()
		// Nodes 0 and 1 never crash, so their callers learn every outcome.
		handles := []kv.DB{c.Host(0).DB(tenant), c.Host(1).DB(tenant), c.Client().DB(tenant)}
		for _, db := range handles {
			l.follow(db)
		}
		for i, db := range handles {
			l.write(db, fmt.Sprint("own", i))
		}
		random := rand.New(rand.NewPCG(seed, 0))
		names := &nameReuse{T: t, cluster: c, random: random}
		for round := range tier.Pick(4, 20) {
			from, to := random.IntN(len(on)), random.IntN(len(off))
			if i := slices.Index(on, round%2); i >= 0 {
				from = i
			}
			moveTenant(t, c, on[from], off[to], on[(from+1)%len(on)])
			on[from], off[to] = off[to], on[from]
			time.Sleep(time.Duration(random.Int64N(int64(time.Second))))
			victim := c.LeaderOf(tenant)
			if victim < 2 {
				victim = 2 + random.IntN(3)
			}
			c.Crash(victim)
			time.Sleep(time.Duration(random.Int64N(int64(time.Second))))
			c.Restart(victim)
			time.Sleep(2 * time.Second)
			names.round(ctx)
		}
		l.stopping.Store(true)
		l.writers.Wait()
		time.Sleep(15 * time.Second)
		require.Greater(t, l.updates.Load(), int64(30))
		require.Equal(t, l.updates.Load(), counter(ctx, handles[0], "count", kv.Linearizable))
		require.Equal(t, l.updates.Load(), counter(ctx, handles[0], "done", kv.Linearizable))
		for i, seen := range l.seen {
			require.Equal(t, l.updates.Load(), seen(), i)
		}
	})
}
