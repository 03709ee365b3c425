package conformance_test

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/internal/node/bridge"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
	"github.com/ledgerkv/ledgerkv/kv/stream"
	"github.com/ledgerkv/ledgerkv/node"
)

// slowCluster is a cluster whose first node has a disk of adjustable speed.
type slowCluster struct {
	*kvtest.Cluster
	flushTime atomic.Int64 // a time.Duration
}

func (c *slowCluster) flushIn(d time.Duration) { c.flushTime.Store(int64(d)) }

func startSlowCluster(t *testing.T, size int) *slowCluster {
	c := new(slowCluster)
	// The delay is in a hook. In the disk it would hold a mutex, and so stop the time of the bubble.
	delay := func(node.GroupID, int, time.Duration) {
		for began := time.Now(); time.Since(began) < time.Duration(c.flushTime.Load()); {
			time.Sleep(100 * time.Millisecond)
		}
	}
	c.Cluster = kvtest.NewWith(t, size, kvtest.Options{Configure: func(i int, o *kv.HostOptions) {
		if i == 0 {
			o.Node.Hooks.Flushed = delay
		}
	}})
	t.Cleanup(func() { c.flushIn(0) })
	return c
}

// onLeaderAndFollower runs a test in which the first of three nodes leads, and one in which it follows.
func onLeaderAndFollower(t *testing.T, test func(*testing.T, *slowCluster)) {
	for leader, name := range []string{"leader", "follower"} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := startSlowCluster(t, 3)
				c.SetLeader(leader)
				time.Sleep(time.Second)
				test(t, c)
			})
		})
	}
}

// diskCalls are the kinds of calls that can wait for a disk.
var diskCalls = map[string]func(context.Context, kv.DB) error{
	"put": func(ctx context.Context, db kv.DB) error {
		_, err := db.Put(ctx, []byte("key"), nil)
		return err
	},
	"get": func(ctx context.Context, db kv.DB) error {
		_, err := db.Get(ctx, []byte("key"))
		return err
	},
	"update": func(ctx context.Context, db kv.DB) error {
		return kv.Update(ctx, db, func(tx *kv.Tx) error {
			_, err := tx.Get([]byte("key"))
			tx.Put([]byte("key"), nil)
			return err
		})
	},
}

func TestAHungDiskEndsEmbeddedWritesWithoutADeadline(t *testing.T) {
	onLeaderAndFollower(t, func(t *testing.T, c *slowCluster) {
		ctx, store := t.Context(), c.Store(0)
		c.flushIn(time.Minute)
		began := time.Now()
		var calls sync.WaitGroup
		calls.Go(func() { assert.ErrorIs(t, diskCalls["put"](ctx, store), kv.ErrUncertain) })
		calls.Go(func() {
			_, err := c.Log(0).Append(ctx, []byte("entry"))
			assert.ErrorIs(t, err, kv.ErrUncertain)
		})
		calls.Wait()
		require.InDelta(t, 3, time.Since(began).Seconds(), 0.3)

		for name, call := range diskCalls {
			err := store.WhileKeepingUp(ctx, func(ctx context.Context) error { return call(ctx, store) })
			require.ErrorIs(t, err, kv.ErrBehind, name)
		}
		require.ErrorContains(t, c.Host(0).Ready(), "behind")
	})
}

func TestAHungDiskIsOutwaitedWithADeadline(t *testing.T) {
	onLeaderAndFollower(t, func(t *testing.T, c *slowCluster) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		require.NoError(t, diskCalls["put"](ctx, c.Store(1)))
		c.flushIn(time.Hour)
		var calls sync.WaitGroup
		for range 2 { // The second calls begin when the hang is known.
			for name, call := range diskCalls {
				calls.Go(func() { assert.NoError(t, call(ctx, c.Store(0)), name) })
			}
			calls.Go(func() {
				_, err := c.Log(0).Append(ctx, []byte("entry"))
				assert.NoError(t, err)
			})
			time.Sleep(10 * time.Second)
		}
		c.flushIn(0)
		calls.Wait()
	})
}

func TestASlowDiskIsNoHungDisk(t *testing.T) {
	onLeaderAndFollower(t, func(t *testing.T, c *slowCluster) {
		c.flushIn(2 * time.Second)
		for range 5 {
			require.NoError(t, diskCalls["put"](t.Context(), c.Store(0)))
		}
	})
}

