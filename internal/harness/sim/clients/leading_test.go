package clients

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/coord"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

func TestLeadingUnderFaults(t *testing.T) {
	runSeeds(t, (*run).startLeading, []string{
		"function started", "leadership lost", "late write refused", "last write committed", "fence key deleted",
	})
}

// tenures are the calls that kv.Store.WhileLeading has made of the functions of all nodes.
type tenures struct {
	// exclusive is set if no two functions may run at once.
	exclusive bool

	mu sync.Mutex
	// running has the token of each node's function.
	running map[int]coord.Token
	// token is the highest so far, and fenceKey the key that its fence compares.
	token    coord.Token
	fenceKey []byte
}

var activeResource = &resource{name: "active service"}

// All handovers are planned here, so each must wait for the function.
func TestLeadingHandsOverWithoutOverlap(t *testing.T) {
	runSeeds(t, func(r *run) {
		r.nodeFaults = []fault{transferStore, transferStore, drain, restart}
		r.lastingFaults = []fault{transferStore}
		r.startStandbys(&tenures{exclusive: true})
	}, []string{"leadership lost", "last write committed"})
}

func (r *run) startLeading() {
	r.nodeFaults = slices.Concat(nodeFaults, []fault{transferStore, transferStore, drain})
	r.startStandbys(&tenures{})
}

func (r *run) startStandbys(all *tenures) {
	all.running = map[int]coord.Token{}
	for i := range r.cluster.Size() {
		name := fmt.Sprint("standby ", i)
		r.start(name, func(a *actor) { a.whileLeading(all, i) })
		r.mu.Lock()
		delete(r.pending, name) // Only one of them can make progress.
		r.mu.Unlock()
	}
	r.start("supervisor", func(a *actor) { a.supervise(all) })
	r.atEnd(func() { r.checkFencedWrites(activeResource) })
}

func transferStore(r *run) (string, func()) {
	to := r.cluster.ID(r.random.IntN(r.cluster.Size()))
	r.atLeader("kv", func(ctx context.Context, n *kv.Host) error { return n.Store("kv").Transfer(ctx, to) })
	return fmt.Sprint("transfer kv to ", to), nil
}

func drain(r *run) (string, func()) {
	i := r.victim()
	host := r.cluster.Host(i)
	ctx, cancel := context.WithCancel(r.ctx)
	var draining sync.WaitGroup
	draining.Go(func() { _ = host.Drain(ctx) }) // Other faults may make it fail.
	return fmt.Sprint("drain ", r.cluster.ID(i)), func() {
		cancel()
		draining.Wait()
		host.Undrain()
	}
}

// whileLeading stands by on a node for some seconds, or until the node stops. It then stays away for a while.
func (a *actor) whileLeading(all *tenures, i int) {
	ctx, cancel := context.WithTimeout(a.ctx, between(a.random, time.Second, 20*time.Second))
	defer cancel()
	store := a.cluster.Store(i)
	err := store.WhileLeading(ctx, func(ctx context.Context, token coord.Token) {
		defer all.begin(ctx, a, i, token)()
		a.checkApplied(ctx, store, token)
		a.beActive(ctx, all, store, token)
	})
	if ctx.Err() == nil && !errors.Is(err, kv.ErrClosed) && !errors.As(err, new(*kv.FailedError)) {
		a.failf("%s: WhileLeading returned: %v", a.name, err)
	}
	a.pause(pick(a.random, 10*time.Millisecond, 3*time.Second))
}

// begin records the start of a function, and returns what records its end.
func (all *tenures) begin(ctx context.Context, a *actor, node int, token coord.Token) (end func()) {
	all.mu.Lock()
	defer all.mu.Unlock()
	if token <= all.token {
		a.failf("%s: starts with token %d after token %d", a.name, token, all.token)
	}
	if all.exclusive && len(all.running) > 0 {
		a.failf("%s: starts with token %d while %v are running", a.name, token, all.running)
	}
	all.token = token
	all.fenceKey = coord.Fence(ctx).Key
	all.running[node] = token
	a.reached.add("function started")
	return func() {
		all.mu.Lock()
		defer all.mu.Unlock()
		delete(all.running, node)
	}
}

// checkApplied checks that a function's replica has every write that precedes its token.
func (a *actor) checkApplied(ctx context.Context, store *kv.Store, token coord.Token) {
	read, err := store.Range(ctx, model.RangeOptions{Limit: 1, Level: model.Local})
	if err == nil && read.Revision < token {
		a.failf("%s: starts with token %d on a replica at revision %d", a.name, token, read.Revision)
	}
}

