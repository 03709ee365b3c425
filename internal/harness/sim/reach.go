package sim

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// situation is a rare state that runs are expected to cover.
type situation int

const (
	leaderElected situation = iota
	leaderStalled
	snapshotMade
	checkpointMade
	checkpointLagged
	checkpointRestored
	compactionStoredEarly
	snapshotSent
	snapshotInstalled
	baseReset
	installInterrupted
	truncation
	truncationAcrossSegments
	tornTailInFiller
	journalReplayed
	powerCutAtIO
	powerCutInRecovery
	powerCutOfAll
	replicaStopped
	startRefused
	turnsWithinIO
	resetWithFramesUnderWay
	wipedStayedOut
	rotFound
	diskFullAnswered
	uncertainAnswered
	redirected
	quorumHealed
	powerCutWhenDelicate
	leaseHeld
	leaderElectedWithLeases
	restartUnderLease
	handOverUnderLease
	handOverInAScript
	deafLeaderAsked
	thawedLeaderAsked
	leaderCameBack
	readByLease
	followerAsked
	readByEarlierRound
	readWaited
	clientCutOff
	answerHeld
	changeCommitted
	jointCommitted
	jointLeftByAnother
	leaderCrashedWhileJoint
	crashedWhileJoint
	snapshotSentWhileJoint
	snapshotInstalledWhileJoint
	learnerPromoted
	lostNodeReplaced
	memberRemoved
	removedNodeAdded
	removedNodeCampaigned
	leaderRemovedItself
	leaderDemotedItself
	changeRefusedEarly
	changeRefusedForMajority
	changeChecked
	changeForcedWithoutMajority
	changeTruncated
	handedToPreferred
	fellSilent
	faultWhileSilent
	rotInNodeFile
	rotInGroupFile
	nameLost
	oldDiskRefused
	formatRaised
	formatRefused
	formatTruncated
	crashedWhileRaising
	snapshotOverFormat
	oldProgramRefused
	historyForgotten
	logTrimmed
	transactionRefused
	transactionNested
	transactionCounted
	leaseKept
	keptKeyMissing
	leaderOverwritten
	leftForSpace
	servedBesideFullDisk
	writeForwarded
	leaseEnded
	leasePassedOn
	lockTaken
	watchResumed
	watchOvertaken
	ackedByLeader
	ackedByAll
	ackedWithoutAll
	lostAfterLeader
	batchAppended
	topicsReopened
	trimmedForSpace
	trimmedWithoutSpace
	rightsChanged
	requestDenied
	newestRightsAsked
	writeOutdated
	readLookedAtAgain
	quotaReached
	watchDenied
	leaseQuotaReached
	streamIndexed
	appendRepeated
	appendRefused
	appendPushedBack
	streamRecreated
	removedBySize
	removedByAge
	trimmedBelowMessages
	installedWithRetainedLog
	membersReplacedWithMessages
	streamsDrained
	streamMoved
	streamTrimmed
	heldStreamRefused
	trimmedByAge
	formatAtFormation
	upgradedWithoutRaise
	packCommitted
	packAfterUpgrade
	packedInSession
	packedRepeated
	packedForUser
	packedOutdated
	packedOverQuota
	packedWithLease
	packedForwarded
	packedAbandoned
	situations
)

