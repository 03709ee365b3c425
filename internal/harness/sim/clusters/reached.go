package clusters

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// Reached counts the situations that runs got into, by name.
type Reached map[string]int

// The situations besides the ways of founding and the steps.
const (
	killed            = "process killed"
	powerCut          = "power cut"
	cutInClusterFile  = "power cut while the cluster file is written"
	diskFull          = "disk full"
	partitioned       = "partition"
	framesHeld        = "frames held"
	framesLost        = "frames lost"
	loopDelayed       = "loop delayed"
	nameReused        = "group name reused"
	addressReused     = "address reused by a new node"
	filesDeleted      = "files of a retired replica deleted"
	snapshotInstalled = "snapshot installed"
	copyLacksGroup    = "rollback to before a group"
	copyLacksCatalog  = "rollback to before the catalog"
	founderStopped    = "lone founder stopped"
	restartedHalfway  = "restart while a new replica catches up"
	returnedAnswers   = "local read of a group that has returned to a node"
	notBegunAnswers   = "local read of a group that has not begun"
	catalogReelected  = "catalog changed its leader"
	formedAtHighest   = "group formed at the highest format"
)

// The situations that are too rare for [EnoughRuns]. Tests have a plan for each.
const (
	founderLacksBoth  = "rollback of a founder to before the catalog and a group"
	joinerLacksBoth   = "rollback of a joiner to before the catalog and a group"
	demotedWasJoining = "rollback of a demoted node to before it had joined"
)

// The situations of a service.
const (
	staleAnswer       = "stale DNS answer"
	partialAnswer     = "partial DNS answer"
	longOutage        = "long outage"
	longPause         = "long pause"
	longPartition     = "long partition"
	addressChanged    = "restart at another address"
	addressesSwapped  = "all addresses swapped"
	voteHandedOver    = "clean stop with enough replicas left"
	leaveTimedOut     = "stop after the full bound"
	votersBroughtBack = "lost majority restarted"
	nodeAbsent        = "node absent"
	nodeForgotten     = "node forgotten"
	forgottenReturns  = "forgotten node returns"
	replicaWaits      = "clean stop with a placed replica"
	waitedForCopies   = "stop that waits for over a minute"
	leaderMoved       = "leader moved in a settled cluster"
)

// EnoughRuns is the number of drawn plans in which every situation has to occur.
const EnoughRuns = 500

// Merge adds the counts of other.
func (r Reached) Merge(other Reached) {
	for name, count := range other {
		r[name] += count
	}
}

// Missing returns the situations that have not occurred.
func (r Reached) Missing() []string {
	all := []string{
		string(BySeeds), string(ByPeers), string(Alone), killed, powerCut, cutInClusterFile, diskFull, partitioned,
		framesHeld, framesLost, loopDelayed, nameReused, addressReused, filesDeleted, snapshotInstalled,
		copyLacksGroup, copyLacksCatalog, founderStopped, catalogReelected, formedAtHighest,
	}
	for _, step := range slices.Sorted(maps.Keys(steps)) {
		all = append(all, string(step))
	}
	return filter(all, func(name string) bool { return r[name] == 0 })
}

// MissingInDeployments is Missing for the plans of [DrawDeployment].
func (r Reached) MissingInDeployments() []string {
	all := []string{
		string(ByName), string(BySeeds), string(ByPeers), killed, powerCut, diskFull, partitioned, framesHeld,
		framesLost, loopDelayed, addressReused, snapshotInstalled, staleAnswer, partialAnswer, longOutage, longPause,
		longPartition, addressChanged, addressesSwapped, voteHandedOver, leaveTimedOut, votersBroughtBack, nodeAbsent,
		nodeForgotten, forgottenReturns, replicaWaits, leaderMoved, waitedForCopies,
	}
	others := [][]Step{placements, {Adopt, Place, ChooseLeader, StallLeader, MoveByHand, SlowBlueGreen}}
	for _, rollout := range slices.Concat(rollouts, longRollouts, tenantRollouts, others) {
		for _, step := range rollout {
			all = append(all, string(step))
		}
	}
	slices.Sort(all)
	return filter(slices.Compact(all), func(name string) bool { return r[name] == 0 })
}

// String returns one line for each situation.
func (r Reached) String() string {
	var b strings.Builder
	for _, name := range slices.Sorted(maps.Keys(r)) {
		fmt.Fprintf(&b, "%8d  %s\n", r[name], name)
	}
	return b.String()
}
