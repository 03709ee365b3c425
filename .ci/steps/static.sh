# The steps of .ci/check that inspect the code and the files that ship with it.

# Every build tag that selects tests.
all_tags=long,memory,drill,deploy,upgrade,move,jitter

step_build() {
	say "go build"
	go build work
}

step_fmt() {
	say "gofmt: no file needs formatting"
	local bad
	bad=$(gofmt -l .)
	if [ -n "$bad" ]; then
		printf 'run gofmt -w on:\n%s\n' "$bad" >&2
		return 1
	fi
}

step_vet() {
	say "go vet, in the modules of the workspace"
	go vet -tags "$all_tags" work
}

# The version is pinned, so that a new release of staticcheck can't break a commit that was good.
run_staticcheck() {
	local staticcheck
	staticcheck=$(go_tool honnef.co/go/tools/cmd/staticcheck v0.8.2)
	GOMEMLIMIT=4GiB "$staticcheck" -tags "$all_tags" "$@"
}

step_staticcheck() {
	say "staticcheck, in the modules of the workspace"
	run_staticcheck ./... $(nested_modules | sed 's|.*|./&/...|')
}

step_tidy() {
	say "go mod tidy has nothing to change, and the pins are up to date"
	go mod tidy -diff
	need_history || return 0
	# The pins are updated last, which also tidies the nested modules. So only CI fails on stale ones.
	.ci/pins check || missing "fresh pins; run make pins once the other checks have passed" || return 0
	complete_work_sum # .ci/check reports a change.
	serve_checkout "$tmp/origin"
	local dir
	for dir in $(nested_modules); do
		go mod tidy -C "$dir" -diff
	done
}

# changed_packages prints the packages below the working directory that differ from the last release.
changed_packages() {
	{
		git diff --name-only --relative --diff-filter=d "$last_release" -- '*.go' ':!*testdata/*'
		git ls-files --others --exclude-standard -- '*.go' ':!*testdata/*'
	} | sed -E 's|^|./|; s|/[^/]*$||' | sort -u
}

# The modules outside the workspace are those with a go.work of their own. Analyzing their dependencies
# takes long, so the short form checks only the packages with new code. The tag nodriver leaves out the import
# of SQLite's driver in bench/embedded, which alone takes minutes.
step_modules() {
	local all work packages
	need_history || long=true
	all=$(git ls-files '*/go.work')
	for work in $all; do
		say "go mod tidy, go vet and staticcheck in ${work%/*}"
		(
			cd "${work%/*}"
			go mod tidy -diff
			packages=./...
			[ -n "$long" ] || all_tags+=,nodriver
			[ -n "$long" ] || packages=$(changed_packages)
			[ -n "$packages" ] || exit 0
			go vet -tags "$all_tags" $packages
			run_staticcheck $packages
		)
	done
}

step_cross() {
	say "the product type-checks for other platforms"
	local product
	product=$(go list work | grep -v /internal/harness/)
	go build -o "$tmp/" ./internal/harness/crosscheck
	"$tmp/crosscheck" -tests "${portable[*]}" "$product" \
		darwin/arm64+tests windows/amd64+tests darwin/amd64 windows/arm64 linux/arm64 linux/386 linux/arm
	"$tmp/crosscheck" ./internal/base/fs freebsd/amd64
}

step_workflows() {
	say "actionlint accepts the workflows, and shellcheck the scripts of the release"
	local actionlint shellcheck
	actionlint=$(.ci/tool actionlint)
	shellcheck=$(.ci/tool shellcheck)
	"$actionlint" -shellcheck "$shellcheck" .github/workflows/*.yml
	"$shellcheck" -x .ci/{examples,flags.sh,kubernetes,nightly,platforms,podman,run,sandbox,test,tool,toolexec} \
		packaging/{release,test} packaging/linux/{pre,post}* examples/guide/replicas monitoring/test-labels
}

# TestShippedQueriesMatchTheSeriesOfANode in kv/server checks the names in these queries.
step_monitoring() {
	say "promtool accepts the alerts and the dashboard's queries, and each alert fires when it should"
	local promtool
	promtool=$(.ci/tool promtool)
	"$promtool" check rules --lint-fatal monitoring/rules.yml
	"$promtool" test rules monitoring/rules_test.yml monitoring/clusters_test.yml
	monitoring/test-labels "$promtool"
	{
		echo 'groups: [{name: dashboard, rules: ['
		sed -nE 's/\$__rate_interval/5m/g; s/^ *"expr": (".*"),?$/{record: panel, expr: \1},/p' monitoring/dashboard.json
		echo ']}]'
	} >"$tmp/dashboard.yml"
	"$promtool" check rules --lint none "$tmp/dashboard.yml"
}
