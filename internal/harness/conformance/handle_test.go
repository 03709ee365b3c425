package conformance_test

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"log/slog"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/internal/api/limits/kvlimit"
	"github.com/ledgerkv/ledgerkv/internal/api/session"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/access"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/kv/stream"
)

// withTenant runs a test on four nodes, of which the last has no replica of the tenant's store.
func withTenant(t *testing.T, opts kvtest.Options, test func(context.Context, *testing.T, *kvtest.Cluster)) {
	synctest.Test(t, func(t *testing.T) {
		c := kvtest.NewWith(t, 4, opts)
		placeTenant(t, c, 0, 1, 2)
		test(within(t, 5*time.Minute), t, c)
	})
}

func TestHandlesStayWithTheirFirstStore(t *testing.T) {
	withTenant(t, kvtest.Options{}, func(ctx context.Context, t *testing.T, c *kvtest.Cluster) {
		for _, open := range []func(string) kv.DB{c.Host(1).DB, c.Host(3).DB, c.Client().DB} {
			for _, name := range []string{"unknown", ""} {
				_, err := open(name).Put(ctx, []byte("k"), nil)
				require.ErrorIs(t, err, kv.ErrNoGroup)
				require.NotContains(t, err.Error(), tenant)
			}
			old := open(tenant)
			require.NoError(t, increment(ctx, old))
			require.NoError(t, c.Host(0).DropGroup(ctx, tenant))
			placeTenant(t, c, 0, 1, 2)
			for range 3 {
				require.NoError(t, increment(ctx, open(tenant)))
				require.ErrorIs(t, increment(ctx, old), kv.ErrNoGroup)
			}
			require.EqualValues(t, 3, counter(ctx, open(tenant), "count", kv.Linearizable))
			leases, err := c.Host(0).Store(tenant).Leases(ctx)
			require.NoError(t, err)
			require.Len(t, leases, 1, "the handles share their session")
		}
	})
}

func TestHandlesSayWhatToSet(t *testing.T) {
	noPorts := kvtest.Options{Configure: func(_ int, o *kv.HostOptions) { o.Frontends = nil }}
	withTenant(t, noPorts, func(ctx context.Context, t *testing.T, c *kvtest.Cluster) {
		require.NoError(t, increment(ctx, c.Host(2).DB(tenant)))
		require.ErrorContains(t, increment(ctx, c.Host(3).DB(tenant)), "client port")
		require.ErrorIs(t, increment(ctx, c.Host(3).DB("unknown")), kv.ErrNoGroup)
	})
	malformed := kvtest.Options{Configure: func(_ int, o *kv.HostOptions) { o.Node.Client = "no-port" }}
	withTenant(t, malformed, func(ctx context.Context, t *testing.T, c *kvtest.Cluster) {
		require.NoError(t, increment(ctx, c.Host(2).DB(tenant)))
		require.ErrorContains(t, increment(ctx, c.Host(3).DB(tenant)), `expected host:port, found "no-port"`)
	})
	withTenant(t, kvtest.Options{}, func(ctx context.Context, t *testing.T, c *kvtest.Cluster) {
		_, err := c.Store(0).ChangeAccess(ctx, 0,
			access.SetUser(access.User{Name: "root", Roles: []string{access.AdminRole}}))
		require.NoError(t, err)
		time.Sleep(time.Second)
		err = increment(ctx, c.Host(3).DB(tenant))
		require.ErrorIs(t, err, client.ErrDenied)
		require.ErrorContains(t, err, "Secret")
	})
}

func TestHandlesServeLocalReadsInAnOutage(t *testing.T) {
	withTenant(t, kvtest.Options{}, func(ctx context.Context, t *testing.T, c *kvtest.Cluster) {
		require.NoError(t, increment(ctx, c.Host(0).DB(tenant)))
		c.Crash(1)
		c.Crash(2)
		time.Sleep(10 * time.Second)
		require.Error(t, increment(within(t, time.Second), c.Host(0).DB(tenant)))
		for _, i := range []int{0, 3} {
			require.EqualValues(t, 1, counter(within(t, time.Second), c.Host(i).DB(tenant), "count", kv.Local))
		}
		closed := c.Host(0).DB(tenant)
		c.Restart(0)
		require.EqualValues(t, 1, counter(within(t, time.Second), c.Host(0).DB(tenant), "count", kv.Local))
		require.ErrorIs(t, increment(ctx, closed), kv.ErrClosed)
	})
}

