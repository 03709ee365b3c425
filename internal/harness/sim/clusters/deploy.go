package clusters

import (
	"fmt"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/cluster/catalog"
	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/raft"
)

// deployment is the state of a run with a service. The service's replicas are the members of the main cluster.
type deployment struct {
	*world
	dns dns
	// voters is Options.Voters of the replicas that start now. It is 0 until a manual cluster adopts the option.
	voters int
	// fewest and most bound the number of voters that was asked for since the cluster last converged.
	fewest, most int
	// taken is the number of votes that an operator has taken since then.
	taken int
	// clean: no random fault has begun since then. incident: a step has made a node fail since then.
	clean, incident bool
	// copiesAreSlow: a node may stop before a group that no longer needs it has been copied.
	copiesAreSlow bool
	// short is the host that all others know to be short of space, or nil.
	short *host

	// names and addresses count those that were given out.
	names, addresses int
	// departed are the hosts that have stopped for good. Their disks are kept, as a few of them return.
	departed    []*host
	byDirectory map[node.UUID]*host
	isolations  []*isolation
	// resumed release the frames of the hosts whose pause has ended in this tick.
	resumed []func()

	// state is the latest catalog on any node. committed has the latest committed members of each group,
	// including the catalog.
	state     *catalog.State
	committed map[node.GroupID]raft.ConfigurationEntry
	// catchUpTo has each group's last acknowledged write as of the start of the current wait for convergence.
	catchUpTo map[node.GroupID]node.Index
}

// deploySteps has the function of each step, which reports whether the step was possible.
var deploySteps = map[Step]func(*deployment) bool{
	Adopt: (*deployment).adopt, StartFirst: (*deployment).startFirst, StopFirst: (*deployment).stopFirst,
	KillFirst: (*deployment).killFirst, Restart: (*deployment).restartInTurn, ScaleUp: (*deployment).scaleUp,
	ScaleDown: (*deployment).scaleDown, StopVoters: (*deployment).stopVoters, BlueGreen: (*deployment).blueGreen,
	RestartAll: (*deployment).restartAll, ChangeVoters: (*deployment).changeVoters, Churn: (*deployment).churn,
	SilenceVoter: (*deployment).silenceVoter, FreezeLeader: (*deployment).freezeLeader,
	LoseZone: (*deployment).loseZone, Forget: (*deployment).forget, Return: (*deployment).returnDeparted,
	Place: (*deployment).place, FixVoter: (*deployment).fixVoter, FixLearner: (*deployment).fixLearner,
	Expel: (*deployment).expel, Declare: (*deployment).declare, Drop: (*deployment).drop, Settle: (*deployment).settle,
	AddTenants: (*deployment).addTenants, ShrinkInTurn: (*deployment).scaleDownInTurn,
	SpreadLeaders: (*deployment).spreadLeaders, ChooseLeader: (*deployment).chooseLeader,
	StallLeader: (*deployment).stallLeader, CreateTogether: (*deployment).createTogether,
	RunLow: (*deployment).runLow, FillDisk: (*deployment).fillDisk, MoveByHand: (*deployment).moveByHand,
	Overflow: (*deployment).overflow, SlowBlueGreen: (*deployment).slowBlueGreen,
}

// cleanSteps measure a time, or take long, and so run without random faults.
var cleanSteps = []Step{
	SilenceVoter, FreezeLeader, LoseZone, Forget, ShrinkInTurn, SpreadLeaders, ChooseLeader, StallLeader,
	CreateTogether, RunLow, FillDisk, Overflow, MoveByHand, SlowBlueGreen,
}

func (w *world) playDeployment() {
	d := &deployment{
		world: w, byDirectory: map[node.UUID]*host{}, state: &catalog.State{},
		committed: map[node.GroupID]raft.ConfigurationEntry{},
	}
	w.deployment = d
	w.fragile = true // The faults must often outlast the time after which a node is absent.
	d.bootstrap()
	for _, step := range w.plan.Steps {
		d.setClean(w.plan.FaultRate == 0 || w.oneIn(3) || slices.Contains(cleanSteps, step))
		w.tracef("next step: %s; clean: %t", step, d.clean)
		if deploySteps[step](d) {
			w.reached[string(step)]++
		}
		if !d.clean || d.incident {
			// No readiness tells the next step that a failed handover has been made up for.
			w.await("a departed node keeps its vote", d.votesHaveMoved)
			w.await("a departed node keeps its placed replica", d.movesHaveEnded)
		}
		w.sleep(w.upTo(electionTimeout))
	}
	w.pauseFaults()
	d.settle()
	w.awaitIdle()
	w.awaitAnswers()
}

// setClean turns the random faults off or on. Frames are delayed in either case.
func (d *deployment) setClean(clean bool) {
	d.faultRate = d.plan.FaultRate
	if clean {
		d.faultRate = 0
	}
	if clean && (!d.clean || d.incident) {
		d.pauseFaults()
		d.sleep(2 * electionTimeout) // An election that a fault has caused ends.
		d.settle()
	}
	d.clean = clean
	d.calm = false
}

func (d *deployment) bootstrap() {
	s := d.plan.Service
	d.fewest = s.Voters
	d.most = s.Voters
	if d.plan.Founding == ByName {
		d.voters = s.Voters
		d.main = d.newCluster(ByName, nil)
		for _, h := range d.add(s.Replicas)[:s.Voters] {
			h.established = true // The first write needs as many voters.
		}
	} else {
		var names []node.NodeID
		for range s.Replicas {
			names = append(names, d.newName())
		}
		d.main = d.newCluster(d.plan.Founding, names)
		d.addresses = s.Replicas
	}
	d.await("the cluster is not founded", func() error { return need(d.main.groups[0].last > 0, "no write succeeds") })
	for _, h := range d.hosts {
		h.established = false
	}
	d.awaitReady(d.hosts...)
	d.reached[string(d.plan.Founding)]++
}

func (d *deployment) newName() node.NodeID {
	d.names++
	// The order of the names must not follow the age of the replicas.
	return node.NodeID(fmt.Sprintf("%c%d", 'k'+d.random.IntN(8), d.names))
}

// observe runs after each tick.
func (d *deployment) observe() {
	for _, release := range d.resumed {
		release()
	}
	d.resumed = nil
	for _, h := range d.hosts {
		if h.up() {
			d.followMembers(h)
		}
	}
	for _, h := range d.hosts {
		if h.up() && !h.paused {
			d.supervise(h)
			d.serve(h)
		}
	}
	d.noteStranded()
	d.publishAddresses()
}
