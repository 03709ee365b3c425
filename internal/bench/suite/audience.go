package suite

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/bench/load"
	"github.com/ledgerkv/ledgerkv/internal/bench/report"
)

// watched selects the keys that are watched while a workload is measured.
type watched string

const (
	ownKeys  watched = "own"  // each watcher has a key of its own, which the load leaves alone
	loadKeys watched = "load" // all watchers watch all keys of the load
)

// watcherSet is the set of watchers while a point is measured. A nil watcherSet has none.
type watcherSet struct {
	watchers uint64
	toldAll  bool
	// all is true if the watchers watch the load's keys. puts counts the load's puts, and seen the
	// changes received, summed over all watchers.
	all        bool
	puts, seen atomic.Uint64
	// news is signaled on each change and on failure, which is the error that ended a watch.
	news    chan struct{}
	failure atomic.Pointer[error]
	stop    context.CancelFunc
	// memory is the bytes that the nodes hold per watcher, or 0 if unknown.
	memory float64
}

// startWatchers starts the point's number of watchers, and blocks until each has received a change.
func (c *cell) startWatchers(ctx context.Context, cluster load.Cluster, p report.Point) (*watcherSet, error) {
	if p.Watchers == 0 {
		return nil, nil
	}
	coordinator, ok := cluster.(load.Coordinator)
	if !ok && !slices.Contains(c.work.kinds, load.Coordinate) {
		return nil, nil // The workload also measures systems that have no watches.
	}
	if !ok {
		return nil, load.ErrUnsupported
	}
	if err := c.tell(message{Point: p, Doing: fmt.Sprintf("%d begin to watch", p.Watchers)}); err != nil {
		return nil, err
	}
	a := &watcherSet{
		watchers: uint64(p.Watchers), all: c.work.watch == loadKeys, toldAll: c.work.toldAll,
		news: make(chan struct{}, 1),
	}
	watching, stop := context.WithCancel(ctx)
	a.stop = stop
	watch := func(i int) error { return coordinator.Watch(watching, i, a.key(i), a.changed) }
	var held [3]float64 // after the first, second and third put of each key; the third has watchers
	for i := range held {
		var err error
		if i == len(held)-1 {
			err = each(p.Watchers, watch)
		}
		if err = errors.Join(err, a.putWatchedKeys(ctx, cluster)); err == nil && i == len(held)-1 {
			err = a.await(ctx, a.watchers)
		}
		if err != nil {
			stop()
			return nil, err
		}
		held[i] = heldMemory(ctx, cluster)
	}
	a.memory = ((held[2] - held[1]) - (held[1] - held[0])) / float64(p.Watchers)
	a.seen.Store(0)
	return a, nil
}

// key returns the prefix that a watcher watches: its own key, or the prefix of all the load's keys.
func (a *watcherSet) key(watcher int) []byte {
	if a.all {
		return []byte(load.KeyPrefix)
	}
	return fmt.Appendf(nil, "watched/%08d", watcher)
}

// putWatchedKeys puts a key for each watcher, or one for all.
func (a *watcherSet) putWatchedKeys(ctx context.Context, cluster load.Cluster) error {
	put := func(i int) error {
		_, err := cluster.Do(ctx, &load.Op{Kind: load.Put, Worker: i, Key: a.key(i), Value: []byte("hello")})
		return err
	}
	if a.all {
		return put(0)
	}
	return each(int(a.watchers), put)
}

// heldMemory returns the nodes' memory, or 0 if it can't be separated from the callers' memory.
func heldMemory(ctx context.Context, cluster load.Cluster) float64 {
	if m, ok := cluster.(load.MemoryCounter); ok {
		if held, err := m.Memory(ctx); err == nil {
			return float64(held)
		}
	}
	return 0
}

// each calls do for each number below n, with limited concurrency.
func each(n int, do func(i int) error) error {
	errs := make([]error, min(n, fillers))
	var next atomic.Int64
	var all sync.WaitGroup
	for worker := range errs {
		all.Go(func() {
			for errs[worker] == nil {
				i := int(next.Add(1)) - 1
				if i >= n {
					return
				}
				errs[worker] = do(i)
			}
		})
	}
	all.Wait()
	return errors.Join(errs...)
}

// changed is every watcher's callback; see load.Coordinator.
func (a *watcherSet) changed(n int, err error) {
	if err != nil {
		a.failure.Store(&err)
	}
	a.seen.Add(uint64(n))
	select {
	case a.news <- struct{}{}:
	default:
	}
}

// await blocks until the watchers have received that many changes in total. Calls must not overlap.
func (a *watcherSet) await(ctx context.Context, changes uint64) error {
	for a.seen.Load() < changes {
		select {
		case <-a.news:
		case <-ctx.Done():
			return fmt.Errorf("of %d changes, the watchers have received %d: %w", changes, a.seen.Load(), ctx.Err())
		}
		if err := a.failure.Load(); err != nil {
			return fmt.Errorf("watching: %w", *err)
		}
	}
	return nil
}

// then returns the function for load.Phase.Then, which runs as part of each operation.
func (a *watcherSet) then() func(context.Context, load.Kind) error {
	if a == nil || !a.all {
		return nil
	}
	return func(ctx context.Context, kind load.Kind) error {
		if kind != load.Put {
			return nil
		}
		puts := a.puts.Add(1)
		if !a.toldAll {
			return nil
		}
		return a.await(ctx, puts*a.watchers)
	}
}

// stopWatchers stops the watchers once they have received every change, and adds their results to m.
func (a *watcherSet) stopWatchers(ctx context.Context, m *load.Measure) error {
	if a == nil {
		return nil
	}
	defer a.stop()
	m.Values = map[string]float64{}
	if a.memory > 0 {
		m.Values[string(report.WatchMemory)] = a.memory
	}
	if !a.all {
		return nil
	}
	began := time.Now()
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	err := a.await(ctx, a.puts.Load()*a.watchers)
	m.Values[string(report.WatchLag)] = time.Since(began).Seconds() * 1e3
	return err
}
