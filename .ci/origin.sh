# Sourced by the scripts that need the go command to fetch LedgerKV's modules from this checkout.

library=github.com/ledgerkv/ledgerkv

# serve_checkout DIR creates a repository in DIR whose branch main is the checkout's HEAD, and makes
# the go command of this shell fetch LedgerKV from there. Call it again after a commit.
serve_checkout() {
	[ -d "$1" ] || git init -q --bare --initial-branch=main "$1"
	git -C "$1" fetch -q --update-shallow "$(git rev-parse --show-toplevel)" +HEAD:refs/heads/main
	export GOPRIVATE=$library
	export GIT_CONFIG_COUNT=1 GIT_CONFIG_KEY_0="url.file://$1.insteadOf" GIT_CONFIG_VALUE_0="https://$library"
}
