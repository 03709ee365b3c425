package clusters

import (
	"math/rand/v2"
	"slices"
)

// Plan describes a run.
type Plan struct {
	// Seed determines all choices that the other fields leave open.
	Seed     uint64
	Founding Founding
	// Steps are taken in order. One that is impossible at its time is left out.
	Steps []Step
	// FaultRate is the number of faults per second of virtual time.
	FaultRate float64
	// Reads gives every group a state machine, and restarts nodes while their new replicas catch up.
	Reads bool
	// Trickle keeps whole logs and sends them entry by entry, so that a new replica passes through every old state.
	Trickle bool
	// Service is set if a deployer runs the cluster, and not an operator; see [DrawDeployment].
	Service Service
}

// Founding is the way in which a cluster begins.
type Founding string

// The ways to found a cluster.
const (
	BySeeds Founding = "founded by seeds"
	ByPeers Founding = "founded by peers"
	Alone   Founding = "founded alone"
)

// Step is something that the operator does.
type Step string

// The steps. Until its Upgrade, a plan takes no step that needs a catalog.
const (
	Grow          Step = "node joins"
	AddLearner    Step = "learner added"
	Promote       Step = "node promoted"
	Demote        Step = "node demoted"
	Remove        Step = "node removed"
	Replace       Step = "lost node replaced"
	ChangeGroup   Step = "one group changed"
	Create        Step = "group created"
	Declare       Step = "group declared"
	Move          Step = "group moved"
	Drop          Step = "group dropped"
	Wipe          Step = "node wiped"
	WipeFounder   Step = "founder wiped"
	Copy          Step = "disks copied"
	RollBack      Step = "node rolled back"
	InviteForeign Step = "node of another cluster invited"
	LendAddress   Step = "address used by another cluster"
	Upgrade       Step = "cluster upgraded"
	LoseAll       Step = "all disks lost"
	Settle        Step = "cluster converged"
)

// The steps that test local reads. [Draw] does not choose them.
const (
	MoveBack     Step = "group moved away and back"
	RestartAlone Step = "node restarted alone"
)

// stories are the sequences of which plans are made.
var stories = [][]Step{
	{Grow}, {Grow, Remove}, {AddLearner}, {AddLearner, Promote}, {AddLearner, Wipe}, {Demote}, {Demote, Promote},
	{Remove}, {Remove, Grow}, {Replace}, {Declare, ChangeGroup}, {Create, ChangeGroup, Wipe}, {Create}, {Create},
	{Declare}, {Create, Move}, {Create, Move, Move}, {Create, Remove}, {Drop}, {Create, Drop, Create},
	{Declare, Drop}, {Wipe}, {WipeFounder}, {Wipe, Create}, {Copy}, {RollBack}, {Copy, Declare, RollBack},
	{Copy, Create, RollBack}, {InviteForeign}, {LendAddress},
}

// restorable are the stories that may come before LoseAll. They keep the founders as the only nodes, because those
// restore the cluster from their settings.
var restorable = [][]Step{{Create}, {Declare}, {Create, Move}, {Create, Declare}, {Wipe}, {WipeFounder}, {LoseAll}}

// Draw returns the plan of a seed.
func Draw(seed uint64) Plan {
	r := rand.New(rand.NewPCG(seed, 0xc1))
	p := Plan{
		Seed: seed, Founding: pick(r, []Founding{BySeeds, ByPeers, Alone}), FaultRate: pick(r, []float64{0.2, 1, 2}),
	}
	if r.IntN(2) == 0 {
		p.Steps = append(p.Steps, Copy)
	}
	if p.Founding == Alone {
		p.Steps = append(p.Steps, pick(r, []Step{Settle, Settle, Create, Declare}), Grow, Grow)
	}
	if p.Founding != BySeeds && r.IntN(3) == 0 {
		p.Steps = append(p.Steps, pick(r, []Step{Copy, Copy, Grow, Wipe}), Upgrade)
	}
	for range 2 + r.IntN(2) {
		p.Steps = append(p.Steps, pick(r, stories)...)
	}
	// This choice comes last, so that it does not change the other plans, of which tests name some by their seed.
	if r.IntN(16) == 0 {
		p.Steps = slices.Concat(pick(r, restorable), []Step{LoseAll}, pick(r, restorable))
	}
	return p
}

// pick returns a random item, or the zero value if there is none.
func pick[T any](r *rand.Rand, items []T) (item T) {
	if len(items) == 0 {
		return item
	}
	return items[r.IntN(len(items))]
}

func filter[T any](items []T, keep func(T) bool) []T {
	return slices.DeleteFunc(slices.Clone(items), func(item T) bool { return !keep(item) })
}
