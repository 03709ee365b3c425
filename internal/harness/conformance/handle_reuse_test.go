package conformance_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/internal/base/clock"
	"github.com/ledgerkv/ledgerkv/internal/node/bridge"
	"github.com/ledgerkv/ledgerkv/internal/store/clusterinfo"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
	"github.com/ledgerkv/ledgerkv/node"
)

// This file tests names that pass from one store to the next, while a node doesn't hear of it.

const reused = "reused"

var generationKey = []byte("generation")

// groupOwner is a host or a client.
type groupOwner interface {
	CreateGroup(context.Context, kv.NewGroup) (kv.GroupInfo, error)
	DropGroup(ctx context.Context, name string) error
}

// hastyOwner creates a group without waiting for the former one's nodes, as a store's own restore does.
type hastyOwner struct{ *kv.Host }

func (o hastyOwner) CreateGroup(ctx context.Context, g kv.NewGroup) (kv.GroupInfo, error) {
	definition := node.NewGroup{Name: g.Name, Machine: true, Placement: clusterinfo.Placement(g)}
	for _, id := range g.Nodes {
		definition.Nodes = append(definition.Nodes, kv.NodeID(id))
	}
	pending, err := bridge.Node(o.Node()).Harness().CreateGroup(definition)
	if err != nil {
		return kv.GroupInfo{}, err
	}
	out, err := pending.Wait(ctx)
	if err == nil {
		err = bridge.Node(o.Node()).Finder.CatchUp(ctx)
	}
	isStarting := func(g node.ClusterGroup) bool { return g.Starting }
	for err == nil && slices.ContainsFunc(bridge.Node(o.Node()).Finder.Named(g.Name), isStarting) {
		err = clock.Sleep(ctx, 10*time.Millisecond)
	}
	refusal, _ := out.Result.Data.(error)
	return kv.GroupInfo{}, errors.Join(err, refusal)
}

// passName gives the name to its next store, on some nodes. It marks that store without a handle.
func passName(ctx context.Context, t *testing.T, c *kvtest.Cluster, by groupOwner, generation byte, nodes ...int) {
	if generation > 1 {
		require.NoError(t, by.DropGroup(ctx, reused))
	}
	g := kv.NewGroup{Name: reused}
	for _, i := range nodes {
		g.Nodes = append(g.Nodes, string(c.ID(i)))
	}
	_, err := by.CreateGroup(ctx, g)
	require.NoError(t, err)
	marker := c.ClientWith(client.Options{Group: reused})
	defer marker.Close()
	require.NoError(t, kv.Update(ctx, marker, func(tx *kv.Tx) error {
		tx.Put(generationKey, []byte{generation})
		return nil
	}))
}

// generationOf returns 0 for a store that has not been marked yet.
func generationOf(ctx context.Context, db kv.DB, level kv.ReadLevel) (byte, error) {
	found, err := db.GetWith(ctx, generationKey, kv.GetOptions{Level: level})
	if errors.Is(err, kv.ErrNotFound) {
		return 0, nil
	}
	if err != nil {
		return 0, err
	}
	return found.Item.Value[0], nil
}

// updateGeneration commits an Update, and returns the generation that it has read.
func updateGeneration(ctx context.Context, db kv.DB) (generation byte, err error) {
	err = kv.Update(ctx, db, func(tx *kv.Tx) error {
		generation = 0
		if item, err := tx.Get(generationKey); err == nil {
			generation = item.Value[0]
		}
		tx.Add([]byte("updates"), 1)
		return nil
	})
	return generation, err
}

// cutFromPeers keeps a node from hearing of changes. Clients still reach it.
func cutFromPeers(c *kvtest.Cluster, node int) {
	for i := range c.Size() {
		if i != node {
			c.Cut(i, node)
			c.Cut(node, i)
		}
	}
}

func TestTheUpdateOfANewHandleReachesThePresentStore(t *testing.T) {
	withTenant(t, kvtest.Options{}, func(ctx context.Context, t *testing.T, c *kvtest.Cluster) {
		passName(ctx, t, c, c.Host(0), 1, 0, 1, 2)
		old := c.Host(2).DB(reused)
		_, err := updateGeneration(ctx, old)
		require.NoError(t, err)
		c.Isolate(2)
		time.Sleep(10 * time.Second)
		passName(ctx, t, c, hastyOwner{c.Host(0)}, 2, 0, 1, 3)
		c.Heal()
		fresh := c.Host(2).DB(reused)
		generation, err := updateGeneration(ctx, fresh)
		require.NoError(t, err)
		require.EqualValues(t, 2, generation)
		_, err = updateGeneration(ctx, old)
		require.ErrorIs(t, err, kv.ErrNoGroup)

		passName(ctx, t, c, c.Host(0), 3, 0, 1, 3)
		_, err = updateGeneration(ctx, fresh)
		require.ErrorIs(t, err, kv.ErrNoGroup, "an Update binds its handle")
	})
}

