package replacements

import (
	"cmp"
	"flag"
	"fmt"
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
)

var (
	firstSeed = flag.Uint64("seed", 0, "the first seed; 0 means 1, or a new one with -tags long")
	seedCount = flag.Uint64("seeds", 0, "the number of seeds; by default 8, or 39 with -tags long")
	only      = flag.String("scenario", "", "run only those of the seeds that have this scenario")
	nodeLogs  = flag.Bool("logs", false, "print the logs of the nodes")
)

func TestReplacementsLeaveOneCluster(t *testing.T) {
	defer debug.SetGCPercent(debug.SetGCPercent(400)) // Each connection allocates large buffers.
	first := cmp.Or(*firstSeed, tier.Seed())
	counts := map[string]int{}
	for i := range cmp.Or(*seedCount, tier.Pick[uint64](8, 39)) {
		seed := first + i
		scenario := scenarios[(seed-1)%uint64(len(scenarios))]
		if *only != "" && *only != scenario.name {
			continue
		}
		r := &run{random: rand.New(rand.NewPCG(seed, 0))}
		passed := t.Run(fmt.Sprint(seed, "-", scenario.name), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { r.simulate(t, scenario.hasArchive, scenario.play) })
		})
		counts[scenario.name]++
		if !passed {
			counts[scenario.name+" failed"]++
			t.Logf("replay: go test ./internal/harness/sim/replacements -seed %d -seeds 1 -count 20 -failfast", seed)
		}
		for v := range r.violations.Range {
			counts[fmt.Sprint(scenario.name, " failed: ", v)]++
		}
	}
	if len(counts) == 0 {
		t.Fatalf("no seed has the scenario %q", *only)
	}
	for _, name := range slices.Sorted(maps.Keys(counts)) {
		t.Logf("%7d %s", counts[name], name)
	}
}

// playOnce runs a scenario with an archive and a fixed seed.
func playOnce(t *testing.T, play func(*run)) { playSeed(t, 1, play) }

func playSeed(t *testing.T, seed uint64, play func(*run)) {
	defer debug.SetGCPercent(debug.SetGCPercent(400))
	synctest.Test(t, func(t *testing.T) {
		r := &run{random: rand.New(rand.NewPCG(seed, 0))}
		r.simulate(t, true, play)
	})
}

// settings apply to the replicas that start next.
type settings struct {
	// size is the number of voters. peerless leaves a single one without a peer port.
	size     int
	peerless bool
	// archives turns the archive on, with the options in backups.
	archives bool
	backups  kv.ArchiveOptions
	// trims keeps the logs short.
	trims bool
}

// run is one simulation.
type run struct {
	t       *testing.T
	began   time.Time
	network *network
	// bucket is nil if the service has no archive.
	bucket *bucket
	// eager makes the writers ignore readiness.
	eager bool

	// The test's goroutine owns these.
	random          *rand.Rand
	dnsTTL          time.Duration
	reusesAddresses bool
	replicas        []*replica
	firstCluster    string
	stopWasClean    bool
	voterWasKilled  bool
	ignoresOutage   bool
	settings

	services sync.WaitGroup
	// idle keeps the service from taking orders by itself.
	idle atomic.Bool
	// alive is the ID of the cluster while that is certain to be alive.
	alive atomic.Pointer[string]
	// splitExpected is set if the new side can't know of the old one.
	splitExpected atomic.Bool
	lastOrder     atomic.Int64
	violations    sync.Map

	mu     sync.Mutex
	orders []*order
	// clusters are in the order of their first acknowledged writes.
	clusters []string
}

func (r *run) simulate(t *testing.T, hasArchive bool, play func(*run)) {
	r.t = t
	r.began = time.Now()
	r.network = &network{silent: r.oneIn(2), ports: map[string]*port{}, names: map[string][]string{}}
	if hasArchive {
		r.bucket = &bucket{
			delay: pick(r, time.Millisecond, 15*time.Millisecond), overNFS: r.oneIn(3),
			files: map[string]file{}, dirs: map[string]bool{},
		}
		r.logf("requests take %v, NFS: %t", 2*r.bucket.delay, r.bucket.overNFS)
	}
	r.settings = settings{size: 3, archives: hasArchive}
	r.eager = r.oneIn(2)
	r.dnsTTL = pick(r, 0, 5*time.Second, r.upTo(30*time.Second), 30*time.Second)
	r.reusesAddresses = r.oneIn(2)
	r.idle.Store(r.oneIn(3))
	r.logf("idle: %t, eager: %t, unused addresses are silent: %t", r.idle.Load(), r.eager, r.network.silent)
	defer func() {
		r.logf("the run ends")
		r.kill(r.replicas)
		r.services.Wait()
	}()
	play(r)
}

func (r *run) logf(format string, args ...any) {
	fmt.Fprintf(r.t.Output(), "%v: %s\n", time.Since(r.began), fmt.Sprintf(format, args...))
}

// failf reports the first violation of each kind.
func (r *run) failf(v violation, format string, args ...any) {
	if _, known := r.violations.LoadOrStore(v, true); !known {
		r.logf("BROKEN: %s: %s", v, fmt.Sprintf(format, args...))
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
