# Sourced by the scripts that need the go command to fetch LedgerKV's modules from this checkout.

library=github.com/ledgerkv/ledgerkv

# nested_modules prints the directories of the workspace's modules, except the library. Call it in the root.
nested_modules() { sed -n '/^use (/,/^)/s|^[[:space:]]*\./||p' go.work; }

# complete_work_sum adds to go.work.sum the checksums that go doc, editors and other readers of the whole module
# graph would add. They change with the nested modules' requirements. Call it in the root.
complete_work_sum() { go list -m all >/dev/null; }

# serve_checkout DIR creates a repository in DIR whose branch main is the checkout's HEAD, and makes
# the go command of this shell fetch LedgerKV from there. Call it again after a commit.
serve_checkout() {
	[ -d "$1" ] || git init -q --bare --initial-branch=main "$1"
	git -C "$1" fetch -q --update-shallow "$(git rev-parse --show-toplevel)" +HEAD:refs/heads/main
	local n=${GIT_CONFIG_COUNT:-0}
	export GOPRIVATE=$library${GOPRIVATE:+,$GOPRIVATE} GIT_CONFIG_COUNT=$((n + 1))
	export "GIT_CONFIG_KEY_$n=url.file://$1.insteadOf" "GIT_CONFIG_VALUE_$n=https://$library"
}
