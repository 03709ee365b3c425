# The steps of .ci/check that run tests.

need_c_compiler() { need 'gcc libc6-dev' command -v "$(go env CC | cut -d' ' -f1)"; }

need_java() { need openjdk-25-jdk-headless javac --release 25 -version && need maven command -v mvn; }

need_python() {
	[ "$(uname -sm)" = "Linux x86_64" ] || missing "Linux on x86-64, for RocketMQ's Python client" || return
	need python3-venv python3 -c 'import ensurepip, venv'
}

# go_test ARGS... is go test with the sizes and seeds of the selected form, and without cached results.
go_test() {
	if [ -n "$long" ]; then
		go test -count=1 -timeout 1h -tags long "$@"
	else
		KVTEST_SEED=1 LEDGERKV_SEED=1 go test -count=1 -timeout 15m "$@"
	fi
}

# build_programs builds the programs that internal/harness/testproc starts, once for all steps.
build_programs() {
	export LEDGERKV_BIN=$tmp/ledgerkv LEDGERKV_BROKER_BIN=$tmp/broker
	[ -x "$LEDGERKV_BROKER_BIN" ] || go build -ldflags=-s -o "$tmp/" ./cmd/ledgerkv ./examples/broker
}

step_quick() {
	say "the README's test command"
	.ci/test quick
}

step_test() {
	say "the tests of the workspace"
	if [ -n "$long" ]; then
		build_programs
		go_test work
	else
		.ci/test
	fi
}

# The workflows run this step on macOS and Windows.
step_short() {
	say "the short tests of the library"
	go_test -short "${portable[@]}"
}

step_arm64() { .ci/platforms arm64; }

step_windows() { .ci/platforms windows; }

# The workspace raises the library's dependencies to the server's versions. Embedders get those in
# the root go.mod, so the packages that link any of them are tested with these too.
step_library() {
	say "the library builds and passes its short tests without the workspace"
	export GOWORK=off
	go build ./...
	go_test -short -skip '^TestEveryOrder$' \
		./client/... ./kv/... ./statemachine/... ./internal/store/kvmachine ./internal/base/text/... ./internal/api/backup/... \
		./internal/integration
	[ "$(uname -sm)" = "Linux x86_64" ] || missing "Linux on x86-64, to run 32-bit programs" || return 0
	say "the decoders handle lengths that overflow an int of 32 bits"
	GOARCH=386 go_test -run '32Bits|64Bit' ./internal/base/fs/journal ./internal/api/rpc ./internal/store/kvmachine
}

# The packages whose goroutines serve every write and read. The short form of the step race tests only these.
concurrent=(./node/... ./internal/node/... ./ledger ./statemachine/{btree,pebble} ./kv ./kv/{coord,stream,txn} ./kv/mirror/... ./client
	./internal/api/{limits/budget,session/once,rpc,txscope,txscope/turns} ./internal/base/{fs/journal,logging}
	./internal/store/{history,watch} ./kv/internal/tests/... ./internal/host/{engines,handover})

# This compiles for the step race while the tests before it wait. Without a C compiler, that step installs one.
step_race-build() {
	say "the packages of the step race compile"
	command -v "$(go env CC | cut -d' ' -f1)" >/dev/null || return 0
	CGO_ENABLED=1 go list "${race_flags[@]}" -export -test "${concurrent[@]}" >/dev/null
}

# Both forms omit code with one goroutine (the core, the simulator, parsers), the benchmark, and the
# tests whose programs are built without the detector (chaos, TestEveryOrder). The short form also omits
# the tests that repeat one scenario for each point of failure, that spend minutes of virtual time on refused
# connections, that repeat a scenario on Pebble or with random faults, or that fill a disk or the memory.
step_race() {
	say "the short tests under the race detector"
	need_c_compiler || return 0
	local packages=${concurrent[*]} shuffle=on skip='^TestEveryOrder$'
	local omitted='raft|internal/base/disk|kv/model|internal/store/image|bench|internal/bench'
	omitted+='|internal/harness/(sim|lint|chaos|rafttest)'
	omitted+='|cmd/ledgerkv/internal/(cli|config|script|tracing|units)'
	if [ -n "$long" ]; then
		packages=$(go list -f '{{if or .TestGoFiles .XTestGoFiles}}{{.ImportPath}}{{end}}' work |
			grep -vE "^$library/($omitted)(/|\$)")
	else
		skip+='|PowerCut|FlipEveryByte|NoFailedIO|Rejoin|Successor|Recover|Founding|Trial|Restor|Checkpoint'
		skip+='|OrdinaryDays|BusyInstance|Backlog|SlowKey|LargeTransaction'
		skip+='|HiddenMinority|SeedKeepsItsPromise|ReturnsToStrangers|TenNodes'
		skip+='|^TestHeads$|ManyQueues|AgreeWithTheModel|^TestModel$|CrashTestsBite'
		skip+='|UnderRandomFaults|PeriodicUnderFaults|RolloutUnderFaults|HistoryExpiresAcrossRestarts'
		skip+='|ServedForLong|FencedUntil|OutwaitADNSCache|NeverTakesItsArchive|AKillWhileAnEngineIsFilled'
		skip+='|AnIdleOwner|RenewalsAlone|InheritsAnArchive|AScanCosts'
		skip+='|Bootstrap|Fence|Founder|AnotherSecret|SpaceForAPin|HostNamesStay|OlderRelease|GrowsAndMovesOn'
		skip+='|RotatesASecret|OnlyIfTheLogIsLong|ALargeStore|Fills|FillEvery|FullDisk|FullMember|Memory'
		skip+='|OldMessages|ItsSpace|WithinThreeTimes|ShrinkingToOneVoter|ReadOnlyStore|StoppingTwoNodes'
		skip+='|./^pebble$' # Last, because it matches every test in part, which hides later alternatives.
		shuffle=1
	fi
	go build -o "$tmp/" ./internal/harness/racesplit
	export CGO_ENABLED=1 GORACE=atexit_sleep_ms=100
	go_test "${race_flags[@]}" -exec "$tmp/racesplit" -short -skip "$skip" -shuffle "$shuffle" $packages
}

