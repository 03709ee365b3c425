package sim

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"
)

// The ranges within which default settings have to work. Bandwidths are in bytes per second.
const (
	longestRoundTrip = 300 * time.Millisecond
	leastBandwidth   = 125_000 // 1 Mbit/s
)

// NetworkPlan describes a run over distant and slow links, in which every operation has a time limit.
type NetworkPlan struct {
	// Paths holds the path from each node to each other one. A spare node becomes a learner.
	Paths [][]Path
	// Steps run one after the other.
	Steps []NetworkStep
}

// Path is one direction between two nodes.
type Path struct {
	Delay          time.Duration
	BytesPerSecond int64
}

// NetworkStep is a load or a fault, with the recovery from it.
type NetworkStep struct {
	// Kind is a key of networkSteps or diskSteps, and Draw seeds the step's random choices.
	Kind string
	Draw uint64
}

// function returns the function that runs the step, or nil.
func (s NetworkStep) function() func(*networkRun, *rand.Rand) error {
	if f := networkSteps[s.Kind]; f != nil {
		return f
	}
	return diskSteps[s.Kind]
}

// networkStepKinds are the kinds that are drawn. A kind that is listed twice is twice as likely.
var networkStepKinds = []string{
	"load", "load", "transfer", "transfer", "kill leader", "cut leader", "cut leader", "lag", "snapshot", "idle",
}

// DrawNetwork returns a plan with a Network, on the nodes' default timings.
func DrawNetwork(seed uint64) Plan {
	r := rand.New(rand.NewPCG(seed, 0x4e7))
	p := Plan{Seed: seed, Nodes: 3, Length: time.Second, Tick: tick, Think: time.Second, Keys: 4, Leases: true}
	if r.IntN(3) == 0 {
		p.Nodes = 5
	}
	if r.IntN(4) == 0 {
		p.Spares = 1
	}
	p.Upgraded = p.Nodes
	p.Clients = p.Nodes + p.Spares
	p.Skew = make([]int, p.Nodes)
	p.Profile = FaultProfile{Jitter: 1, LagFor: 1, SlowFor: 1}
	p.Network = &NetworkPlan{Paths: drawPaths(r, p.Nodes+p.Spares)}
	for range 2 + r.IntN(2) {
		kind := networkStepKinds[r.IntN(len(networkStepKinds))]
		p.Network.Steps = append(p.Network.Steps, NetworkStep{kind, r.Uint64()})
	}
	return p
}

// drawPaths favors the ends of the ranges, and networks in which no quorum avoids them.
func drawPaths(r *rand.Rand, nodes int) [][]Path {
	anyTrip := func() time.Duration { return time.Duration(r.Int64N(int64(longestRoundTrip) + 1)) }
	common := anyTrip()
	roundTrip := []func() time.Duration{
		anyTrip,
		func() time.Duration { return common },
		func() time.Duration { return longestRoundTrip },
		func() time.Duration { return longestRoundTrip * time.Duration(r.IntN(2)) },
	}[r.IntN(4)]
	bandwidth := []func() int64{
		func() int64 { return leastBandwidth },
		func() int64 { return leastBandwidth << r.IntN(3) },
		func() int64 { return leastBandwidth << r.IntN(11) },
		func() int64 { return leastBandwidth << 10 },
	}[r.IntN(4)]
	paths := make([][]Path, nodes)
	for a := range paths {
		paths[a] = make([]Path, nodes)
		for b := range a {
			delay := roundTrip() / 2
			paths[a][b] = Path{delay, bandwidth()}
			paths[b][a] = Path{delay, bandwidth()}
		}
	}
	return paths
}

// validate returns an error unless the plan can be run with that many nodes and clients.
func (p *NetworkPlan) validate(nodes, clients int) error {
	if len(p.Paths) != nodes || clients != nodes {
		return fmt.Errorf("sim: expected paths and a client for each of %d nodes, found %d and %d",
			nodes, len(p.Paths), clients)
	}
	for a, row := range p.Paths {
		if len(row) != nodes {
			return fmt.Errorf("sim: expected %d paths from n%d, found %d", nodes, a+1, len(row))
		}
		for b, path := range row {
			if a != b && (path.Delay < 0 || path.BytesPerSecond <= 0) {
				return fmt.Errorf("sim: expected a delay and a bandwidth from n%d to n%d, found %+v", a+1, b+1, path)
			}
		}
	}
	for _, s := range p.Steps {
		if s.function() == nil {
			return fmt.Errorf("sim: there is no step %q", s.Kind)
		}
	}
	return nil
}

// String lists the paths and the steps.
func (p *NetworkPlan) String() string {
	var b strings.Builder
	for from, row := range p.Paths {
		for to, out := range row[:from] {
			back := p.Paths[to][from]
			fmt.Fprintf(&b, "  n%d to n%d: a round trip of %v, %d Mbit/s there and %d back\n", from+1, to+1,
				(out.Delay + back.Delay).Round(time.Millisecond),
				out.BytesPerSecond/leastBandwidth, back.BytesPerSecond/leastBandwidth)
		}
	}
	for i, s := range p.Steps {
		fmt.Fprintf(&b, "  step %d: %s\n", i, s.Kind)
	}
	return b.String()
}

// dropSteps leaves out steps of a plan with a Network.
func (s *shrinker) dropSteps() {
	for i := len(s.best.Network.Steps) - 1; i >= 0; i-- {
		p := s.best
		p.Network = &NetworkPlan{p.Network.Paths, slices.Delete(slices.Clone(p.Network.Steps), i, i+1)}
		s.try(p)
	}
}