func TestNewHandlesAvoidAStoreThatIsKnownToBeReplaced(t *testing.T) {
	for _, createsIt := range []bool{false, true} {
		withTenant(t, kvtest.Options{}, func(ctx context.Context, t *testing.T, c *kvtest.Cluster) {
			passName(ctx, t, c, c.Host(0), 1, 0, 1, 2)
			remote := c.ClientWith(client.Options{Endpoints: []string{c.Address(2), c.Address(0)}, ReadFrom: client.Any})
			_, err := generationOf(ctx, remote.DB(reused), kv.Linearizable)
			require.NoError(t, err)
			cutFromPeers(c, 2)
			time.Sleep(5 * time.Second)
			if createsIt {
				removeNode(ctx, t, c, 2) // It doesn't hear of that either.
				passName(ctx, t, c, remote, 2, 0, 1, 3)
			} else {
				passName(ctx, t, c, hastyOwner{c.Host(0)}, 2, 0, 1, 3)
				_, err := remote.Cluster(ctx)
				require.NoError(t, err)
			}
			for range 20 {
				generation, err := generationOf(ctx, remote.DB(reused), kv.Local)
				require.NoError(t, err)
				require.NotEqualValues(t, 1, generation)
			}
		})
	}
}

func TestEachStoreRunsForAStoreWhoseNameItsNodeHasUsedBefore(t *testing.T) {
	withTenant(t, kvtest.Options{}, func(ctx context.Context, t *testing.T, c *kvtest.Cluster) {
		passName(ctx, t, c, c.Host(0), 1, 2, 0, 1)
		if leader := c.LeaderOf(reused); leader != 2 {
			require.NoError(t, c.Host(leader).Store(reused).Transfer(ctx, c.ID(2)))
		}
		_, err := generationOf(ctx, c.Host(3).DB(reused), kv.Linearizable)
		require.NoError(t, err)
		var working atomic.Int32
		var each sync.WaitGroup
		defer each.Wait()
		running, stop := context.WithCancel(ctx)
		defer stop()
		each.Go(func() { trackEachStore(running, t, c.Host(3), &working) })
		c.Isolate(2)
		time.Sleep(3 * time.Second)
		passName(ctx, t, c, hastyOwner{c.Host(0)}, 2, 0, 1, 3)
		c.Heal()
		time.Sleep(5 * time.Second)
		require.EqualValues(t, 2, working.Load())
	})
}

func TestCallsOfEachStoreForOneNameNeverOverlap(t *testing.T) {
	withTenant(t, kvtest.Options{}, func(ctx context.Context, t *testing.T, c *kvtest.Cluster) {
		var running, calls atomic.Int64
		var each sync.WaitGroup
		watching := within(t, 30*time.Second)
		each.Go(func() {
			err := c.Host(0).EachStore(watching, func(ctx context.Context, name string, _ kv.DB) error {
				if name == tenant {
					calls.Add(1)
					assert.EqualValues(t, 1, running.Add(1))
					<-ctx.Done()
					time.Sleep(10 * time.Second)
					running.Add(-1)
				}
				return nil
			})
			assert.ErrorIs(t, err, context.DeadlineExceeded)
		})
		time.Sleep(time.Second)
		replaceTenant(ctx, t, c)
		each.Wait()
		require.EqualValues(t, 2, calls.Load())
	})
}

// nameReuse passes a name on while a node is cut off, and checks what each node's new handles reach.
type nameReuse struct {
	*testing.T
	cluster *kvtest.Cluster
	random  *rand.Rand
	// present is the generation of the latest store that was created and marked. passing is set until the next one is.
	present atomic.Int32
	passing atomic.Bool
	// cut is set while a node is cut off.
	cut   atomic.Bool
	nodes []int
}

