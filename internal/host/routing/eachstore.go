package routing

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/keylog"
	"github.com/ledgerkv/ledgerkv/internal/base/clock"
	"github.com/ledgerkv/ledgerkv/internal/base/fault"
	"github.com/ledgerkv/ledgerkv/internal/host/hosted"
	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

var (
	// rerunPause paces the runs of a function of EachStore that keeps failing.
	rerunPause = clock.Backoff{First: 100 * time.Millisecond, Max: 30 * time.Second}
	// replicaPoll paces the checks of replicas that have yet to catch up.
	replicaPoll = clock.Backoff{First: 5 * time.Millisecond, Max: 500 * time.Millisecond}
)

// EachStore implements kv.Host.EachStore.
func (r *Router) EachStore(ctx context.Context, run func(ctx context.Context, name string, db model.DB) error) error {
	return r.life.WhileOpen(ctx, func(ctx context.Context) error {
		e := &storeRunner{router: r, log: r.opts.Log, run: run, started: map[string]storeRun{}}
		defer e.running.Wait()
		for pause := time.Duration(0); ctx.Err() == nil; {
			storesChanged := *r.changed.Load()
			var clusterChanged <-chan struct{}
			if n := r.life.Node(); n != nil {
				clusterChanged = n.ClusterChanged()
			}
			var poll <-chan time.Time
			if pending := e.update(ctx); pending {
				pause = replicaPoll.After(pause)
				poll = time.After(pause)
			}
			select {
			case <-storesChanged:
				pause = 0
			case <-clusterChanged:
			case <-poll:
			case <-ctx.Done():
			}
		}
		return ctx.Err()
	})
}

// storeRunner is the state of a call of EachStore.
type storeRunner struct {
	router  *Router
	log     *slog.Logger
	run     func(ctx context.Context, name string, db model.DB) error
	started map[string]storeRun
	running sync.WaitGroup
}

// storeRun is the run for one replica.
type storeRun struct {
	store hosted.Store
	// wanted ends when the replica leaves, and active when the function has returned for the last time.
	wanted, active context.Context
	cancel, finish context.CancelFunc
}

// update starts and cancels runs. It reports whether it waits for a replica to catch up, or for a run to end.
func (e *storeRunner) update(ctx context.Context) (pending bool) {
	stores := map[string]hosted.Store{}
	for _, g := range e.router.groups.All() {
		if g.Store != nil && !hosted.IsDropped(g.Replica) {
			stores[g.Name] = g.Store
		}
	}
	for name, r := range e.started {
		if stores[name] == r.store && belongsHere(r.store) && r.wanted.Err() == nil {
			continue
		}
		r.cancel()
		if r.active.Err() == nil {
			pending = true
		} else {
			delete(e.started, name)
		}
	}
	for name, store := range stores {
		if _, started := e.started[name]; started {
			continue
		}
		if !belongsHere(store) || kvmachine.Readable(store.Group()) != nil {
			pending = true
			continue
		}
		r := storeRun{store: store}
		r.wanted, r.cancel = context.WithCancel(ctx)
		r.active, r.finish = context.WithCancel(context.Background())
		e.started[name] = r
		e.running.Go(func() { e.repeat(name, r) })
	}
	return pending
}

// belongsHere reports whether a store's replica is one of its members. The replicas of a node that has left the cluster
// stay open, and their logs may end before the entry that removes them.
func belongsHere(s hosted.Store) bool { return hosted.IsMember(s.Group()) && !s.Group().Removed() }

// repeat calls the function until it succeeds or is no longer wanted.
func (e *storeRunner) repeat(name string, r storeRun) {
	defer r.finish()
	ctx := r.wanted
	db := e.bind(name, r)
	if db == nil {
		return
	}
	for pause := time.Duration(0); ; {
		began := time.Now()
		err := fault.Call(func() error { return e.run(ctx, name, db) })
		if err == nil || ctx.Err() != nil {
			return
		}
		if hosted.IsDropped(r.store.Group()) || e.router.life.Closing().Err() != nil {
			return
		}
		if time.Since(began) > rerunPause.Max {
			pause = 0
		}
		pause = rerunPause.After(pause)
		e.log.Error("the function of EachStore has failed; running it again", "group", name, "in", pause,
			keylog.Err(err))
		if clock.Sleep(ctx, pause) != nil {
			return
		}
	}
}

// bind returns a handle that reaches only the store of a run's replica, or nil once the run is no longer wanted.
func (e *storeRunner) bind(name string, r storeRun) model.DB {
	ctx := r.wanted
	for pause := time.Duration(0); ; {
		// The handle can learn of a drop before the host does. Workers log an error unless their context has ended.
		db := e.router.handles.Handle(name, r.cancel)
		// If the name leads elsewhere, this replica is about to close, or the other store was dropped.
		id, err := db.Bind(ctx, model.Local)
		if id == uint64(r.store.Group().ID()) {
			return db
		}
		pause = rerunPause.After(pause)
		if pause == rerunPause.Max && ctx.Err() == nil {
			e.log.Error("EachStore can't reach this node's store; trying again", "group", name, "found", id, "err", err)
		}
		if clock.Sleep(ctx, pause) != nil {
			return nil
		}
	}
}