// beActive makes fenced writes until ctx ends, and some more afterwards.
func (a *actor) beActive(ctx context.Context, all *tenures, store *kv.Store, token coord.Token) {
	write := model.If(coord.Fence(ctx)).Then(model.Put(activeResource.fencedKey(), fmt.Append(nil, uint64(token))))
	// A paused process sends its write long after it has got the fence.
	delay := between(a.random, 0, 2*time.Second)
	defer a.actors.Go(func() {
		<-ctx.Done()
		time.Sleep(delay)
		all.mu.Lock()
		newest := all.token
		all.mu.Unlock()
		switch r, err := a.client.Txn(a.ctx, write); {
		case err != nil:
		case !r.Succeeded:
			a.reached.add("late write refused")
		case newest > token:
			a.failf("%s: token %d has written after token %d had started", a.name, token, newest)
		}
	})
	for end := time.Now().Add(between(a.random, 0, 30*time.Second)); ctx.Err() == nil; {
		if time.Now().After(end) {
			return
		}
		_, _ = store.Txn(ctx, write)
		select {
		case <-ctx.Done():
		case <-time.After(between(a.random, 0, time.Second)):
		}
	}
	a.stopBeingActive(ctx, store, write)
}

// stopBeingActive makes a last write, up to a second after the cancellation.
func (a *actor) stopBeingActive(ctx context.Context, store *kv.Store, last model.Txn) {
	if errors.Is(context.Cause(ctx), coord.ErrLeadershipLost) {
		a.reached.add("leadership lost")
	}
	a.pause(time.Second)
	wait, cancel := context.WithTimeout(a.ctx, 500*time.Millisecond)
	defer cancel()
	if r, err := store.Txn(wait, last); err == nil && r.Succeeded {
		a.reached.add("last write committed")
	}
}

// supervise deletes the key of the fence now and then. After the faults, it waits for one function that can write.
func (a *actor) supervise(all *tenures) {
	all.mu.Lock()
	key, token, running := all.fenceKey, all.token, len(all.running)
	all.mu.Unlock()
	switch {
	case key == nil:
	case a.isCalm():
		item, err := a.client.Get(a.ctx, activeResource.fencedKey())
		if err == nil && running == 1 && string(item.Value) == fmt.Sprint(uint64(token)) {
			a.progressed()
		}
	case a.random.IntN(40) == 0:
		if _, err := a.client.Delete(a.ctx, key); err == nil {
			a.reached.add("fence key deleted")
		}
	}
}

// One node is backed up, restarted and replaced by its last backup, in a random order.
func TestLeadingAcrossRestores(t *testing.T) {
	forSeeds(t, defaultSeedCount(), func(t *testing.T, seed uint64) {
		withRestorable(t, func(ctx context.Context, c *restorable) { leadAcrossRestores(ctx, c, seed) })
	})
}

// tenure is what a function has received.
type tenure struct {
	ctx   context.Context
	token coord.Token
	fence model.Compare
}

func leadAcrossRestores(ctx context.Context, c *restorable, seed uint64) {
	commits := func(fence model.Compare) bool {
		r, err := c.Store(0).Txn(ctx, model.If(fence).Then(model.Put([]byte("fenced"), nil)))
		require.NoError(c.t, err)
		return r.Succeeded
	}
	random := rand.New(rand.NewPCG(seed, 0))
	var earlier []tenure
	for round := range 12 {
		for _, old := range earlier {
			require.False(c.t, commits(coord.Fence(old.ctx)), "token %d can write without a successor", old.token)
		}
		call, stop := context.WithCancel(ctx)
		store, started, ended := c.Store(0), make(chan tenure, 1), make(chan error, 1)
		go func() {
			ended <- store.WhileLeading(call, func(ctx context.Context, token coord.Token) {
				started <- tenure{ctx, token, coord.Fence(ctx)}
				<-ctx.Done()
			})
		}()
		now := <-started
		for _, old := range earlier {
			require.Greater(c.t, now.token, old.token)
			require.False(c.t, commits(old.fence), "token %d can write after token %d", old.token, now.token)
		}
		require.True(c.t, commits(now.fence))
		earlier = append(earlier, now)

		if round == 0 || random.IntN(4) == 0 {
			c.backUp()
		}
		switch step := random.IntN(3); {
		case step == 0, round == 1:
			c.restore(func() {})
		case step == 1:
			c.Crash(0)
			c.Restart(0)
		}
		stop()
		require.Error(c.t, <-ended)
	}
}
