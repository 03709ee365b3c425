package main

import (
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"io"
	"math"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/harness/sim"
	"github.com/ledgerkv/ledgerkv/internal/harness/sim/clusters"
)

// seedRange is the seeds [from, to], both included.
type seedRange struct {
	from, to uint64
	deadline time.Time // zero: none
}

func rangeOf(o *options) (seedRange, error) {
	r := seedRange{from: 1 + rand.Uint64N(1<<32), to: math.MaxUint64}
	if o.time > 0 {
		r.deadline = time.Now().Add(o.time)
	}
	if o.seeds == "" {
		return r, nil
	}
	n, err := fmt.Sscanf(o.seeds, "%d..%d", &r.from, &r.to)
	if n == 1 {
		r.to, err = r.from, nil
	}
	if err != nil || r.from == 0 || r.from > r.to {
		return r, fmt.Errorf("sim: expected -seeds N..M, with 1 ≤ N ≤ M, found %q", o.seeds)
	}
	return r, nil
}

// tally holds the totals of many runs.
type tally struct {
	mu     sync.Mutex
	next   uint64
	runs   int
	events uint64
	hash   uint64 // of the seeds with the hashes of their runs, in whatever order these end
	// undecided counts the runs whose history the checker could not decide for all keys at once,
	// and operations the operations that clients started.
	undecided, operations int
	virtual               time.Duration
	failures              []uint64
	reached               sim.Reached
	clusterReached        clusters.Reached
}

// runSeeds runs the seeds of a range, prints the results and returns the exit status.
func runSeeds(r seedRange, o *options, out io.Writer) int {
	fmt.Fprintf(out, "seeds from %d on\n", r.from)
	t := &tally{next: r.from, clusterReached: clusters.Reached{}}
	start, cpu := time.Now(), cpuTime()
	var workers sync.WaitGroup
	for range max(o.jobs, 1) {
		workers.Go(func() {
			for seed, ok := t.take(r, o); ok; seed, ok = t.take(r, o) {
				if o.cluster {
					t.putCluster(seed, clusters.Run(o.clusterPlanOf(seed), clusters.RunOptions{}), out)
				} else {
					t.put(seed, sim.Run(o.planOf(seed), sim.RunOptions{}), out)
				}
			}
		})
	}
	stop := make(chan struct{})
	var reporter sync.WaitGroup
	reporter.Go(func() { t.report(stop, start, out) })
	workers.Wait()
	close(stop)
	reporter.Wait()
	used := cpuTime() - cpu
	fmt.Fprintf(out,
		"%d seeds, %d of them broke a law; %v of virtual time in %v of processor time: %.0f times; "+
			"%.0f events a second\n", t.runs, len(t.failures),
		t.virtual.Round(time.Second), used.Round(time.Millisecond),
		t.virtual.Seconds()/used.Seconds(), float64(t.events)/used.Seconds())
	if o.cluster {
		return t.summarizeClusters(o, out)
	}
	if o.reach {
		fmt.Fprint(out, t.reached.String())
	}
	fmt.Fprintf(out, "%.1f operations a second of virtual time; %d histories undecided; all traces %016x\n",
		float64(t.operations)/t.virtual.Seconds(), t.undecided, t.hash)
	status := 0
	if t.tooUndecided() {
		fmt.Fprintf(out, "expected at most one history in %d undecided\n", perUndecided)
		status = 1
	}
	allPlans := !o.streams && !o.damage && !o.network && !o.clocks && !o.disks
	if missing := t.reached.Missing(); t.runs >= sim.EnoughRuns && allPlans && len(missing) > 0 {
		fmt.Fprintf(out, "never came about in %d runs: %v\n", t.runs, missing)
		status = 1
	}
	for _, seed := range t.failures {
		shrink(seed, o, out)
		status = 1
	}
	return status
}

// perUndecided limits undecided histories to one in this many. About one in sixty is undecided,
// typically a short run with many uncertain writes. Such a history is still checked key by key, and
// as a whole up to the first guess that fits nowhere. With many more of them, the clients would see
// too little for the checks to mean anything.
const perUndecided = 20

