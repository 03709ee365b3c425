package clients

import (
	"context"
	"flag"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"testing/synctest"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/internal/harness/tier"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/node/model"
)

var (
	firstSeed = flag.Uint64("seed", 0, "the first seed; 0 means 1, or a new one with -tags long")
	seedCount = flag.Int("seeds", 0, "the number of seeds; by default 1, or 3 with -tags long and without -short")
	nodeLogs  = flag.Bool("logs", false, "print the logs of the nodes")
)

const (
	// faultTime is how long faults are injected.
	faultTime = 20 * time.Second
	// recoveryTime is how long each client may take to make progress after the faults have ended.
	recoveryTime = 60 * time.Second
)

func TestClientsUnderFaults(t *testing.T) { runSeeds(t, (*run).startClients, situations) }

// runSeeds simulates the clients that start creates, for each seed that the flags select.
func runSeeds(t *testing.T, start func(*run), situations []string) {
	runSeedCount(t, defaultSeedCount(), start, situations)
}

// defaultSeedCount returns the number of seeds that the flags select.
func defaultSeedCount() int {
	switch {
	case *seedCount != 0:
		return *seedCount
	case testing.Short():
		return 1
	default:
		return tier.Pick(1, 3)
	}
}

// forSeeds runs a subtest for each of count seeds, until one fails.
func forSeeds(t *testing.T, count int, test func(t *testing.T, seed uint64)) {
	first := *firstSeed
	if first == 0 {
		first = tier.Seed()
	}
	for seed := first; seed < first+uint64(count); seed++ {
		if !t.Run(fmt.Sprint(seed), func(t *testing.T) { test(t, seed) }) {
			t.Fatalf("replay: go test ./internal/harness/sim/clients -run %s -seed %d -seeds 1 -count 20 -failfast",
				t.Name(), seed)
		}
	}
}

// runSeedCount is runSeeds with a given number of seeds.
func runSeedCount(t *testing.T, count int, start func(*run), situations []string) {
	runClusters(t, count, situations, func(r *run) {
		r.cluster = r.newCluster(len(r.disks), r.configure)
		r.simulate(start)
	})
}

// runClusters calls simulate for each of count seeds, with a run that has no cluster yet.
func runClusters(t *testing.T, count int, situations []string, simulate func(*run)) {
	reached := &counters{counts: map[string]int{}}
	forSeeds(t, count, func(t *testing.T, seed uint64) {
		synctest.Test(t, func(t *testing.T) { simulate(newRun(t, seed, reached)) })
	})
	for _, name := range slices.Sorted(maps.Keys(reached.counts)) {
		t.Logf("%7d %s", reached.counts[name], name)
	}
	for _, name := range situations {
		if count >= 50 && reached.counts[name] == 0 {
			t.Errorf("none of %d runs reached this situation: %s", count, name)
		}
	}
}

// situations must occur in a long test, or its checks say little.
var situations = []string{
	"machine restored", "machine installed", "proposal forwarded", "proposal rejected", "log trimmed",
	"snapshot installed", "write ok", "write uncertain", "write failed", "session lost", "watch compacted",
	"follower compacted", "lock acquired", "lock given up", "fenced write refused", "leader observed",
}

// counters count the situations that runs have reached.
type counters struct {
	mu     sync.Mutex
	counts map[string]int
}

func (c *counters) add(name string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.counts[name]++
}

// run is one simulation.
type run struct {
	t       *testing.T
	seed    uint64
	began   time.Time
	cluster *kvtest.Cluster
	reached *counters
	history *history
	// sequence is the history of the user's state machine.
	sequence sequence
	// random, links, disks and reconfigure belong to the test's goroutine.
	random *rand.Rand
	links  []*kvtest.Link
	disks  [3]boundedDisk
	// reconfigure, if set, changes the options of a node after configure.
	reconfigure func(i int, opts *kv.HostOptions)
	// nodeFaults and lastingFaults are the faults to choose from. A test may change them before the faults begin.
	nodeFaults, lastingFaults []fault

	// ctx ends the clients, and actors waits for them.
	ctx    context.Context
	actors sync.WaitGroup

	mu sync.Mutex
	// calm is set when the faults have ended. pending names the clients that have not made progress
	// since.
	calm    bool
	pending map[string]bool
	// checks run at the end, when the history is complete.
	checks   []func()
	failures int
}

func newRun(t *testing.T, seed uint64, reached *counters) *run {
	r := &run{
		t: t, seed: seed, began: time.Now(), reached: reached, random: rand.New(rand.NewPCG(seed, 0)),
		nodeFaults: nodeFaults, lastingFaults: lastingFaults, pending: map[string]bool{},
	}
	r.history = newHistory(r)
	return r
}

func (r *run) newCluster(nodes int, configure func(int, *kv.HostOptions)) *kvtest.Cluster {
	return kvtest.NewWith(r.t, nodes, kvtest.Options{Seed: r.seed, Latency: 2 * time.Millisecond, Configure: configure})
}

