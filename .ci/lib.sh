# Sourced by the scripts that run checks, from the root of the checkout.
. .ci/flags.sh
. .ci/origin.sh

# The released commits, from 0.1 on. Every later commit has to open their data.
releases=(900c330 c73c0b5 5f15072 4583a7c 7f3f550 81d5824 c569e0b 6eff4b1 0dd2fc3 e3f7470 b0cc290 e821115)
last_release=${releases[${#releases[@]} - 1]}

# The packages whose short tests run on other platforms. The other tests need Unix signals, or test
# nothing that depends on the system.
portable=(./raft ./ledger/... ./statemachine/... ./node/... ./internal/node/... ./kv/... ./client/... ./secure/...
	./snapshot ./internal/cluster/raftwire ./internal/cluster/transfer ./internal/base/clock ./internal/base/fs/...
	./internal/base/listen)

# These builds share nothing with the plain cache, so they can omit debug information, which saves compile time:
# all packages under the race detector, and our own packages in another directory, such as the tree of a release.
race_flags=(-race -gcflags=all=-dwarf=false)
other_tree_flag=-gcflags=$library/...=-dwarf=false

cache=${XDG_CACHE_HOME:-$HOME/.cache}/ledgerkv

say() { printf '\n==> %s\n' "$*"; }

# missing WHAT reports that a check can't run. With CI=true it ends the script. Otherwise it returns 1.
missing() {
	if [ "${CI:-}" = true ]; then
		echo "this check needs $1" >&2
		exit 1
	fi
	echo "==> WARNING: A CHECK DOES NOT RUN, because it needs $1" >&2
	return 1
}

# need 'PACKAGES' COMMAND... installs the Debian packages unless the command succeeds. See missing.
need() {
	local packages apt=(apt-get)
	read -ra packages <<<"$1"
	shift
	"$@" >/dev/null 2>&1 && return
	echo "installing ${packages[*]}"
	[ "$(id -u)" = 0 ] || [ "${CI:-}" != true ] || apt=(sudo -n apt-get)
	"${apt[@]}" update -qq || true
	"${apt[@]}" install -y -qq --no-install-recommends -o DPkg::Lock::Timeout=600 "${packages[@]}" >/dev/null || true
	"$@" >/dev/null 2>&1 || missing "${packages[*]}, which can't be installed here"
}

# need_history fetches the older commits if the clone is shallow. See missing.
need_history() {
	[ "$(git rev-parse --is-shallow-repository)" != true ] || git fetch -q --unshallow || missing "the full Git history"
}

# go_tool PACKAGE VERSION prints the path of a Go program, and installs it if necessary.
go_tool() {
	local dir
	dir=$cache/${1##*/}-$2-$(go env GOVERSION)
	[ -x "$dir/${1##*/}" ] || GOBIN=$dir go install "$1@$2" >&2 || return
	echo "$dir/${1##*/}"
}

# released_tree COMMIT prints the path of the commit's tree, and extracts the tree if necessary. The path
# is the same in every run, because the build cache depends on it.
released_tree() {
	local new
	if [ ! -d "$cache/$1" ]; then
		mkdir -p "$cache" && new=$(mktemp -d "$cache/new.XXXXXX") || return
		git archive --prefix "$1/" "$1" | tar -x -C "$new" || return
		mv "$new/$1" "$cache" || [ -d "$cache/$1" ] || return # Another step may have been faster.
		rm -rf "$new"
	fi
	echo "$cache/$1"
}

# check_names 'KNOWN' NAME... ends the script if a name is not among the known ones.
check_names() {
	local known=$1 name
	shift
	for name in "$@"; do
		if [[ " $known " != *" $name "* ]]; then
			echo "unknown step $name; the steps are $known" >&2
			exit 2
		fi
	done
}
