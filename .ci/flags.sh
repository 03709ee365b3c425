# shellcheck shell=bash
# The settings of the go command for .ci/test and all other checks, so that they share one build cache.
# Sourced from the root of the checkout.

# Releases are built without cgo, so that is the build to check.
export CGO_ENABLED=0

# Fewer garbage collections make the tests cheaper.
export GOGC=400

# Stamping binaries with the commit needs a repository that git trusts, which a CI checkout may not be.
# The steps vet and modules run all of go vet, so go test need not run a part of it again.
# None of these flags is part of the cache's keys, so any go command with CGO_ENABLED=0 shares the cache too.
export GOFLAGS="${GOFLAGS:-} -buildvcs=false -vet=off \"-toolexec=bash '$PWD/.ci/toolexec'\""