// configure sets the options of a node that starts.
func (r *run) configure(i int, opts *kv.HostOptions) {
	r.disks[i] = opts.Node.FS.(boundedDisk)
	opts.Node.TickInterval = 25 * time.Millisecond
	// Logs are short, so that a node needs a snapshot after a few seconds.
	store, log := &opts.Groups[0], &opts.Groups[1]
	store.SegmentSize, store.ImageEveryBytes, store.KeepBytes, store.KeepHistory = 1<<16, 1<<16, 1, -1
	log.SegmentSize, log.KeepBytes = 1<<16, 1<<17
	opts.Groups = append(opts.Groups, r.sequencerOptions(i))
	opts.Node.Hooks.Image = func(group node.GroupID, event model.SnapshotEvent, _ node.Index) {
		if event == model.SnapshotInstalled && group == sequencerID {
			r.reached.add("machine installed")
		} else if event == model.SnapshotInstalled {
			r.reached.add("snapshot installed")
		}
	}
	if *nodeLogs {
		opts.Node.Logger = slog.New(slog.NewTextHandler(r.t.Output(), nil)).With("node", opts.Node.ID)
	}
	if r.reconfigure != nil {
		r.reconfigure(i, opts)
	}
}

// boundedDisk is the disk of a node. A capacity of 0 is no bound.
type boundedDisk interface{ SetCapacity(bytes uint64) }

func (r *run) startClients() {
	r.startWriters()
	r.startStreams()
	r.startLogs()
	r.startMachines()
	r.startLockers()
}

func (r *run) simulate(start func(*run)) {
	defer r.history.record()()
	ctx, stop := context.WithCancel(r.t.Context())
	defer r.actors.Wait()
	defer stop()
	r.ctx = ctx
	r.enableLeases()
	start(r)
	r.injectFaults()
	r.awaitProgress()
	stop()
	r.actors.Wait()
	r.history.complete()
	for _, check := range r.checks {
		check()
	}
}

// enableLeases grants the first lease, which needs all nodes because it raises the entry format.
func (r *run) enableLeases() {
	remote := r.cluster.Client()
	time.Sleep(2 * time.Second)
	if _, err := remote.Grant(r.ctx, time.Second); err != nil {
		r.t.Fatalf("seed %d: the first lease: %v", r.seed, err)
	}
}

// actor is a goroutine that uses a client.
type actor struct {
	*run
	name   string
	client *client.Client
	random *rand.Rand
}

// start runs step in a loop with a new client, until the run ends. After the faults the step must
// call progressed.
func (r *run) start(name string, step func(*actor)) {
	opts := client.Options{
		ReadFrom:       client.ReadFrom(r.random.IntN(2)),
		AttemptTimeout: pick(r.random, 500*time.Millisecond, time.Second, 2*time.Second),
		RetryTimeout:   pick(r.random, 0, 0, time.Second),
		DialTimeout:    500 * time.Millisecond,
	}
	for _, i := range r.random.Perm(r.cluster.Size()) {
		opts.Endpoints = append(opts.Endpoints, r.cluster.Address(i))
	}
	link := r.cluster.Link()
	opts.Dial = link.Dial
	remote := r.cluster.ClientWith(opts)
	r.links = append(r.links, link)
	a := &actor{run: r, name: name, client: remote, random: rand.New(rand.NewPCG(r.seed, r.random.Uint64()))}
	r.mu.Lock()
	r.pending[name] = true
	r.mu.Unlock()
	r.actors.Go(func() {
		for a.pause(200 * time.Millisecond) {
			step(a)
		}
	})
}

// fork returns a copy of the actor for another goroutine.
func (a *actor) fork() *actor {
	forked := *a
	forked.random = rand.New(rand.NewPCG(a.seed, a.random.Uint64()))
	return &forked
}

// pause waits for a random time up to limit. It returns false when the run has ended.
func (a *actor) pause(limit time.Duration) bool {
	select {
	case <-time.After(between(a.random, time.Millisecond, limit)):
	case <-a.ctx.Done():
	}
	return a.ctx.Err() == nil
}

// callContext returns the context for a call. While faults last it often has a deadline, which may
// be shorter than a round trip.
func (a *actor) callContext() (context.Context, context.CancelFunc) {
	limit := pick(a.random, 0, 0, 0, 10*time.Millisecond, 300*time.Millisecond, 3*time.Second)
	if limit == 0 || a.isCalm() {
		return context.WithCancel(a.ctx)
	}
	return context.WithTimeout(a.ctx, between(a.random, time.Millisecond, limit))
}

func (r *run) isCalm() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.calm
}

// progressed notes that the actor has done its job. It counts only after the faults.
func (a *actor) progressed() {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.calm {
		delete(a.pending, a.name)
	}
}

// awaitProgress waits until every actor has made progress.
func (r *run) awaitProgress() {
	r.mu.Lock()
	r.calm = true
	r.mu.Unlock()
	for deadline := time.Now().Add(recoveryTime); ; time.Sleep(100 * time.Millisecond) {
		r.mu.Lock()
		stuck := slices.Sorted(maps.Keys(r.pending))
		r.mu.Unlock()
		if len(stuck) == 0 || r.t.Failed() {
			return
		}
		if time.Now().After(deadline) {
			r.failf("no progress within %v after the faults: %v", recoveryTime, stuck)
			return
		}
	}
}

// atEnd registers a check that needs the complete history.
func (r *run) atEnd(check func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.checks = append(r.checks, check)
}

// failf reports a violation. Only the first few of a run are printed.
func (r *run) failf(format string, args ...any) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.failures++; r.failures <= 5 {
		r.t.Errorf("seed %d at %v: BROKEN: %s", r.seed, time.Since(r.began), fmt.Sprintf(format, args...))
	}
}

func pick[T any](random *rand.Rand, choices ...T) T { return choices[random.IntN(len(choices))] }

// between returns a random duration in [low, high].
func between(random *rand.Rand, low, high time.Duration) time.Duration {
	return low + time.Duration(random.Int64N(int64(high-low)+1))
}
