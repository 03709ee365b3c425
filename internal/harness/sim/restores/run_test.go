package restores

import (
	"cmp"
	"context"
	"flag"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"runtime/debug"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/harness/tier"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
)

var (
	firstSeed = flag.Uint64("seed", 0, "the first seed; 0 means 1, or a new one with -tags long")
	seedCount = flag.Uint64("seeds", 0, "the number of seeds; by default 4, or 20 with -tags long")
	nodeLogs  = flag.Bool("logs", false, "print the logs of the nodes")
)

// seedsForAll is how many seeds must reach every step, fault and rare situation.
const seedsForAll = 300

func TestSeedsRestoreEveryGroupWhole(t *testing.T) {
	runSeeds(t, mustReach(), func(t *testing.T, r *run) { r.simulate(t, r.drawCluster(), r.playAnything) })
}

// runSeeds plays the seeds that the flags select. Many seeds must reach all that is wanted.
func runSeeds(t *testing.T, wanted []string, play func(*testing.T, *run)) {
	first := cmp.Or(*firstSeed, tier.Seed())
	seeds := cmp.Or(*seedCount, tier.Pick[uint64](4, 20))
	counts := map[string]int{}
	for seed := first; seed < first+seeds; seed++ {
		r := newRun(seed)
		if !t.Run(fmt.Sprint(seed), func(t *testing.T) { play(t, r) }) {
			t.Logf("replay: go test ./internal/harness/sim/restores -run %s -seed %d -seeds 1 -count 20 -failfast",
				t.Name(), seed)
		}
		for name := range r.reached.Range {
			counts[name.(string)]++
		}
	}
	for _, name := range slices.Sorted(maps.Keys(counts)) {
		t.Logf("%7d %s", counts[name], name)
	}
	for _, name := range wanted {
		if seeds >= seedsForAll && counts[name] == 0 {
			t.Errorf("no seed has reached: %s", name)
		}
	}
}

// shape is the cluster of a run.
type shape struct {
	size int
	// voters is 0 for fixed Peers.
	voters int
	engine kv.EngineKind
	// keep and snapshotEvery are the archive's options.
	keep, snapshotEvery time.Duration
	// large gives the first tenant more log than a leader sends at once.
	large bool
}

// run is one simulation.
type run struct {
	shape
	seed    uint64
	t       *testing.T
	output  io.Writer
	began   time.Time
	cluster *kvtest.Cluster
	bucket  bucket
	nodes   []*machine
	// ctx ends with the run, and so do the goroutines in users.
	ctx   context.Context
	users sync.WaitGroup
	// round is the restore that is going on, or nil.
	round               atomic.Pointer[round]
	reached, violations sync.Map

	// The test's goroutine owns these.
	random *rand.Rand
	// repairs are the steps that are yet to come, in the order of their times.
	repairs []repair
	// hasLostNode is set from the loss of a node or of its disk until the next loss of all disks.
	hasLostNode bool
	// mayNeedOperator is set if that loss came while the cluster needed its founders.
	mayNeedOperator bool
	copies          int
	// reconfigure changes the settings of the nodes that start, unless it is nil.
	reconfigure func(int, *kv.HostOptions)

	mu     sync.Mutex
	groups []*group
	// losses counts the losses of all disks.
	losses int
}

func newRun(seed uint64) *run { return &run{seed: seed, random: rand.New(rand.NewPCG(seed, 0))} }

func (r *run) drawCluster() shape {
	return shape{
		size: pick(r, 4, 4, 5), voters: pick(r, 0, 3, 3), engine: pick(r, kv.BTree, kv.BTree, kv.BTree, kv.Pebble),
		keep: pick(r, 0, 0, 15*time.Second), snapshotEvery: pick(r, 0, 4*time.Second), large: r.oneIn(8),
	}
}

// simulate plays on a cluster with some groups and their users.
func (r *run) simulate(t *testing.T, s shape, play func()) {
	r.simulateEmpty(t, s, func() {
		r.createTenants()
		for _, m := range r.nodes {
			r.users.Go(func() { r.use(m) })
			r.users.Go(func() { r.readLocally(m) })
		}
		play()
	})
}

func (r *run) simulateEmpty(t *testing.T, s shape, play func()) {
	defer debug.SetGCPercent(debug.SetGCPercent(400)) // Each connection allocates large buffers.
	synctest.Test(t, func(t *testing.T) {
		ctx, stop := context.WithCancel(t.Context())
		defer r.users.Wait()
		defer stop()
		r.shape = s
		r.t = t
		r.output = t.Output()
		r.ctx = ctx
		r.began = time.Now()
		r.logf("%+v", s)
		r.bootstrap()
		play()
	})
}

func (r *run) logf(format string, args ...any) {
	fmt.Fprintf(r.output, "%v: %s\n", time.Since(r.began), fmt.Sprintf(format, args...))
}

// reach counts a situation, once for each seed.
func (r *run) reach(name string) { r.reached.Store(name, true) }

// failf reports the first violation of each kind.
func (r *run) failf(v violation, format string, args ...any) {
	if _, known := r.violations.LoadOrStore(v, true); !known {
		r.logf("BROKEN: %s: %s", v, fmt.Sprintf(format, args...))
		r.reach("failed: " + string(v))
		r.t.Fail()
	}
}

func (r *run) fatalf(v violation, format string, args ...any) {
	r.failf(v, format, args...)
	r.t.FailNow()
}

func (r *run) oneIn(n int) bool { return r.random.IntN(n) == 0 }

// upTo returns a random duration in [0, limit].
func (r *run) upTo(limit time.Duration) time.Duration {
	return time.Duration(r.random.Int64N(limit.Milliseconds()+1)) * time.Millisecond
}

func pick[T any](r *run, choices ...T) T { return choices[r.random.IntN(len(choices))] }