func TestHandlesReadTheirWritesWhenTheReplicaIsRemovedButOpen(t *testing.T) {
	withTenant(t, kvtest.Options{}, func(ctx context.Context, t *testing.T, c *kvtest.Cluster) {
		db := c.Host(2).DB("kv")
		var removal sync.WaitGroup
		defer removal.Wait()
		removal.Go(func() {
			time.Sleep(50 * time.Millisecond)
			assert.NoError(t, c.Host(0).ChangeMembers(ctx, []kv.MemberChange{{Kind: kv.RemoveMember, ID: c.ID(2)}}))
		})
		for n := range 500 {
			require.NoError(t, increment(ctx, db))
			require.EqualValues(t, n+1, counter(ctx, db, "count", kv.Local))
		}
		_, member := c.Store(0).Members().Configuration.Member(c.ID(2))
		require.False(t, member)
	})
}

func TestHandlesFollowReplacedNodes(t *testing.T) {
	opts := kvtest.Options{Voters: 3, Configure: fewerTicks}
	withTenant(t, opts, func(ctx context.Context, t *testing.T, c *kvtest.Cluster) {
		l := &moveLoad{T: t, ctx: ctx}
		db := c.Host(3).DB(tenant)
		l.write(db, "own")
		for old := range 3 {
			added := c.AddReplicas(1)
			require.NoError(t, increment(ctx, c.Host(added[0]).DB(tenant)))
			c.StopReplicas(old)
		}
		l.stopping.Store(true)
		l.writers.Wait()
		require.Equal(t, l.updates.Load()+3, counter(ctx, db, "count", kv.Linearizable))
	})
}

func TestHandlesResumeAQuietWatchAfterACompaction(t *testing.T) {
	withTenant(t, kvtest.Options{}, func(ctx context.Context, t *testing.T, c *kvtest.Cluster) {
		next, stop := iter.Pull2(c.Host(0).DB(tenant).Watch(ctx, kv.WatchOptions{Prefix: []byte("quiet")}))
		ended := make(chan error, 1)
		go func() {
			defer stop()
			_, err, _ := next()
			ended <- err
		}()
		store := c.Host(1).Store(tenant)
		for range 5 {
			require.NoError(t, increment(ctx, store))
		}
		last, err := store.Put(ctx, []byte("other"), nil)
		require.NoError(t, err)
		require.NoError(t, store.Compact(ctx, last))
		moveTenant(t, c, 0, 3, 1)
		time.Sleep(5 * time.Second)
		require.Empty(t, ended)
		_, err = store.Put(ctx, []byte("quiet"), nil)
		require.NoError(t, errors.Join(err, <-ended))
	})
}

func TestHandlesReadAndDeleteLargeRanges(t *testing.T) {
	withTenant(t, kvtest.Options{}, func(ctx context.Context, t *testing.T, c *kvtest.Cluster) {
		db := c.Host(0).DB(tenant)
		const batch, keys = 128, kvlimit.MaxDeleteKeys + 128
		for first := 0; first < keys; first += batch {
			var puts []kv.Op
			for i := range batch {
				puts = append(puts, model.Put(fmt.Append(nil, "k", first+i), make([]byte, 512)))
			}
			_, err := db.Txn(ctx, kv.Do(puts...))
			require.NoError(t, err)
		}
		for _, reverse := range []bool{false, true} {
			want, err := db.Range(ctx, kv.RangeOptions{Prefix: []byte("k"), Reverse: reverse})
			require.NoError(t, err)
			found, err := c.Host(3).DB(tenant).Range(ctx, kv.RangeOptions{Prefix: []byte("k"), Reverse: reverse})
			require.NoError(t, err)
			found.Applied = want.Applied
			require.True(t, assert.ObjectsAreEqual(want, found))
		}
		var deleting sync.WaitGroup
		defer deleting.Wait()
		deleting.Go(func() {
			result, err := db.DeletePrefix(ctx, []byte("k"))
			assert.EqualValues(t, keys, result.Deleted, err)
			assert.False(t, c.Host(1).Store(tenant).Members().Configuration.IsVoter(c.ID(0)), "it has ended too early")
		})
		changeTenant(t, c, 1, kv.MemberChange{Kind: kv.RemoveMember, ID: c.ID(0)})
	})
}

