# The steps of .ci/check that search for bugs at length. Only .ci/nightly runs them by default.

step_long() {
	say "the random tests, with more seeds"
	GOFLAGS+=" -tags=long -count=1 -timeout=1h"
	go test ./internal/harness/sim -run 'TestFreshSeeds|TestFixedSeeds|TestTheSameSeed|TestPowerCut$' -world.fresh 20 -world.fixed 80 -world.twice 10 -power.every 47
	go test ./internal/harness/sim -run 'UnderFaults$' -join-seeds 10 -tenant-seeds 10
	go run ./internal/harness/sim/cmd/sim -damage -seeds 1..100 -shrink 0 -jobs 2
	go run ./internal/harness/sim/cmd/sim -network -seeds 1..1000 -jobs 2
	go run ./internal/harness/sim/cmd/sim -disks -seeds 1..200 -jobs 2
	go run ./internal/harness/sim/cmd/sim -cluster -seeds 1..1000 -jobs 2
	go run ./internal/harness/sim/cmd/sim -deploy -seeds 1..1000 -jobs 2
	go test ./internal/harness/sim/clients -seeds 20
	go test ./internal/harness/sim/replacements -seeds 130
	go test ./internal/harness/sim/restores -seeds 60
	go test ./ledger -run 'PowerCut|TestFlipEveryByte' -crash.seeds 8 -flip.every 1
	go test ./ledger/topics -run 'TestModel' -model.seeds 60
	go test ./internal/harness/rafttest -run 'TestSimulate' -seeds 600
	go test ./internal/base/fs/journal -run 'TestPowerCuts' -power.seeds 400
	go test ./statemachine/pebble -run 'TestConformance|TestPowerCuts|TestNoFailedIO' -count 2
	go test ./internal/harness/chaos/campaign -run 'TestImageReturn|TestShort' -chaos.engines btree,pebble -chaos.rounds 1 -chaos.for 20s
	go test ./examples/tenants
	if [ "$(uname)/$(id -u)" = Linux/0 ] || missing "root on Linux, to mount small disks"; then
		go test -tags long,drill ./examples/tenants -run TestTenantsComeBack
	fi
	need_c_compiler || return 0
	CGO_ENABLED=1 go run "${race_flags[@]}" ./internal/harness/sim/cmd/sim -seeds 1..24 -jobs 2
}

# Ten of the mutants that are noticed within the first seeds; the step mutants runs all of them.
step_mutants-short() {
	say "known bugs are noticed: ten mutants"
	go run ./internal/harness/sim/mutants -jobs 2 -limit 1m -only \
		"vote-granted-twice,predecessor-by-index-only,whole-log-acknowledged,heartbeat-commits-what-is-not-there,leader-counts-itself-unsynced,\
acknowledged-before-sync,read-before-the-terms-first-commit,read-joins-a-round-under-way,group-file-not-flushed,mark-not-lowered"
}

step_mutants() {
	say "known bugs are noticed: all mutants"
	go run ./internal/harness/sim/mutants -results mutants.results
}

step_simulator() {
	say "an hour of fresh simulator seeds, ten minutes each of slow networks, changing clusters and deployments, and 500 seeds with real clients"
	go run ./internal/harness/sim/cmd/sim -for 1h -jobs "$(getconf _NPROCESSORS_ONLN)"
	go run ./internal/harness/sim/cmd/sim -network -for 10m -jobs "$(getconf _NPROCESSORS_ONLN)"
	go run ./internal/harness/sim/cmd/sim -cluster -for 10m -jobs "$(getconf _NPROCESSORS_ONLN)"
	go run ./internal/harness/sim/cmd/sim -deploy -for 10m -jobs "$(getconf _NPROCESSORS_ONLN)"
	go test -tags long ./internal/harness/sim/clients -seeds 500 -timeout 2h
	say "3,000 seeds that replace all replicas"
	go test -tags long ./internal/harness/sim/replacements -seeds 3000 -timeout 2h
	say "1,000 seeds that restore groups from the archive"
	go test -tags long ./internal/harness/sim/restores -seeds 1000 -timeout 2h
}

step_chaos() {
	say "half an hour of faults in real processes"
	go run ./internal/harness/chaos -for 30m
}

step_regions() {
	say "five nodes in three regions run for ten minutes without an error or an election"
	go run ./internal/harness/chaos/regions -for 10m
}

step_aging() {
	say "the costs of the guide's service level off as it ages"
	go test -count=1 -timeout 1h -v -tags long ./examples/guide -run TestCostsLevelOff
}

# soak ENGINE runs for an hour, or for the duration in SOAK_FOR.
soak() {
	say "three replicas on $1 stay within 256 MiB each, and their costs level off"
	go run ./internal/harness/chaos/soak -engine "$1" -for "${SOAK_FOR:-1h}"
}

step_soak-btree() { soak btree; }
step_soak-pebble() { soak pebble; }

step_broker() {
	say "a topic moves from RocketMQ's broker, and ours survives twenty minutes of faults"
	need_java || return 0
	go test -C interop/rocketmq -tags long,move -run 'TestMoveFromRocketMQ|TestGoChaos' -chaos 20m -timeout 1h .
	say "what pauses and a kill of the master cost, beside RocketMQ on DLedger"
	need iproute2 command -v ip || return 0
	unshare --map-root-user --net true 2>/dev/null || missing "user and network namespaces" || return 0
	go test -C interop/rocketmq -tags jitter -v -run TestJitter -timeout 30m .
}

step_fuzz() {
	say "new inputs for each fuzz target"
	local amount=2000x
	[ -z "$long" ] || amount=2m
	.ci/fuzz "$amount"
}
