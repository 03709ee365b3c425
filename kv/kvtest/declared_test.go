package kvtest_test

import (
	"context"
	"errors"
	"math/rand/v2"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
	"github.com/ledgerkv/ledgerkv/node"
)

// rollout is a service whose next version declares the store "flags" and the log "audit".
type rollout struct {
	*kvtest.Cluster
	t *testing.T
	// next makes the nodes that start from now on run the next version, with this segment size.
	next uint64
}

func newRollout(t *testing.T, opts kvtest.Options) *rollout {
	r := &rollout{t: t}
	opts.Configure = func(_ int, opts *kv.HostOptions) {
		if r.next == 0 {
			return
		}
		for _, g := range []kv.GroupOptions{kv.StoreGroup(3, "flags"), kv.LogGroup(4, "audit")} {
			g.SegmentSize = r.next
			opts.Groups = append(opts.Groups, g)
		}
	}
	r.Cluster = kvtest.NewWith(t, 3, opts)
	time.Sleep(2 * time.Second)
	r.next = 1 << 20
	return r
}

func (r *rollout) upgrade(i int) {
	r.Restart(i)
	require.Eventually(r.t, func() bool { return r.Host(i).Ready() == nil }, time.Minute, 10*time.Millisecond)
}

func (r *rollout) get(db kv.DB, level kv.ReadLevel) error {
	ctx, cancel := context.WithTimeout(r.t.Context(), 5*time.Second)
	defer cancel()
	_, err := db.GetWith(ctx, []byte("k"), kv.GetOptions{Level: level})
	return err
}

func (r *rollout) put(i int) {
	ctx, cancel := context.WithTimeout(r.t.Context(), time.Minute)
	defer cancel()
	_, err := r.Host(i).Store("flags").Put(ctx, []byte("k"), nil)
	require.NoError(r.t, err)
}

func TestAStoreThatHasNotBegunIsEmpty(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRollout(t, kvtest.Options{})
		r.Restart(0)
		store := r.Host(0).Store("flags")
		require.ErrorIs(t, r.get(store, kv.Local), kv.ErrNotFound, "even before the node is ready")
		r.upgrade(0)
		store = r.Host(0).Store("flags")
		for name, db := range map[string]kv.DB{"store": store, "host": r.Host(0).DB("flags")} {
			for _, level := range []kv.ReadLevel{kv.Local, kv.AtLeastIndex(0), kv.AtLeastRevision(0)} {
				require.ErrorIs(t, r.get(db, level), kv.ErrNotFound, "%s at %v", name, level)
			}
		}
		for _, level := range []kv.ReadLevel{kv.AtLeastIndex(1), kv.MaxStaleness(time.Minute), kv.Linearizable} {
			require.ErrorIs(t, r.get(store, level), context.DeadlineExceeded, "%v needs the group", level)
		}
		require.NoError(t, r.Host(0).Readable())

		r.upgrade(1)
		require.ErrorIs(t, r.get(r.Host(1).Store("flags"), kv.Local), kv.ErrNotFound)
		r.put(1)
		r.upgrade(2)
		require.NoError(t, r.get(r.Host(2).Store("flags"), kv.Linearizable))
	})
}

// The node has last heard that the store has not begun. The seed chooses the node, and what else happens to it.
func TestAStoreThatHasBegunElsewhereIsNeverEmpty(t *testing.T) {
	for seed := uint64(1); seed <= 6; seed++ {
		synctest.Test(t, func(t *testing.T) {
			t.Logf("seed %d", seed)
			random := rand.New(rand.NewPCG(seed, 0))
			r := newRollout(t, kvtest.Options{Seed: seed})
			order := random.Perm(3)
			first := order[0]
			r.upgrade(first)
			require.ErrorIs(t, r.get(r.Host(first).Store("flags"), kv.Local), kv.ErrNotFound)
			time.Sleep(time.Duration(random.IntN(5000)) * time.Millisecond)
			r.Isolate(first)
			r.Restart(order[1])
			r.Restart(order[2])
			r.put(order[1])
			switch seed % 3 {
			case 1:
				r.Crash(first)
				r.Restart(first)
			case 2:
				r.Wipe(first)
				r.Restart(first)
			}
			require.ErrorIs(t, r.get(r.Host(first).Store("flags"), kv.Local), kv.ErrNotReady)
			r.Heal()
			require.Eventually(t, func() bool { return r.get(r.Host(first).Store("flags"), kv.Local) == nil },
				2*time.Minute, time.Second)
		})
	}
}

