package main

import (
	"fmt"
	"sync"
	"time"
)

// driver is a program that looks for broken laws.
type driver struct {
	name string
	// dir is its package, relative to the module's root; a driver whose directory is not there is left
	// out. module is the root of the module that it belongs to, "." for ours.
	dir, module string
	// program: it is built and run; otherwise its tests are. race: with the race detector. points:
	// with the scheduling points of internal/harness/interleave.
	program, race, points bool
	// args returns the arguments that run the n-th range of seeds. The driver exits with status 0
	// if it found nothing, and prints the seed otherwise.
	args func(n int) []string
	// first is the number of the first seed of the n-th range.
	first func(n int) int
	// last is the number of ranges; 0 for no limit.
	last int
}

// simulator is the driver of mutants that name no other.
const simulator = "sim"

// drivers lists all drivers. A mutant names the one that tests it.
var drivers = []driver{
	{
		name: simulator, dir: "internal/harness/sim/cmd/sim", module: ".", program: true, first: afterRegressions,
		args: func(n int) []string {
			if n == 0 {
				return []string{"-stories", "../../testdata/stories.txt", "-shrink", "0"}
			}
			return []string{
				"-seeds", fmt.Sprintf("%d..%d", afterRegressions(n), afterRegressions(n+1)-1), "-shrink", "0",
			}
		},
	},
	{
		name: "sim-streams", dir: "internal/harness/sim/cmd/sim", module: ".", program: true, first: from(10),
		args: func(n int) []string {
			return []string{"-streams", "-seeds", fmt.Sprintf("%d..%d", from(10)(n), from(10)(n+1)-1), "-shrink", "0"}
		},
	},
	{
		name: "sim-clocks", dir: "internal/harness/sim/cmd/sim", module: ".", program: true, first: from(10),
		args: func(n int) []string {
			return []string{"-clocks", "-seeds", fmt.Sprintf("%d..%d", from(10)(n), from(10)(n+1)-1), "-shrink", "0"}
		},
	},
	{
		name: "sim-damage", dir: "internal/harness/sim/cmd/sim", module: ".", program: true, first: from(10),
		args: func(n int) []string {
			return []string{"-damage", "-seeds", fmt.Sprintf("%d..%d", from(10)(n), from(10)(n+1)-1), "-shrink", "0"}
		},
	},
	{
		name: "sim-network", dir: "internal/harness/sim/cmd/sim", module: ".", program: true, first: from(20),
		args: func(n int) []string {
			return []string{"-network", "-seeds", fmt.Sprintf("%d..%d", from(20)(n), from(20)(n+1)-1), "-shrink", "0"}
		},
	},
	{
		name: "sim-disks", dir: "internal/harness/sim/cmd/sim", module: ".", program: true, first: from(20),
		args: func(n int) []string {
			return []string{"-disks", "-seeds", fmt.Sprintf("%d..%d", from(20)(n), from(20)(n+1)-1), "-shrink", "0"}
		},
	},
	{
		name: "sim-cluster", dir: "internal/harness/sim/clusters", module: ".", first: from(20),
		args: func(n int) []string { return seeds("^(TestFixedSeeds|TestTheChecks.*)$", "seed", "seeds", n, 20) },
	},
	{
		name: "sim-reads", dir: "internal/harness/sim/clusters", module: ".", first: from(20),
		args: func(n int) []string { return seeds("^TestLocalReadsOfNewReplicas$", "seed", "seeds", n, 20) },
	},
	{
		name: "sim-deploy", dir: "internal/harness/sim/cmd/sim", module: ".", program: true, first: from(20),
		args: func(n int) []string {
			return []string{"-deploy", "-seeds", fmt.Sprintf("%d..%d", from(20)(n), from(20)(n+1)-1)}
		},
	},
	{
		name: "catalog", dir: "internal/cluster/catalog", module: ".", first: from(1), last: 1,
		args: func(int) []string { return []string{"-test.skip", "Golden"} },
	},
	{
		name: "raft", dir: "internal/harness/rafttest", module: ".", first: from(90),
		args: func(n int) []string { return seeds("^TestSimulate$", "seed", "seeds", n, 90) },
	},
	{
		name: "ledger", dir: "ledger", module: ".", first: from(5),
		args: func(n int) []string { return seeds("^TestPowerCutAnywhere$", "crash.seed", "crash.seeds", n, 5) },
	},
	{
		name: "topics", dir: "ledger/topics", module: ".", first: from(20),
		args: func(n int) []string {
			return seeds("^(TestModel|TestMessagesComeDuringAWrite)$", "model.seed", "model.seeds", n, 20)
		},
	},
	{
		name: "flip", dir: "ledger", module: ".", first: from(1), last: 1,
		args: func(int) []string { return []string{"-test.run", "^TestFlipEveryByte$"} },
	},
	{
		name: "race", dir: "ledger", module: ".", first: from(1), last: 10, race: true,
		args: func(int) []string { return []string{"-test.run", "^TestLoopsTogether$"} },
	},
	{
		name: "scenario", dir: "internal/harness/sim", module: ".", first: from(1),
		args: func(n int) []string {
			return []string{"-test.run", "^TestPowerCut$", "-power.seed", fmt.Sprint(from(1)(n)), "-power.every", "41"}
		},
	},
	{
		name: "files", dir: "ledger", module: ".", first: from(1), last: 1,
		args: func(int) []string {
			return []string{"-test.run", "^(TestTrimMovesTheMark|TestUnsyncedLengthIsSettled|TestUnsyncedNameIsSettled|TestFailedFlushLatches|TestBytesFromMemoryStayAsTheyWere|TestBodyOfAnother)$"}
		},
	},
	{
		name: "core", dir: "raft", module: ".", first: from(1), last: 1,
		args: func(int) []string {
			return []string{"-test.run", "^(TestSyncedGoesBySequence|TestAsyncEntriesWaitForThePeer|TestLeaseCountsFromSending)$"}
		},
	},
	{
		name: "scripts", dir: "internal/harness/rafttest", module: ".", first: from(1), last: 1,
		args: func(int) []string { return []string{"-test.run", "^TestScripts$"} },
	},
	{
		name: "majority", dir: "raft", module: ".", first: from(1), last: 1,
		args: func(int) []string {
			return []string{"-test.run", "^(TestChangeCheck.*|TestALearnerIsPromotedOnlyIfItCanStore)$"}
		},
	},
	{
		name: "outcomes", dir: "client", module: ".", first: from(1), last: 1,
		args: func(int) []string { return []string{"-test.run", "HidesAnUncertainAttempt|HideAnUncertainAttempt"} },
	},
	{
		name: "image", dir: "snapshot", module: ".", first: from(1), last: 1,
		args: func(int) []string {
			return []string{"-test.run", "^(TestPowerCutAtEveryOperation|TestAPowerCutAfterAKill|TestHeavyLossDuplicationAndDisorder)$"}
		},
	},
	{
		name: "machine", dir: "internal/store/kvmachine", module: ".", first: from(1),
		args: func(n int) []string {
			return []string{"-test.run", "^(TestMachineDoesWhatTheModelSays|TestBatchingDoesNotMatter|TestADeleteOfARangeIsBounded)$", "-seed", fmt.Sprint(from(1)(n))}
		},
	},
	{
		name: "leases", dir: "internal/store/kvmachine", module: ".", first: from(1), last: 1,
		args: func(int) []string {
			return []string{"-test.run", "^(TestALeaseEndsByTheClock|TestARenewedLeaseHasItsWholeTTL|TestAKeyHasTheLeaseOfItsLastPut|TestAWriteOfASessionHappensOnce|TestACompactedRevisionIsTheFirstToWatch|TestTheLeaseClockKeepsTime|TestFormatOneHasNoLeases)$"}
		},
	},
	{
		name: "rights", dir: "internal/serve/service", module: ".", first: from(1), last: 1,
		args: func(int) []string { return []string{"-test.run", "."} },
	},
	{
		name: "store", dir: "internal/store/history", module: ".", first: from(1), last: 1,
		args: func(int) []string { return []string{"-test.run", "^TestHistoryCountsAnewWithAnotherMachine$"} },
	},
	{
		name: "points", dir: "ledger", module: ".", first: from(1), last: 1,
		args: func(int) []string { return []string{"-test.run", "^TestPointReadsOfMixedSizesStayValid$"} },
	},
	{
		name: "scrub", dir: "internal/node/replica", module: ".", first: from(1), last: 1,
		args: func(int) []string {
			return []string{"-test.run", "^Test(ScrubberStartsWhen|DamageThatAReadHits|SavedAges)"}
		},
	},
	{
		name: "maintainer", dir: "kv", module: ".", first: from(1), last: 1,
		args: func(int) []string { return []string{"-test.run", "^TestHistoryIsCompactedWhile"} },
	},
	{
		name: "retention", dir: "internal/node/replica", module: ".", first: from(1), last: 1,
		args: func(int) []string {
			return []string{"-test.run", "^TestA(CommittedTrimWaitsForWhoGetsASnapshot|TrimNeedNotWaitForTheNextSnapshot)$"}
		},
	},
	{
		name: "calls", dir: "internal/node/replica", module: ".", first: from(1), last: 1,
		args: func(int) []string {
			return []string{"-test.run", "^(TestAWriteReturnsWhereItWasMadeOnceItIsAppliedThere|TestWhatBecameOfAHandedOnWrite|TestALeadersDoubtIsToldAsSuch)$"}
		},
	},
	{
		name: "seeds", dir: "internal/node/joining", module: ".", first: from(1), last: 1,
		args: func(int) []string { return []string{"-test.run", "^TestMembersCallNewNodesWithoutALeader$"} },
	},
	{
		name: "acks", dir: "internal/node/replica", module: ".", first: from(1), last: 1,
		args: func(int) []string {
			return []string{"-test.run", "^(TestADeposedLeaderAnswersByQuorum|TestABatchThatWasReplaced|TestTheOnlyVoterReadsWhatItHasAcknowledgedAlone)$"}
		},
	},
	{
		name: "replica", dir: "internal/node/replica", module: ".", first: from(1), last: 1,
		args: func(int) []string {
			return []string{"-test.run", "^Test(BatchOutcome|OwnMachine|Replay|StuckMachine)"}
		},
	},
	{
		name: "etcd", dir: "interop/etcd/clients", module: "interop/etcd/clients", first: from(1),
		args: func(n int) []string {
			// A subtest named etcd tries etcd itself.
			return []string{"-test.failfast", "-test.run", "Same|Watch|Progress|Fragments|Renewals|^TestLeases|Large|Header|WithoutALeader", "-test.skip", "Test/^etcd$", "-seed", fmt.Sprint(from(1)(n))}
		},
	},
	{
		name: "clients", dir: "internal/harness/sim/clients", module: ".", first: from(3),
		args: func(n int) []string { return seeds("^TestClientsUnderFaults$", "seed", "seeds", n, 3) },
	},
	{
		name: "tables", dir: "internal/harness/sim/clients", module: ".", first: from(2),
		args: func(n int) []string { return seeds("^TestTablesUnderFaults$", "seed", "seeds", n, 2) },
	},
	{
		name: "table-levels", dir: "internal/harness/sim/clients", module: ".", first: from(2),
		args: func(n int) []string { return seeds("^TestTableLevelsUnderFaults$", "seed", "seeds", n, 2) },
	},
	{
		name: "transactions", dir: "internal/harness/sim/clients", module: ".", first: from(2),
		args: func(n int) []string { return seeds("^TestTransactionsUnderFaults$", "seed", "seeds", n, 2) },
	},
	{
		name: "mirrors", dir: "internal/harness/sim/clients", module: ".", first: from(3),
		args: func(n int) []string { return seeds("^TestMirrorsAndLeadersUnderFaults$", "seed", "seeds", n, 3) },
	},
	{
		name: "leading", dir: "internal/harness/sim/clients", module: ".", first: from(3),
		args: func(n int) []string { return seeds("^TestLeading", "seed", "seeds", n, 3) },
	},
	{
		name: "imports", dir: "internal/harness/sim/clients", module: ".", first: from(2),
		args: func(n int) []string {
			return seeds("^TestImportsAuthAndSettingsUnderFaults$", "seed", "import-seeds", n, 2)
		},
	},
	{
		name: "memory", dir: "internal/harness/sim/clients", module: ".", first: from(1),
		args: func(n int) []string { return seeds("^TestAMemberShortOfMemory$", "seed", "seeds", n, 1) },
	},
	{
		name: "deletes", dir: "internal/harness/sim/clients", module: ".", first: from(8),
		args: func(n int) []string { return seeds("^TestLargeDeletesUnderFaults$", "seed", "seeds", n, 8) },
	},
	everyOrder("btree", "statemachine/btree"),
	everyOrder("pebble", "statemachine/pebble"),
	everyOrder("rpc", "internal/api/rpc"),
	everyOrder("node", "internal/node/replica"),
	everyOrder("kv", "kv"),
	everyOrder("server", "kv/server"),
	everyOrder("ledger", "ledger"),
	everyOrder("snapshot", "snapshot"),
	{
		name: "interop", dir: "interop/etcd/raft", module: "interop/etcd/raft", first: from(49),
		args: func(n int) []string { return seeds("^TestInterop$", "seed", "seeds", n, 49) },
	},
}

// everyOrder is the driver that runs steps of a package in every order.
func everyOrder(name, dir string) driver {
	return driver{name: "orders-" + name, dir: dir, module: ".", points: true, first: from(1), last: 1,
		args: func(int) []string { return []string{"-test.run", "^TestEveryOrder$"} }}
}

// afterRegressions is from(20), preceded by a range without seeds that runs the regression plans.
func afterRegressions(n int) int { return from(20)(n - 1) }

// from says where the n-th range begins when each has that many seeds.
func from(many int) func(n int) int { return func(n int) int { return 1 + n*many } }

func seeds(test, first, count string, n, many int) []string {
	return []string{"-test.run", test, "-" + first, fmt.Sprint(from(many)(n)), "-" + count, fmt.Sprint(many)}
}

// reference is a driver on the unchanged tree.
type reference struct {
	driver
	// bin is the driver itself, sum a checksum of it, and cpu what its first range takes.
	bin string
	sum []byte
	cpu time.Duration

	mu sync.Mutex
	// passes records, for each range that was tried, whether the unchanged tree passes it.
	passes map[int]bool
}
