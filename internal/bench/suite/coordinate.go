package suite

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/bench/load"
	"github.com/ledgerkv/ledgerkv/internal/bench/report"
)

// watchers returns closed-loop points with a fixed number of callers, one for each count of watchers.
func watchers(callers int, counts ...int) []report.Point {
	var out []report.Point
	for _, n := range counts {
		out = append(out, report.Point{Workers: callers, Watchers: n})
	}
	return out
}

// coordination returns the workloads of services that use the store for coordination.
func coordination() []workload {
	remote := []load.Shape{load.ThreeNodesRemote, load.ThreeProcessesRemote}
	puts := func(name, title, about string, watch watched, shows report.Figure, points []report.Point) workload {
		return workload{Workload: describe(name, title, about, report.ByWatchers, shows),
			kinds: []load.Kind{load.Put, load.Coordinate}, shapes: remote, points: points,
			keys: manyKeys, valueBytes: smallValue, mix: mix{{load.Put, 100}}, fresh: true, watch: watch}
	}
	notify := puts("notify", "Put until all watchers have it",
		"One caller puts a key of 128 bytes that has this many watchers, each with its own client; "+
			"an operation ends when the last watcher has received it.",
		loadKeys, report.P99, watchers(1, 1, 1000))
	notify.toldAll, notify.setup.Clients = true, 1000
	shared := puts("notify-shared", "Put until all watchers of a few clients have it",
		"As `notify`, by watchers who share 16 clients.", loadKeys, report.P99, watchers(1, 1000))
	shared.toldAll, shared.setup.Clients = true, 16
	return []workload{
		notify,
		shared,
		puts("put-watched", "Durable put while one watches all",
			"256 callers put 128-byte values, and one watches all keys: "+
				"how many changes it gets, and how far it is behind at the end.",
			loadKeys, report.Rate, watchers(256, 0, 1)),
		puts("put-idle-watchers", "Durable put beside idle watchers",
			"256 callers put 128-byte values; this many watchers each watch another key, which doesn't change.",
			ownKeys, report.Rate, watchers(256, 0, 10_000)),
		{Workload: describe("put-session", "Durable put in a session",
			"As `put`, by callers with a session each: "+
				"LedgerKV carries such a write out once, whatever fails; etcd binds the key to the session's lease.",
			report.ByWorkers, report.Rate),
			kinds: []load.Kind{load.Put, load.SessionPut}, shapes: remote, points: workers(1, 64, 256),
			keys: manyKeys, valueBytes: smallValue, mix: mix{{load.SessionPut, 100}}},
		{Workload: describe("lock", "Lock and unlock",
			"Callers with a session each lock one mutex and unlock it at once. An operation is both.",
			report.ByWorkers, report.Rate),
			kinds: []load.Kind{load.Lock}, shapes: remote, points: workers(1, 16), quick: workers(16),
			keys: 1, mix: mix{{load.Lock, 100}}},
		{Workload: describe("leases", "Leases kept alive",
			"Clients with 100 leases of a minute each keep them alive, and do nothing else: "+
				"processor time of nodes and clients together.",
			report.BySize, report.CPUShare),
			kinds: []load.Kind{load.Coordinate}, shapes: remote, points: sizes(1000, 100_000),
			fresh: true, measure: measureLeases},
		{Workload: describe("idle-leases", "Idle cost with leases",
			"As `leases`, with 1,000 of them, once the nodes have had as long to settle as in `idle`.",
			report.BySize, report.CPUShare),
			kinds: []load.Kind{load.Coordinate}, shapes: remote[:1], points: sizes(idleLeases), fresh: true, long: true,
			measure: func(ctx context.Context, c *cell, p report.Point) (load.Measure, error) {
				c.WarmUp = c.settleTime()
				return measureLeases(ctx, c, p)
			}},
		{Workload: describe("expiry", "Keys that expire at once",
			"This many keys of one lease expire while 16 callers put: the longest time that a put takes then.",
			report.BySize, report.Duration),
			kinds: []load.Kind{load.Put, load.Txn, load.Coordinate}, shapes: remote, points: sizes(1, 10_000),
			valueBytes: smallValue, keys: manyKeys, fresh: true, measure: measureExpiry},
	}
}

const (
	// leasesOfClient is how many leases a client keeps alive, each of leaseTTL.
	leasesOfClient = 100
	leaseTTL       = time.Minute
	// idleLeases is the number of leases in an otherwise idle cluster.
	idleLeases = 1000
)

