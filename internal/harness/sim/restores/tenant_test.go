package restores

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/kvop"
	"github.com/ledgerkv/ledgerkv/internal/api/txscope"
	"github.com/ledgerkv/ledgerkv/kv"
)

const tenantName = "acme"

// tenant is a name whose store is replaced, with the requests that every node makes of it.
type tenant struct {
	*run
	*history
	// stirs has a channel for each node, which makes its requests come in a burst.
	stirs []chan struct{}
	// idle stops the requests.
	idle atomic.Bool
	// moments are past states that the operator may ask for. The test's goroutine owns them.
	moments []point
}

func (r *run) startTenant() *tenant {
	store := kv.NewGroup{Name: tenantName}
	if !r.oneIn(5) { // The cluster would choose the first nodes, which also have the catalog's votes.
		for _, i := range r.random.Perm(len(r.nodes))[:3] {
			store.Nodes = append(store.Nodes, r.nodes[i].name)
		}
	}
	info, err := r.anyHost().CreateGroup(r.ctx, store)
	if err != nil {
		r.fatalf(noService, "creating %s: %v", tenantName, err)
	}
	x := &tenant{run: r, history: newHistory(info.ID)}
	for _, m := range r.nodes {
		stir := make(chan struct{}, 1)
		x.stirs = append(x.stirs, stir)
		r.users.Go(func() { x.serve(m, stir) })
	}
	return x
}

func (x *tenant) stir() {
	for _, stir := range x.stirs {
		select {
		case stir <- struct{}{}:
		default:
		}
	}
}

// serve makes one node's requests. They are dense only around the steps of a replacement, which keeps a seed cheap.
func (x *tenant) serve(m *machine, stir <-chan struct{}) {
	random := rand.New(rand.NewPCG(x.seed, uint64(m.index)+1))
	var kept handle
	for burst := 0; ; burst-- {
		pause := 1500 * time.Millisecond
		if burst > 0 {
			pause = 12 * time.Millisecond
		}
		select {
		case <-x.ctx.Done():
			return
		case <-stir:
			burst = 4
		case <-time.After(time.Duration(random.Int64N(int64(pause)))):
		}
		h := m.host.Load()
		if h == nil || x.idle.Load() {
			continue
		}
		if kept.host != h {
			kept = handle{host: h, db: h.DB(tenantName)}
		}
		ctx, cancel := context.WithTimeout(x.ctx, 2*time.Second)
		if random.IntN(5) > 0 {
			x.request(ctx, m, h, random)
		} else if _, err := x.put(ctx, kept.db); errors.Is(err, kv.ErrNoGroup) {
			x.reach(boundHandleFails)
			kept = handle{}
		}
		cancel()
	}
}

// request makes the first call of a new handle, lists the groups, or tries to take the name.
func (x *tenant) request(ctx context.Context, m *machine, h *kv.Host, random *rand.Rand) {
	var err error
	var what string
	switch db := h.DB(tenantName); random.IntN(10) {
	case 0:
		if info, err := h.CreateGroup(ctx, kv.NewGroup{Name: tenantName}); err == nil {
			x.failf(createdAnew, "%s has created the store %d", m.name, info.ID)
		}
	case 1:
		what = "a listing"
		_, err = x.list(ctx, h)
	case 2, 3:
		levels := []kv.ReadLevel{kv.Linearizable, kv.Linearizable, kv.Lease, kv.Local, kv.MaxStaleness(time.Minute)}
		what = "a read"
		_, err = x.read(ctx, m, db, levels[random.IntN(len(levels))])
	case 4, 5, 6:
		what = "an Update"
		err = x.transact(ctx, db)
	default:
		what = "a put"
		_, err = x.put(ctx, db)
	}
	if errors.Is(err, kv.ErrNoGroup) && !errors.Is(err, kv.ErrUncertain) {
		x.failf(denied, "%s on %s: %v", what, m.name, err)
	}
}

// storeOf returns the ID of the store that has answered a handle. It makes no request.
func (x *tenant) storeOf(db kv.DB) uint64 {
	ctx, cancel := context.WithCancel(x.ctx)
	cancel()
	id, err := db.(txscope.Router).Bind(ctx, kv.Local)
	if id == 0 {
		x.failf(wrongState, "a handle has no store after a call that has succeeded: %v", err)
	}
	return id
}

func (x *tenant) record(db kv.DB, write func(key []byte) error) (store uint64, _ error) {
	key := x.begin()
	err := write([]byte(key))
	if err == nil {
		store = x.storeOf(db)
	}
	if successor := x.end(key, store, err); successor != 0 {
		x.failf(twoStores, "%d has acknowledged the write %s after %d had begun to serve", store, key, successor)
	}
	return store, err
}

// put returns the store that has taken the write.
func (x *tenant) put(ctx context.Context, db kv.DB) (store uint64, _ error) {
	return x.record(db, func(key []byte) error {
		_, err := db.Put(ctx, key, valueOf(string(key), 16))
		return err
	})
}

// transact reads before it writes, so the store can be replaced between the two.
func (x *tenant) transact(ctx context.Context, db kv.DB) error {
	_, err := x.record(db, func(key []byte) error {
		return kv.Update(ctx, db, func(tx *kv.Tx) error {
			if _, err := tx.Get(key); !errors.Is(err, kv.ErrNotFound) {
				return err
			}
			time.Sleep(2 * time.Millisecond)
			tx.Put(key, valueOf(string(key), 16))
			return nil
		})
	})
	return err
}

// read compares all keys with the history of the store that has answered, and returns that store.
func (x *tenant) read(ctx context.Context, m *machine, db kv.DB, level kv.ReadLevel) (store uint64, _ error) {
	earliest := time.Now()
	if kvop.AllowsStale(level) {
		earliest = x.began // It still has all that the store has begun with.
	}
	found, err := x.readStore(ctx, db, kv.RangeOptions{KeysOnly: true, Level: level})
	if err != nil {
		return 0, err
	}
	store = x.storeOf(db)
	what := fmt.Sprintf("a read of the store %d at level %v on %s", store, level, m.name)
	x.checkState(what, found, point{store, earliest}, point{store, time.Now()})
	return store, nil
}

func (x *tenant) checkState(what string, found items, earliest, latest point) {
	missing, extra := x.compare(found, earliest, latest)
	if missing != "" {
		x.failf(lostWrite, "%s lacks %s", what, missing)
	}
	if extra != "" {
		x.failf(wrongState, "%s has %s", what, extra)
	}
}

// present returns the store that has the name.
func (x *tenant) present() (id uint64) {
	x.await(noService, "listing the groups", func(ctx context.Context) (err error) {
		id, err = x.list(ctx, x.anyHost())
		return err
	})
	return id
}

// list checks that the cluster lists one store with the name, and returns that.
func (x *tenant) list(ctx context.Context, h *kv.Host) (id uint64, _ error) {
	info, err := h.Cluster(ctx)
	if err != nil {
		return 0, err
	}
	if info.ID == "" {
		return 0, fmt.Errorf("the node has lost its disk, and says that it has no cluster yet: %s", info.Waiting)
	}
	named := slices.DeleteFunc(info.Groups, func(g kv.GroupInfo) bool { return g.Name != tenantName })
	if len(named) != 1 {
		x.failf(denied, "expected one group with the name, found %+v", named)
		return 0, kv.ErrNoGroup
	}
	return named[0].ID, nil
}