func TestALargeDeleteInTheCallersSessionIsOneWrite(t *testing.T) {
	withTenant(t, kvtest.Options{}, func(ctx context.Context, t *testing.T, c *kvtest.Cluster) {
		db := c.Host(0).DB(tenant)
		const batch, keys = 128, kvlimit.MaxDeleteKeys + 128
		for first := 0; first < keys; first += batch {
			var puts []kv.Op
			for i := range batch {
				puts = append(puts, model.Put(fmt.Append(nil, "k", first+i), nil))
			}
			_, err := db.Txn(ctx, kv.Do(puts...))
			require.NoError(t, err)
		}
		lease, err := db.Grant(ctx, time.Hour)
		require.NoError(t, err)
		numbered := session.With(ctx, session.Write{ID: uint64(lease), Sequence: 1, Acknowledged: 1})
		for range 2 { // The second call is a resend.
			result, err := db.DeletePrefix(numbered, []byte("k"))
			require.NoError(t, err)
			require.EqualValues(t, keys, result.Deleted)
			left, err := db.Range(ctx, kv.RangeOptions{Prefix: []byte("k"), CountOnly: true})
			require.NoError(t, err)
			require.Zero(t, left.Count)
		}
	})
}

// lineCount counts the messages of a log.
type lineCount struct{ atomic.Int64 }

func (n *lineCount) Write(line []byte) (int, error) {
	n.Add(1)
	return len(line), nil
}

func TestEachStoreFollowsTheReplicas(t *testing.T) {
	var logged lineCount
	log := slog.New(slog.NewTextHandler(&logged, &slog.HandlerOptions{Level: slog.LevelError}))
	opts := kvtest.Options{Configure: func(_ int, o *kv.HostOptions) { o.Node.Logger = log }}
	withTenant(t, opts, func(ctx context.Context, t *testing.T, c *kvtest.Cluster) {
		var running, tries atomic.Int64
		ended := make(chan error, 1)
		go func() {
			ended <- c.Host(3).EachStore(ctx, func(ctx context.Context, name string, db kv.DB) error {
				if name == "kv" && tries.Add(1) < 3 {
					return errors.New("not yet")
				} else if name == "kv" {
					return nil
				}
				running.Add(1)
				defer running.Add(-1)
				return movedJobs.Work(ctx, db, "w", stream.WorkOptions{Logger: log},
					func(context.Context, stream.Job[int]) error { return nil })
			})
		}()
		expect := func(want int) {
			t.Helper()
			time.Sleep(5 * time.Second)
			require.EqualValues(t, want, running.Load())
		}
		expect(0)
		moveTenant(t, c, 0, 3, 1)
		expect(1)
		moveTenant(t, c, 3, 0, 1)
		expect(0)
		moveTenant(t, c, 0, 3, 1)
		expect(1)
		require.NoError(t, c.Host(0).DropGroup(ctx, tenant))
		expect(0)
		placeTenant(t, c, 1, 2, 3)
		expect(1)
		c.Stop(3)
		require.ErrorIs(t, <-ended, kv.ErrClosed)
		require.Zero(t, running.Load())
		require.EqualValues(t, 3, tries.Load())
		require.EqualValues(t, 2, logged.Load())
	})
}
