# `make check` is everything that CI runs. Each step of .ci/check is a target too: `make race`.

# As in .ci/flags.sh, so that all targets share one build cache.
export CGO_ENABLED = 0

PACKAGES ?= work
STEPS = build $(filter-out test mutants fuzz,$(shell .ci/check --list))

.PHONY: check test $(STEPS) nightly dist pins mutants fuzz cover bench help

check:
	.ci/check

test:
	.ci/test

nightly:
	.ci/nightly

$(STEPS):
	.ci/check $@

# dist builds a release into dist/: make dist RELEASE='--platform linux/amd64'
dist:
	packaging/release $(RELEASE)

# pins makes the nested modules require the current commit of the library, and commits that.
pins:
	.ci/pins

# fuzz runs every fuzz target for a while; .ci/fuzz takes a directory and a target besides.
FUZZTIME ?= 1m
fuzz:
	.ci/fuzz $(FUZZTIME)

# mutants puts known bugs back into the tree, one at a time, and demands that the simulator notices each: make mutants MUTANTS='-only name -v'
# What is known is kept in mutants.results; stopped, it goes on from there.
mutants:
	go run ./internal/harness/sim/mutants -results mutants.results $(MUTANTS)

# cover prints the statement coverage of each package.
cover:
	go test -cover $(PACKAGES)

# bench runs the benchmarks with their allocations: make bench PACKAGES=./ledger
bench:
	go test -run '^$$' -bench . -benchmem $(PACKAGES)

help:
	@echo 'make test     every package, with fixed seeds'
	@echo 'make check    all that CI runs; docs/internals/ci.md lists the steps, each a target of its own'
	@echo 'make nightly  every step in its long form; takes hours, and resumes after an interruption'
	@echo 'make long     the random tests with more seeds; run it after a change of replicated behavior'
	@echo 'make dist     archives and packages for all platforms, in dist/'
	@echo 'make pins     once, after make check has passed: make go install and go get build the current code'
	@echo 'make fuzz     every fuzz target for a minute; FUZZTIME=10m for longer'
	@echo 'make mutants  known bugs put back, one at a time, for the simulators to notice; MUTANTS=-help for its flags'
	@echo 'make cover    statement coverage of each package'
	@echo 'make bench    benchmarks with allocations; PACKAGES=./ledger for one package'
