# The steps of .ci/check that run the deployment recipes in real containers. Only .ci/nightly runs them by default.
# RECIPES and RECIPE_STEPS select some recipes and steps, with commas.

step_kubernetes() {
	local part settings=() parts=${KUBERNETES_PARTS:-control-plane,uncached,cached}
	for part in ${parts//,/ }; do
		case $part in
		control-plane) (kubernetes_control_plane) ;;
		cached | uncached) settings+=("$part") ;;
		*)
			echo "KUBERNETES_PARTS: expected some of control-plane,uncached,cached, found $part" >&2
			return 2
			;;
		esac
	done
	[ ${#settings[@]} = 0 ] || kubernetes_pods "${settings[@]}"
}

kubernetes_control_plane() {
	say "kube-apiserver keeps its data in LedgerKV, and Helm installs, upgrades and rolls back the chart there"
	local apiserver helm
	apiserver=$(.ci/tool kube-apiserver)
	helm=$(.ci/tool helm)
	cd interop/etcd/programs || return
	KUBE_APISERVER=$apiserver KUBE_CONTROLLER_MANAGER=${apiserver%/*}/kube-controller-manager HELM=$helm \
		go_test -run TestKubernetes -v .
}

# kubernetes_pods SETTING... runs a cluster for each setting of DNS, one after another.
kubernetes_pods() {
	say "the guide's StatefulSet and Deployment, and the chart, run as pods under load"
	need_containers || return 0
	need containerd command -v containerd || return 0
	need containernetworking-plugins test -x /usr/lib/cni/bridge || return 0
	need openssl command -v openssl || return 0
	add_tools kube-apiserver kubectl helm etcd coredns
	prepare_recipes
	local dns
	sandbox "$tmp/images" "${with_podman[@]}" podman save --quiet --multi-image-archive --output "$tmp/images.tar" \
		localhost/{orders:1,orders:2,ledgerkv:1,ledgerkv:2,pause:1}
	await_sandboxes
	for dns in "$@"; do
		sandbox --user "$logs/$dns" .ci/kubernetes "$dns" "$tmp/images.tar" "${drill[@]}" -on kubernetes -label "$dns"
		await_sandboxes
	done
	rm -r "$logs"
}

step_containers() {
	say "systemd accepts the units"
	verify_units
	say "the guide's Compose file, and the server's with a memory limit, run in Podman under load"
	need_containers || return 0
	add_tools docker-compose
	prepare_recipes
	sandbox "$logs/podman" "${with_podman[@]}" "${drill[@]}" -on compose
	await_sandboxes
	rm -r "$logs"
}

verify_units() {
	need systemd command -v systemd-analyze || return 0
	local unit problems
	for unit in examples/guide/deploy/orders.service packaging/linux/ledgerkv.service; do
		# The programs are not installed here.
		sed -E 's#^(Exec[A-Za-z]+)=/usr/(local/)?bin/(orders|ledgerkv)#\1=/bin/true#' "$unit" >"$tmp/${unit##*/}"
		# It also succeeds if it only warns, as about a misspelled key.
		if ! problems=$(systemd-analyze verify --man=no "$tmp/${unit##*/}" 2>&1) || [[ $problems == *"${unit##*/}"* ]]; then
			echo "$unit: $problems" >&2
			return 1
		fi
	done
}

need_containers() {
	[ "$(id -u)" = 0 ] && [ -d /sys/fs/cgroup/memory ] || missing "root, and Linux with cgroup v1" || return
	export PATH=$PATH:/usr/sbin:/sbin
	need 'podman runc catatonit iptables iproute2 procps' hash podman runc catatonit iptables ip sysctl || return
	need 'netavark aardvark-dns' ls /usr/lib/podman/{netavark,aardvark-dns}
}

# add_tools NAME... puts the directories of tools from .ci/tool on the PATH.
add_tools() {
	local name path
	for name in "$@"; do
		path=$(.ci/tool "$name")
		PATH=${path%/*}:$PATH
	done
}

# prepare_recipes builds the programs, unless LEDGERKV_GUIDE_BIN and LEDGERKV_BIN name them. It sets the commands
# with_podman and drill, and the directory logs, which the caller removes if all has passed.
prepare_recipes() {
	local programs=(./internal/harness/chaos/deploy)
	[ -n "${LEDGERKV_GUIDE_BIN:-}" ] || programs+=(./examples/guide)
	[ -n "${LEDGERKV_BIN:-}" ] || programs+=(./cmd/ledgerkv)
	go build -ldflags=-s -o "$tmp/recipes/" "${programs[@]}"
	with_podman=(.ci/podman "${LEDGERKV_GUIDE_BIN:-$tmp/recipes/guide}" "${LEDGERKV_BIN:-$tmp/recipes/ledgerkv}")
	drill=("$tmp/recipes/deploy" recipes -only "${RECIPES:-}" -steps "${RECIPE_STEPS:-}")
	logs=$(mktemp -d -t ledgerkv-recipes.XXXXXX)
	echo "the logs are in $logs, and stay there after a failure"
}

# sandbox ARGS... starts .ci/sandbox in the background. There it ignores Ctrl-C, so the trap passes that on.
sandbox() {
	.ci/sandbox "$@" &
	sandboxes+=($!)
	trap 'kill "${sandboxes[@]}"; wait; exit 1' INT TERM
}

await_sandboxes() {
	local pid status=0
	for pid in "${sandboxes[@]}"; do wait "$pid" || status=1; done
	sandboxes=()
	return "$status"
}