func TestAHungDiskHoldsUpNoCallerElsewhere(t *testing.T) {
	onLeaderAndFollower(t, func(t *testing.T, c *slowCluster) {
		ctx, cancel := context.WithCancel(t.Context())
		require.NoError(t, diskCalls["put"](ctx, c.Store(1)))
		var callers sync.WaitGroup
		for where, db := range map[string]kv.DB{
			"a client":                c.Client(),
			"a client of any replica": c.ClientWith(client.Options{ReadFrom: client.Any}),
			"another node":            c.Store(2),
		} {
			for name, call := range diskCalls {
				callers.Go(func() {
					served := time.Now()
					var longest time.Duration
					for ; ctx.Err() == nil; time.Sleep(200 * time.Millisecond) {
						err := call(ctx, db)
						longest = max(longest, time.Since(served))
						if err == nil {
							served = time.Now()
						} else if ctx.Err() == nil {
							assert.Equal(t, "put", name, "only a plain write may fail: %v", err)
							assert.ErrorIs(t, err, kv.ErrUncertain)
						}
					}
					// One Update can wait 3 s for its write, 1 s for its turn, and 5 s for a read.
					assert.Less(t, longest, 10*time.Second, "%s at %s", name, where)
				})
			}
		}
		time.Sleep(time.Second)
		c.flushIn(time.Hour)
		time.Sleep(15 * time.Second)
		cancel()
		callers.Wait()
	})
}

func TestAHungDiskLetsTheWritesOfAnotherNodeSucceed(t *testing.T) {
	onLeaderAndFollower(t, func(t *testing.T, c *slowCluster) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		c.flushIn(time.Hour)
		began := time.Now()
		var calls sync.WaitGroup
		for i := range byte(8) { // These span the change of leader.
			calls.Go(func() { assert.NoError(t, diskCalls["put"](ctx, c.Store(2))) })
			calls.Go(func() {
				appended, err := c.Log(2).Append(ctx, []byte{i})
				if !assert.NoError(t, err) {
					return
				}
				entry, err := c.Log(2).Get(ctx, appended.Index)
				assert.NoError(t, err)
				assert.Equal(t, []byte{i}, entry.Body)
			})
			time.Sleep(150 * time.Millisecond)
		}
		calls.Wait()
		require.Less(t, time.Since(began), 4*time.Second)
	})
}

func TestAHungDiskLeavesItsJobsToOtherWorkers(t *testing.T) {
	onLeaderAndFollower(t, func(t *testing.T, c *slowCluster) {
		ctx, cancel := context.WithCancel(t.Context())
		var workers sync.WaitGroup
		defer workers.Wait()
		defer cancel()
		defer c.flushIn(0)
		jobs := stream.New[int]("jobs")
		var done [20]atomic.Bool
		for _, db := range []kv.DB{c.Store(0), c.Store(2), c.Client()} {
			workers.Go(func() {
				err := jobs.Work(ctx, db, "w", stream.WorkOptions{}, func(ctx context.Context, j stream.Job[int]) error {
					time.Sleep(time.Second)
					err := diskCalls["put"](ctx, db)
					done[j.Value].CompareAndSwap(false, err == nil)
					return err
				})
				assert.Error(t, ctx.Err(), "a worker has stopped: %v", err)
			})
			time.Sleep(time.Second) // The first one schedules the jobs.
		}
		for i := range done {
			if i == len(done)/2 {
				c.flushIn(time.Hour)
			}
			require.NoError(t, kv.Update(ctx, c.Store(1), func(tx *kv.Tx) error {
				jobs.Append(tx, i)
				return nil
			}))
			time.Sleep(50 * time.Millisecond)
		}
		began := time.Now()
		for i := range done {
			for !done[i].Load() {
				require.Less(t, time.Since(began), 40*time.Second, "job %d", i)
				time.Sleep(time.Second)
			}
		}
	})
}

func TestAHungDiskMakesASoleVoterUnready(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startSlowCluster(t, 1)
		c.flushIn(time.Hour)
		ended := make(chan error, 1)
		go func() { ended <- diskCalls["put"](t.Context(), c.Store(0)) }()
		time.Sleep(65 * time.Second)
		require.NoError(t, bridge.Group(c.Store(0).Group()).KeepingUp(), "its data is current, so watches go on")
		require.ErrorContains(t, c.Host(0).Ready(), "has stalled")
		c.flushIn(0)
		require.NoError(t, <-ended)
		time.Sleep(5 * time.Second)
		require.NoError(t, c.Host(0).Ready())
	})
}