// measureLeases measures a cluster whose leases are kept alive.
func measureLeases(ctx context.Context, c *cell, p report.Point) (m load.Measure, err error) {
	cluster, coordinator, err := c.coordinated(ctx)
	if err != nil {
		return load.Measure{}, err
	}
	defer func() { err = errors.Join(err, c.stop(cluster)) }()
	if err := c.tell(message{Point: p, Doing: fmt.Sprintf("granting %d leases", p.Size)}); err != nil {
		return load.Measure{}, err
	}
	leases := make([]load.Lease, p.Size)
	err = each(len(leases), func(i int) (err error) {
		leases[i], err = coordinator.Grant(ctx, i, leaseTTL)
		return err
	})
	if err != nil {
		return load.Measure{}, err
	}
	keeping, stop := context.WithCancel(ctx)
	errs := make([]error, (len(leases)+leasesOfClient-1)/leasesOfClient)
	var clients sync.WaitGroup
	for i := range errs {
		own := leases[i*leasesOfClient : min(len(leases), (i+1)*leasesOfClient)]
		clients.Go(func() { errs[i] = coordinator.KeepAlive(keeping, i, leaseTTL, own) })
	}
	usage, err := load.Watch(ctx, cluster, c.Dir, c.WarmUp, c.Window)
	stop()
	clients.Wait()
	return load.Measure{Window: c.Window, Usage: usage}, errors.Join(append(errs, err)...)
}

// coordinated starts a cluster, and also returns it as a Coordinator.
func (c *cell) coordinated(ctx context.Context) (load.Cluster, load.Coordinator, error) {
	cluster, err := c.start(ctx, 1)
	if err != nil {
		return nil, nil, err
	}
	coordinator, ok := cluster.(load.Coordinator)
	if !ok {
		return nil, nil, errors.Join(load.ErrUnsupported, c.stop(cluster))
	}
	return cluster, coordinator, nil
}

const (
	// expiringTTL is the TTL of the lease that expires. expiringKeys is the number of its first
	// key, above those of the load.
	expiringTTL  = time.Second
	expiringKeys = 1 << 32
	// besideExpiry is how many callers put meanwhile, and for how long they go on.
	besideExpiry = 16
	afterExpiry  = 100 * time.Millisecond
)

// measureExpiry lets the keys of a lease expire while other callers put.
func measureExpiry(ctx context.Context, c *cell, p report.Point) (load.Measure, error) {
	cluster, coordinator, err := c.coordinated(ctx)
	if err != nil {
		return load.Measure{}, err
	}
	m, err := c.repeat(ctx, p, func(ctx context.Context) (time.Duration, error) {
		lease, err := coordinator.Grant(ctx, 0, expiringTTL)
		if err != nil {
			return 0, err
		}
		keeping, letGo := context.WithCancel(ctx)
		defer letGo()
		kept := make(chan error, 1)
		go func() { kept <- coordinator.KeepAlive(keeping, 0, expiringTTL, []load.Lease{lease}) }()
		f := filler{
			cluster: cluster, first: expiringKeys, keys: p.Size, batch: fillBatch,
			valueBytes: c.work.valueBytes, lease: lease, seed: c.Seed,
		}
		if err := f.fill(ctx); err != nil {
			return 0, fmt.Errorf("putting keys with a lease: %w", err)
		}
		gone := &watcherSet{news: make(chan struct{}, 1)}
		watching, stop := context.WithCancel(ctx)
		defer stop()
		if err := coordinator.Watch(watching, 0, load.AppendKey(nil, expiringKeys), gone.changed); err != nil {
			return 0, err
		}
		letGo()
		if err := <-kept; err != nil {
			return 0, err
		}
		return c.longestPut(ctx, cluster, func() error { return gone.await(ctx, 1) })
	})
	return m, errors.Join(err, c.stop(cluster))
}

// longestPut returns the highest latency of a put while await runs, and shortly afterwards.
func (c *cell) longestPut(ctx context.Context, cluster load.Cluster, await func() error) (time.Duration, error) {
	putting, stop := context.WithCancel(ctx)
	defer stop()
	t := c.traffic(1)
	t.mix = mix{{load.Put, 1}}
	longest := make([]time.Duration, besideExpiry)
	var callers sync.WaitGroup
	for i := range longest {
		callers.Go(func() {
			for source, op := t.source(i), (load.Op{Worker: i}); putting.Err() == nil; {
				source.Next(&op, load.Done{})
				began := time.Now()
				if _, err := cluster.Do(ctx, &op); err == nil {
					longest[i] = max(longest[i], time.Since(began))
				}
			}
		})
	}
	err := await()
	clock := load.SystemClock()
	clock.Wait(ctx, clock.Now()+afterExpiry)
	stop()
	callers.Wait()
	all := time.Duration(0)
	for _, t := range longest {
		all = max(all, t)
	}
	return all, err
}