func TestAStoreWithOtherSettingsThanItsGroupIsNotEmpty(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRollout(t, kvtest.Options{})
		r.upgrade(0)
		r.upgrade(1)
		r.put(0)
		r.next *= 2
		r.Restart(2)
		require.ErrorIs(t, r.get(r.Host(2).Store("flags"), kv.Local), kv.ErrNotReady)
	})
}

func TestNewReplicasThatDeclareGroupsBecomeAndStayReady(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRollout(t, kvtest.Options{Voters: 3})
		var watchers sync.WaitGroup
		defer watchers.Wait()
		watching, stop := context.WithCancel(t.Context())
		defer stop()
		var added int
		for _, old := range r.Replicas() {
			added = r.AddReplicas(1)[0]
			host := r.Host(added)
			watchers.Go(func() {
				for ; watching.Err() == nil; time.Sleep(10 * time.Millisecond) {
					if err := errors.Join(host.Ready(), host.Readable()); err != nil {
						t.Errorf("a new replica has left the service: %v", err)
						return
					}
				}
			})
			require.ErrorIs(t, r.get(host.Store("flags"), kv.Local), kv.ErrNotFound)
			require.ErrorIs(t, r.get(host.DB("flags"), kv.Local), kv.ErrNotFound)
			require.ErrorIs(t, r.get(r.Client().DB("flags"), kv.Local), kv.ErrNotFound)
			time.Sleep(20 * time.Second) // By now a replica without members counts as behind.
			require.NoError(t, host.Ready())
			r.StopReplicas(old)
		}
		r.put(added)
		r.LeaderOf("audit")
	})
}

func TestAHandleFindsADeclaredStoreBeforeTheOtherNodesKnowIt(t *testing.T) {
	for delay := time.Duration(0); delay <= 100*time.Millisecond; delay += 20 * time.Millisecond {
		synctest.Test(t, func(t *testing.T) {
			r := newRollout(t, kvtest.Options{})
			r.Restart(0)
			time.Sleep(delay)
			require.ErrorIs(t, r.get(r.Host(0).DB("flags"), kv.Local), kv.ErrNotFound, delay)
		})
	}
}

func TestANodeWithAnotherIDForAStoreLeavesItsHandlesAlone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		declares := false
		c := kvtest.NewWith(t, 3, kvtest.Options{Configure: func(i int, opts *kv.HostOptions) {
			if declares {
				opts.Groups = append(opts.Groups, kv.StoreGroup([]node.GroupID{3, 3, 7}[i], "flags"))
			}
		}})
		r := &rollout{Cluster: c, t: t}
		time.Sleep(2 * time.Second)
		declares = true
		r.upgrade(0)
		r.upgrade(1)
		bound := c.Host(0).DB("flags")
		require.ErrorIs(t, r.get(bound, kv.Linearizable), kv.ErrNotFound)
		c.Restart(2)
		time.Sleep(5 * time.Second)
		remote := c.Client()
		_, err := remote.Cluster(t.Context())
		require.NoError(t, err)
		for i, db := range []kv.DB{c.Host(0).DB("flags"), bound, remote.DB("flags")} {
			require.ErrorIs(t, r.get(db, kv.Linearizable), kv.ErrNotFound, i)
		}
	})
}