# build_released COMMIT NAME SOURCE... builds a program with the library of a release, as $tmp/NAME-COMMIT.
build_released() {
	local tree
	tree=$(released_tree "$1")
	go build -C "$tree" "$other_tree_flag" -ldflags=-s -o "$tmp/$2-$1" "${@:3}"
}

# upgrade_test TESTS FLAG... runs tests of cmd/ledgerkv, which it links only once.
upgrade_test() (
	cd cmd/ledgerkv
	[ -x "$tmp/upgrade.test" ] || go test -c -tags "$all_tags" -ldflags=-s -o "$tmp/upgrade.test"
	[ -n "$long" ] || export KVTEST_SEED=1 LEDGERKV_SEED=1
	echo "$1"
	"$tmp/upgrade.test" -test.paniconexit0 -test.timeout 15m -test.run "$@"
)

step_upgrade() {
	say "released data opens, clusters are upgraded and rolled back, and commands behave as in $last_release"
	upgrade_test TestDataOfReleasedCommitsOpens
	need_history || return 0
	local orders=$PWD/cmd/ledgerkv/testdata/orders
	local tests='TestAClusterIsClosed|TestAnOpenCluster|TestRollingUpgrade|TestRollback$'
	tests+='|TestProgramsShareATable|TestCommandsMatchTheRelease|TestOldFormats'
	go build -ldflags=-s -o "$tmp/orders" "$orders"/*.go
	build_released "$last_release" orders "$orders"/*.go
	build_released "$last_release" ledgerkv ./cmd/ledgerkv
	upgrade_test "$tests" -released "$tmp/ledgerkv-$last_release" \
		-released-orders "$tmp/orders-$last_release" -orders "$tmp/orders"
	local worker=$PWD/cmd/ledgerkv/testdata/worker
	build_released "$last_release" worker "$worker/main.go"
	go build -ldflags=-s -o "$tmp/worker" "$worker"/*.go
	upgrade_test TestWorkersShareAConsumer -released-worker "$tmp/worker-$last_release" -worker "$tmp/worker"
	local release older=("${releases[@]:0:11}") # up to 0.11, whose peer protocol is refused
	[ -n "$long" ] || older=("${older[${#older[@]} - 1]}")
	for release in "${older[@]}"; do
		say "a cluster of $release is upgraded with all its nodes stopped"
		build_released "$release" ledgerkv ./cmd/ledgerkv
		upgrade_test TestAnOlderClusterIsUpgradedByStoppingAllNodes -released "$tmp/ledgerkv-$release"
	done
}

step_examples() {
	say "the README programs, guide snippets and examples of $last_release work with this library"
	need_history || return 0
	.ci/examples
}

step_baseline() {
	say "the benchmark builds with the library of $last_release"
	need_history || return 0
	bench/build-baseline "$last_release" "$tmp/baseline"
	say "the embedded databases that it compares keep their rows"
	go test -C bench/embedded .
	say "PostgreSQL and LedgerKV keep the balances and the jobs of their comparison"
	need postgresql compgen -G '/usr/lib/postgresql/*/bin/initdb' || return 0
	go test -C bench/embedded ./internal/postgres
}

step_installation() {
	say "LedgerKV can be installed and imported"
	need_history || return 0
	if [ -n "$long" ]; then
		.ci/install
	else
		GOFLAGS+=" $other_tree_flag" .ci/install embedding
	fi
}

