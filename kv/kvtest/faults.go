package kvtest

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"
)

// seedVariable names the environment variable that sets the default seed.
const seedVariable = "KVTEST_SEED"

const (
	// stepTimeout is the deadline of each call of a workload, and stepPause the time between calls.
	stepTimeout = 5 * time.Second
	stepPause   = 10 * time.Millisecond
	// maxFault is the longest that a fault lasts, and maxCalm the longest time between two faults.
	maxFault = 3 * time.Second
	maxCalm  = time.Second
)

// chooseSeed returns seed, or the default if it is 0, and logs it if the test fails.
func chooseSeed(t testing.TB, seed uint64) uint64 {
	t.Helper()
	if seed != 0 {
		return seed
	}
	seed = 1 + rand.Uint64N(1<<32)
	if text := os.Getenv(seedVariable); text != "" {
		var err error
		if seed, err = strconv.ParseUint(text, 10, 64); err != nil {
			t.Fatalf("kvtest: %s is %q, expected a number", seedVariable, text)
		}
	}
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("kvtest: repeat with %s=%d", seedVariable, seed)
		}
	})
	return seed
}

// RunFaults injects random faults for about the duration d, one fault at a time. The faults are
// crashes of one or all nodes, clean stops, partitions and full disks. Each fault lasts up to three
// seconds. About half of the faults are aimed at the leader, and the rest at a random node.
// Meanwhile each workload is called repeatedly on a goroutine of its own, and each call gets a
// context with a five-second timeout. A workload must tolerate errors from the cluster. It reaches
// an embedded service through [Cluster.RunService], because a restart closes the handles of a node.
//
// RunFaults returns when it has undone the last fault, the workloads have returned and every group
// has a leader. It ends early if the test has failed. It logs the seed and each fault. The same
// seed reproduces the kinds and durations of the faults, but not the goroutine schedule. All of
// [Cluster.Replicas] must be running when RunFaults is called. Other nodes stay stopped.
func (c *Cluster) RunFaults(d time.Duration, workloads ...func(ctx context.Context)) {
	c.t.Helper()
	first := c.Host(0).Groups()[0].Name
	nodes := c.Replicas()
	cut := func(i int) { c.Cut(i, nodes[(slices.Index(nodes, i)+1)%len(nodes)]) }
	faults := append(processFaults(c, nodes),
		fault{"isolate", c.Isolate, func(int) { c.Heal() }},
		fault{"cut one direction from", cut, func(int) { c.Heal() }},
		fault{"fill the disk of", c.FillDisk, c.FreeDisk},
	)
	run := faultRun{t: c.t, seed: c.opts.Seed, nodes: nodes, faults: faults}
	run.leader = func() int { return c.presumedLeader(first) }
	run.run(d, workloads)
	for _, g := range c.Host(0).Groups() {
		c.LeaderOf(g.Name)
	}
}

// fault is something that can happen to a node, with its repair.
type fault struct {
	name          string
	begin, repair func(node int)
}

// restartable has the methods that Cluster and Processes share.
type restartable interface {
	Stop(i int)
	Crash(i int)
	Restart(i int)
}

// processFaults returns the faults that end nodes.
func processFaults(c restartable, nodes []int) []fault {
	all := func(do func(int)) func(int) {
		return func(first int) {
			at := slices.Index(nodes, first)
			for _, i := range slices.Concat(nodes[at:], nodes[:at]) {
				do(i)
			}
		}
	}
	return []fault{
		{"crash", c.Crash, c.Restart},
		{"stop", c.Stop, c.Restart},
		{"crash all nodes, beginning with", all(c.Crash), all(c.Restart)},
	}
}

// faultRun is one call of RunFaults.
type faultRun struct {
	t      testing.TB
	seed   uint64
	nodes  []int
	faults []fault
	// leader returns the node that seems to lead, or -1.
	leader func() int
}

func (r *faultRun) run(d time.Duration, workloads []func(context.Context)) {
	r.t.Helper()
	r.t.Logf("kvtest: injecting faults with %s=%d", seedVariable, r.seed)
	defer startWorkloads(workloads)()
	random := rand.New(rand.NewPCG(r.seed, 0))
	upTo := func(limit time.Duration) time.Duration { return 1 + time.Duration(random.Int64N(int64(limit))) }
	// The schedule counts planned time, so that the number of faults depends only on the seed.
	for planned := time.Duration(0); planned < d && !r.t.Failed(); {
		calm, lasts := upTo(min(maxCalm, d)), upTo(min(maxFault, d))
		f := r.faults[random.IntN(len(r.faults))]
		victim := r.nodes[random.IntN(len(r.nodes))]
		atLeader := random.IntN(2) == 0
		<-time.After(calm)
		target := fmt.Sprint("node ", victim)
		if leader := r.leader(); atLeader && leader >= 0 {
			victim, target = leader, fmt.Sprintf("node %d, the leader,", leader)
		}
		r.t.Logf("kvtest: at %v: %s %s for %v",
			(planned + calm).Round(time.Millisecond), f.name, target, lasts.Round(time.Millisecond))
		f.begin(victim)
		<-time.After(lasts)
		f.repair(victim)
		planned += calm + lasts
	}
}

// startWorkloads calls each workload in a loop. stop waits for the calls that are running.
func startWorkloads(workloads []func(context.Context)) (stop func()) {
	stopped := make(chan struct{})
	var running sync.WaitGroup
	for _, workload := range workloads {
		step := func() {
			ctx, cancel := context.WithTimeout(context.Background(), stepTimeout)
			defer cancel()
			workload(ctx)
		}
		running.Go(func() {
			for {
				step()
				select {
				case <-stopped:
					return
				case <-time.After(stepPause): // It also lets virtual time advance.
				}
			}
		})
	}
	return func() {
		close(stopped)
		running.Wait()
	}
}