// round cuts off one of the nodes from 2 on, and passes the name to a store on three others.
func (r *nameReuse) round(ctx context.Context) {
	c := r.cluster
	victim := 2 + r.random.IntN(c.Size()-2)
	if i := slices.IndexFunc(r.nodes, func(i int) bool { return i >= 2 }); i >= 0 && r.random.IntN(4) > 0 {
		victim = r.nodes[i]
	}
	using, stop := context.WithCancel(ctx)
	var users sync.WaitGroup
	defer users.Wait()
	defer stop()
	working := make([]atomic.Int32, c.Size())
	for i := range c.Size() {
		rests := r.random.IntN(3) > 0
		users.Go(func() { r.use(using, c.Host(i).DB, rests) })
		users.Go(func() { trackEachStore(using, r.T, c.Host(i), &working[i]) })
	}
	remote := c.Client()
	users.Go(func() { r.use(using, remote.DB, false) })
	time.Sleep(time.Second)

	r.cut.Store(true)
	c.Isolate(victim)
	time.Sleep(time.Duration(r.random.Int64N(int64(4 * time.Second))))
	r.nodes = slices.DeleteFunc(r.random.Perm(c.Size()), func(i int) bool { return i == victim })[:3]
	r.passing.Store(true)
	passName(ctx, r.T, c, hastyOwner{c.Host(0)}, byte(r.present.Load()+1), r.nodes...)
	r.present.Add(1)
	r.passing.Store(false)
	time.Sleep(time.Duration(r.random.Int64N(int64(2 * time.Second))))
	c.Heal()
	r.cut.Store(false)
	time.Sleep(5 * time.Second)
	for i := range working {
		want := int32(0)
		if slices.Contains(r.nodes, i) {
			want = r.present.Load()
		}
		assert.Equal(r, want, working[i].Load(), "the store for which EachStore runs on node %d", i)
	}
}

// use makes calls through new handles until ctx ends. If it rests during the cut, its route is outdated afterwards.
func (r *nameReuse) use(ctx context.Context, open func(string) kv.DB, rests bool) {
	var known byte // the latest generation that this node or client has reached
	calls := []func(kv.DB) (byte, error){
		func(db kv.DB) (byte, error) { return generationOf(ctx, db, kv.Local) },
		func(db kv.DB) (byte, error) { return updateGeneration(ctx, db) },
		func(db kv.DB) (byte, error) { return generationOf(ctx, db, kv.Linearizable) },
		func(db kv.DB) (byte, error) {
			result, err := db.Txn(ctx, kv.Do(kv.Put([]byte("k"), nil), kv.Get(generationKey)))
			if err != nil || !result.Results[1].Found {
				return 0, err
			}
			return result.Results[1].Item.Value[0], nil
		},
	}
	for n := 0; ctx.Err() == nil; n++ {
		for rests && r.cut.Load() && ctx.Err() == nil {
			time.Sleep(time.Millisecond)
			n = 1 // An Update comes first, as in a request.
		}
		kind, before, wasPassing := n%len(calls), r.present.Load(), r.passing.Load()
		generation, err := calls[kind](open(reused))
		hadStore := before > 0 && !wasPassing && !r.passing.Load() && r.present.Load() == before
		what := fmt.Sprintf("call %d in generation %d", kind, before)
		switch {
		case err == nil && generation != 0:
			assert.GreaterOrEqual(r, generation, known, what)
			assert.True(r, kind == 0 || int32(generation) >= before, what)
			known = generation
		case hadStore && !errors.Is(err, kv.ErrUncertain): // An uncertain write may have reached the former store.
			assert.NotErrorIs(r, err, kv.ErrNoGroup, what)
		}
		time.Sleep(70 * time.Millisecond)
	}
}

// trackEachStore runs EachStore, and keeps in working the generation for which its function runs.
func trackEachStore(ctx context.Context, t *testing.T, host *kv.Host, working *atomic.Int32) {
	err := host.EachStore(ctx, func(ctx context.Context, name string, db kv.DB) error {
		if name != reused {
			return nil
		}
		defer working.Store(0)
		for ctx.Err() == nil {
			if generation, _ := generationOf(ctx, db, kv.Local); generation != 0 { // An error shows as a missing run.
				assert.Contains(t, []int32{0, int32(generation)}, working.Swap(int32(generation)))
			}
			time.Sleep(200 * time.Millisecond)
		}
		return nil
	})
	assert.ErrorIs(t, err, context.Canceled)
}