# Without -trimpath, the short form finds every package in the build cache.
step_package() {
	say "the release builds, installs and runs"
	if [ -n "$long" ]; then
		packaging/release --out "$tmp/dist"
	else
		packaging/release --out "$tmp/dist" --platform "$(go env GOOS)/$(go env GOARCH)" --no-trimpath
	fi
	packaging/test "$tmp/dist"
}

step_memory() {
	say "a server stays within its memory while clients flood its ports"
	build_programs
	unset GOGC
	go_test -tags "$all_tags" -run TestMemoryStaysBounded -v ./kv/etcd
}

# CONFINED has flags for the command, such as -run.
step_confined() {
	say "no bulk operation is killed in a cgroup of 128 MiB"
	local flags
	read -ra flags <<<"${CONFINED:-}"
	[ "$(id -u)" = 0 ] && [ -d /sys/fs/cgroup/memory ] || missing "root, and Linux with cgroup v1" || return 0
	need iproute2 command -v ip || return 0
	go build -ldflags=-s -o "$tmp/confined/" ./cmd/ledgerkv ./internal/harness/chaos/confined
	.ci/sandbox "$tmp/confined/sandbox" "$tmp/confined/confined" -ledgerkv "$tmp/confined/ledgerkv" "${flags[@]}"
}

step_drill() {
	say "a cluster under load archives to a real S3 server, loses every disk, and is restored"
	local rclone
	rclone=$(.ci/tool rclone)
	RCLONE=$rclone go_test -tags "$all_tags" -run 'TestDrill|TestRealS3' -v \
		./cmd/ledgerkv ./kv/archive/remote
}

step_deploy() {
	say "the nodes of the Helm chart and of the Compose file run as processes"
	go_test -tags "$all_tags" -run 'TestChart|TestCompose' ./cmd/ledgerkv
}

step_rollout() {
	say "a service is scaled, replaced and moved under load, in network namespaces"
	local flags=(-rate 50)
	[ -z "$long" ] || flags=(-rounds 15 -rate 300)
	deployment_drill "${flags[@]}"
}

step_replacement() {
	say "empty replicas replace the guide's service behind DNS caches, and leave one cluster"
	go build -ldflags=-s -o "$tmp/rollout/" ./examples/guide
	deployment_drill -scenarios all -guide "$tmp/rollout/guide"
}

# deployment_drill FLAG... builds and runs the deployment drill.
deployment_drill() {
	[ "$(uname -s)" = Linux ] || missing "Linux, for its namespaces" || return 0
	export PATH=$PATH:/usr/sbin:/sbin
	need iproute2 command -v ip || return 0
	need dnsmasq-base command -v dnsmasq || return 0
	local as_root=()
	# Some distributions allow only root to use namespaces.
	if ! unshare --map-root-user --net --mount --pid --fork --mount-proc true 2>/dev/null && [ "$(id -u)" != 0 ]; then
		[ "${CI:-}" = true ] || missing "root, or unprivileged user namespaces" || return 0
		as_root=(sudo -n env "PATH=$PATH")
	fi
	go build -ldflags=-s -o "$tmp/rollout/" ./internal/harness/chaos/deploy/...
	"${as_root[@]}" "$tmp/rollout/deploy" -service "$tmp/rollout/orders" "$@"
}

step_interop() {
	say "members that run the core and members that run etcd/raft in one group"
	cd interop/etcd/raft
	go test -count=1 ./...
	[ -z "$long" ] || go_test -v ./...
}

step_values() {
	say "tables accept popular value types, and return them as the releases did"
	need_history || return 0
	cd interop/values
	go_test ./...
}

step_bbolt() {
	say "the example moves a bbolt database into tables, and onto three replicas"
	cd examples/bbolt
	go_test ./...
}

step_etcd() {
	say "etcd's client, etcdctl and import-etcd work with LedgerKV"
	build_programs
	cd interop/etcd/clients
	go_test ./...
	cd ../programs
	go_test -run 'Etcdctl|Import' .
}

step_clients() {
	say "RocketMQ's official clients use examples/broker while its masters are killed"
	build_programs
	local flags=(-run '^Test(Go|GoRequestReply|Java|JavaWhileMastersDie|DLedgerClient|Python)$' -number 2000)
	[ -z "$long" ] || flags=(-run .)
	if ! need_java; then
		flags=(-run TestGo)
	elif ! need_python; then
		flags+=(-skip TestPython)
	fi
	cd interop/rocketmq
	go_test ./internal/...
	go_test . "${flags[@]}"
}

# PAGE_SCREENSHOTS may name a directory for screenshots.
step_page() {
	say "the console in Chromium, while the leader is killed"
	need chromium command -v "${CHROMIUM:-chromium}" chromium-browser google-chrome || return 0
	build_programs
	cd interop/browser
	if [ -n "$long" ]; then
		go_test ./...
	else
		go_test -skip LargeStore ./...
	fi
}
