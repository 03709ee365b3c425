package clusters

import (
	"math/rand/v2"
	"slices"
	"time"
)

// Service describes replicas that have identical options, and choose their voters by themselves.
type Service struct {
	// Voters is Options.Voters at first. If it is 0, the plan has no service, and an operator runs the cluster.
	Voters int
	// Replicas is their number at first.
	Replicas int
	// Zones is the number of zones, or 0 if the replicas name none.
	Zones int
	// Unnamed replicas generate their names.
	Unnamed bool
	// Witness gives the cluster's ID to the replicas that start after its bootstrap.
	Witness bool
	// DNSLag is the greatest age of a DNS answer. With ReadyOnly, DNS hides unready replicas unless all are unready.
	DNSLag    time.Duration
	ReadyOnly bool
	// InPlace is Options.RestartsInPlace.
	InPlace bool
}

// ByName is the way in which a service begins, unless its plan has the step Adopt.
const ByName Founding = "founded from one name"

// The steps of a plan with a service. It can also have Declare, Drop and Settle.
const (
	Adopt        Step = "manual cluster adopts Voters"
	StartFirst   Step = "replicas replaced, start first"
	StopFirst    Step = "replicas replaced, stop first"
	KillFirst    Step = "replicas replaced, kill first"
	Restart      Step = "replicas restarted in turn"
	ScaleUp      Step = "scaled up"
	ScaleDown    Step = "scaled down"
	StopVoters   Step = "all voters stopped at once"
	BlueGreen    Step = "blue switched to green"
	RestartAll   Step = "everything stopped and restarted"
	ChangeVoters Step = "Voters changed"
	Churn        Step = "many replicas replaced"
	SilenceVoter Step = "voter silent"
	FreezeLeader Step = "leader paused or cut off"
	LoseZone     Step = "zone lost"
	Forget       Step = "departed nodes forgotten"
	Return       Step = "departed node returns"
	Place        Step = "group placed"
	FixVoter     Step = "operator promotes"
	FixLearner   Step = "operator demotes"
	Expel        Step = "operator removes"

	AddTenants    Step = "groups created for tenants"
	ShrinkInTurn  Step = "scaled down in turn"
	SpreadLeaders Step = "leaders spread"
	ChooseLeader  Step = "operator transfers a leadership"
	StallLeader   Step = "leader stalls for a moment"

	CreateTogether Step = "groups created together"
	RunLow         Step = "groups placed while a disk is low on space"
	FillDisk       Step = "groups placed while a disk is full"
	Overflow       Step = "a copy fills its target"
	MoveByHand     Step = "operator moves a placed replica"
	SlowBlueGreen  Step = "blue switched to green while copies take minutes"
)

// rollouts are the sequences of which the plans with a service are made.
var rollouts = [][]Step{
	{StartFirst}, {StartFirst}, {StopFirst}, {StopFirst}, {KillFirst}, {Restart}, {Restart}, {ScaleUp, ScaleDown},
	{ScaleUp, ScaleDown}, {ScaleUp}, {StopVoters}, {StopVoters, Return}, {BlueGreen}, {RestartAll}, {ScaleUp, RestartAll},
	{ChangeVoters}, {ChangeVoters}, {SilenceVoter}, {SilenceVoter}, {FreezeLeader}, {FreezeLeader}, {LoseZone},
	{FixVoter, Restart}, {FixLearner, StopVoters}, {FixLearner, SilenceVoter}, {Expel}, {Declare}, {Declare, Drop},
}

// longRollouts take much time, so few plans have one.
var longRollouts = [][]Step{
	{ScaleUp, ScaleDown, Forget, Return}, {SilenceVoter, Forget, Return}, {Churn, Return}, {Expel, Churn},
	{FixLearner, Churn, Return},
}

// tenantRollouts come between AddTenants and SpreadLeaders.
var tenantRollouts = [][]Step{
	{Restart}, {Restart}, {ShrinkInTurn}, {ShrinkInTurn}, {ScaleUp, ScaleDown}, {StopVoters}, {BlueGreen},
	{StartFirst}, {StopFirst}, {RestartAll}, {SilenceVoter},
}

// placements create the first placed groups of a service.
var placements = []Step{CreateTogether, RunLow, FillDisk, Overflow}

// DrawDeployment returns the plan of a seed in which a deployer and an autoscaler run a service.
func DrawDeployment(seed uint64) Plan {
	r := rand.New(rand.NewPCG(seed, 0xd1))
	s := Service{
		Voters: pick(r, []int{3, 3, 3, 3, 3, 3, 1, 5}), Zones: pick(r, []int{0, 0, 0, 2, 3, 3}),
		Unnamed: r.IntN(2) == 0, Witness: r.IntN(2) == 0,
		DNSLag: pick(r, []time.Duration{0, electionTimeout, 4 * electionTimeout}), ReadyOnly: r.IntN(3) == 0,
	}
	s.Replicas = s.Voters + pick(r, []int{0, 0, 0, 1, 2})
	p := Plan{Seed: seed, Founding: ByName, Service: s, FaultRate: pick(r, []float64{0, 0.2, 0.5, 1})}
	if r.IntN(8) == 0 {
		p.Founding = pick(r, []Founding{BySeeds, ByPeers})
		p.Service.Replicas = max(3, s.Replicas)
		p.Steps = append(p.Steps, Adopt)
	}
	if seed%4 == 0 {
		p.Service.InPlace = r.IntN(4) > 0
		p.Steps = slices.Concat(p.Steps, []Step{AddTenants}, pick(r, tenantRollouts), []Step{SpreadLeaders})
		switch seed % 16 {
		case 0:
			p.Steps = append(p.Steps, ChooseLeader)
		case 8:
			p.Steps = append(p.Steps, StallLeader)
		}
		return p
	}
	if seed%16 == 9 {
		p.Service.InPlace = r.IntN(2) == 0
		p.Steps = append(p.Steps, SlowBlueGreen)
		return p
	}
	if seed%8 == 3 {
		p.Steps = slices.Concat(p.Steps, []Step{placements[seed/8%4], MoveByHand}, pick(r, tenantRollouts))
		return p
	}
	if r.IntN(4) == 0 {
		p.Steps = append(p.Steps, Place)
	}
	p.Steps = append(p.Steps, pick(r, rollouts)...)
	switch choice := r.IntN(24); {
	case choice == 0:
		p.Steps = append(p.Steps, pick(r, longRollouts)...)
	case choice < 12:
		p.Steps = append(p.Steps, pick(r, rollouts)...)
	}
	return p
}