var situationNames = [situations]string{
	"leader elected",
	"leader stalled on its disk",
	"snapshot made",
	"checkpoint made",
	"checkpoint older than its call",
	"state restored from a checkpoint",
	"state stored with a later compaction",
	"snapshot sent",
	"snapshot installed",
	"log reset to a base",
	"installation interrupted by a crash",
	"uncommitted entries truncated",
	"truncation across a segment",
	"tail torn in a filler",
	"files behind the journal after a power cut",
	"power cut at an I/O",
	"power cut during recovery",
	"power cut of all",
	"replica stopped by its disk",
	"start refused",
	"turns in the middle of an I/O",
	"connection reset with frames under way",
	"wiped node kept out",
	"bit rot found",
	"write refused on a full disk",
	"client told that the outcome is uncertain",
	"client redirected",
	"quorum healed alone",
	"power cut soon after files changed",
	"lease held",
	"leader elected where leases are on",
	"node started again within a lease",
	"hand-over under a lease",
	"hand-over that the leader hears nothing of",
	"leader asked for the latest that hears nobody",
	"leader asked for the latest that was frozen",
	"leader deposed that came back",
	"read served by a lease",
	"read round asked for by a follower",
	"read served by an earlier round",
	"read that waited for entries",
	"client's request cut off",
	"client's answer held",
	"configuration committed",
	"joint configuration committed",
	"joint configuration left by another leader",
	"leader crashed in a joint configuration",
	"crash in a joint configuration",
	"snapshot sent in a joint configuration",
	"snapshot installed in a joint configuration",
	"learner promoted by itself",
	"node that had lost something replaced",
	"member removed",
	"removed node added again",
	"removed node asked for votes",
	"leader removed itself",
	"leader took its own vote",
	"membership change refused before the term's first commit",
	"membership change refused for lack of a reachable majority",
	"change of the voters that passed its check",
	"change of the voters forced without a reachable majority",
	"configuration truncated",
	"leadership handed to a preferred voter",
	"groups fell silent",
	"fault while a group was silent",
	"rot in the node file",
	"rot in a group file",
	"name lost",
	"older disk refused under a new directory",
	"format raised",
	"format not raised as a member does not know it",
	"format entry truncated",
	"crash while a format was being raised",
	"snapshot installed across a format change",
	"older program refused",
	"history forgotten by the store itself",
	"log trimmed",
	"transaction refused",
	"transaction in a transaction",
	"transaction with a count and an add",
	"put that kept a lease",
	"put refused that keeps a missing key",
	"leader again after its entries were overwritten",
	"leadership left for want of space",
	"writes served after the faults beside a full disk",
	"write handed to the leader by another node",
	"lease ended before its owner knew",
	"lease passed on to another leader",
	"lock taken",
	"watch resumed at another node",
	"watch overtaken by a compaction",
	"append acknowledged by the leader alone",
	"append acknowledged by all voters",
	"append for all voters acknowledged by a quorum",
	"entry lost that the leader had acknowledged",
	"batch appended",
	"topic index opened again",
	"log trimmed for want of space",
	"log trimmed by a follower without space",
	"rights changed",
	"request denied",
	"newest rights asked for",
	"write refused by changed rights",
	"read decided again by changed rights",
	"write refused by a quota",
	"watch ended with its right",
	"lease refused by a quota",
	"runs with an index entry of streams",
	"runs with an append repeated in a session",
	"runs with a refused append",
	"runs with an append pushed back",
	"runs with a stream created again",
	"runs with messages removed by size",
	"runs with messages removed by age",
	"runs with a trim below retained messages",
	"runs with a snapshot installed with retained log",
	"runs with messages and every original member replaced",
	"runs with a trim after all messages were removed",
	"runs with a moved stream",
	"runs with a trimmed stream",
	"append to a held stream refused",
	"log trimmed by age within a segment",
	"format raised by the cluster's formation",
	"all members upgraded before the operator asks for the format",
	"pack committed",
	"pack committed after an upgrade",
	"packed put in a session",
	"packed put that a session repeats",
	"packed put of a user",
	"packed put refused by changed rights",
	"packed put refused by a quota",
	"packed put with a lease",
	"packed put that was forwarded",
	"packed put whose caller gave up",
}

// Reached counts the situations that runs have been in, and the faults that were injected.
type Reached struct {
	count  [situations]uint64
	struck [faultKinds]uint64
	// repairs counts the situations of plans with Damage, by name.
	repairs map[string]uint64
}

// addRepair counts a situation that only plans with Damage reach.
func (r *Reached) addRepair(name string) { r.addRepairs(name, 1) }

func (r *Reached) addRepairs(name string, n uint64) {
	if r.repairs == nil {
		r.repairs = map[string]uint64{}
	}
	r.repairs[name] += n
}

func (r *Reached) add(s situation) { r.count[s]++ }

// once counts a situation once in a run, so that merged counts are numbers of runs.
func (r *Reached) once(s situation) { r.count[s] = 1 }

// Merge adds what another run has reached.
func (r *Reached) Merge(other *Reached) {
	for i, n := range other.count {
		r.count[i] += n
	}
	for i, n := range other.struck {
		r.struck[i] += n
	}
	for name, n := range other.repairs {
		r.addRepairs(name, n)
	}
}

// EnoughRuns is the number of runs in which every situation and every kind of fault is expected to
// occur. The rarest, a snapshot installed in a joint configuration, occurs once in about 5,000.
const EnoughRuns = 50_000

// Missing returns the situations and kinds of faults that never occurred.
func (r *Reached) Missing() []string {
	var missing []string
	for i, n := range r.count {
		if n == 0 {
			missing = append(missing, situationNames[i])
		}
	}
	for k, n := range r.struck[:firstDamage] {
		if n == 0 {
			missing = append(missing, "fault: "+FaultKind(k).String())
		}
	}
	return missing
}

// String returns the counts, one per line.
func (r *Reached) String() string {
	var b strings.Builder
	for i, n := range r.count {
		fmt.Fprintf(&b, "%10d  %s\n", n, situationNames[i])
	}
	for k, n := range r.struck {
		fmt.Fprintf(&b, "%10d  fault: %s\n", n, FaultKind(k))
	}
	for _, name := range slices.Sorted(maps.Keys(r.repairs)) {
		fmt.Fprintf(&b, "%10d  damage: %s\n", r.repairs[name], name)
	}
	return b.String()
}