// tooUndecided reports whether so many histories were undecided that the runs prove less than they
// seem to. A handful is never too many.
func (t *tally) tooUndecided() bool { return t.undecided > 5 && t.undecided*perUndecided > t.runs }

// planOf returns the plan of a seed, adjusted by the flags.
func (o *options) planOf(seed uint64) sim.Plan {
	if o.network {
		return sim.DrawNetwork(seed)
	}
	if o.disks {
		return sim.DrawSlowDisks(seed)
	}
	p := sim.Draw(seed)
	if o.streams {
		p = sim.DrawWithStreams(seed)
	}
	if o.damage {
		p = sim.DrawWithDamage(seed)
	}
	if o.clocks {
		p = sim.DrawWithWrongClock(seed)
	}
	if o.rate > 0 {
		p = p.Busy(o.rate)
	}
	return p
}

// take returns the next seed, unless it is time to stop.
func (t *tally) take(r seedRange, o *options) (seed uint64, ok bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.next > r.to || t.next < r.from || (!r.deadline.IsZero() && time.Now().After(r.deadline)) ||
		len(t.failures) >= max(o.stopAfter, 1) {
		return 0, false
	}
	t.next++
	return t.next - 1, true
}

// put adds a run.
func (t *tally) put(seed uint64, result sim.Outcome, out io.Writer) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.runs++
	t.events += result.Events
	t.hash += combine(seed, result.Hash)
	t.virtual += result.Virtual
	t.operations += result.Operations
	if result.Undecided {
		t.undecided++
	}
	t.reached.Merge(&result.Reached)
	if result.Violation != nil {
		t.failures = append(t.failures, seed)
		fmt.Fprintf(out, "seed %d: BROKEN: %v\n", seed, result.Violation)
	}
}

// combine returns what a run adds to the hash of all runs: two runs that exchange their traces
// change the sum.
func combine(seed, trace uint64) uint64 {
	var b [16]byte
	binary.LittleEndian.PutUint64(b[:8], seed)
	binary.LittleEndian.PutUint64(b[8:], trace)
	sum := sha256.Sum256(b[:])
	return binary.LittleEndian.Uint64(sum[:8])
}

// report prints the progress every ten seconds.
func (t *tally) report(stop <-chan struct{}, start time.Time, out io.Writer) {
	ticker := time.NewTicker(10 * time.Second)
	defer ticker.Stop()
	for {
		select {
		case <-stop:
			return
		case <-ticker.C:
			t.mu.Lock()
			fmt.Fprintf(out, "%v: %d seeds, the next is %d; %d undecided\n",
				time.Since(start).Round(time.Second), t.runs, t.next, t.undecided)
			t.mu.Unlock()
		}
	}
}

// shrink makes the plan of a failing seed smaller and says how to replay both.
func shrink(seed uint64, o *options, out io.Writer) {
	mode := "-damage "
	if !o.damage {
		mode, seed = "", o.planOf(seed).Seed // With -streams it may stand for another one.
	}
	if o.network {
		mode = "-network "
	}
	if o.disks {
		mode = "-disks "
	}
	if o.clocks {
		mode = "-clocks "
	}
	if o.rate != 0 {
		mode += fmt.Sprintf("-rate %v ", o.rate)
	}
	fmt.Fprintf(out,
		"\nseed %d: replay it by\n  go run ./internal/harness/sim/cmd/sim %s-seed %d -picture seed-%d.html\n",
		seed, mode, seed, seed)
	small, result := sim.Shrink(o.planOf(seed), o.tries)
	if result.Violation == nil {
		fmt.Fprintln(out, "it did not break a law again: the run is not a function of its seed")
		return
	}
	fmt.Fprintf(out,
		"the smallest plan found that breaks a law:\n%s%v\n"+
			"replay it by\n  go run ./internal/harness/sim/cmd/sim -plan %s\n", small, result.Violation, small.Encode())
}
