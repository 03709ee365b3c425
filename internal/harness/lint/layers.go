package lint

import (
	"path"
	"slices"
	"strings"
)

// The layers of docs/architecture.md. A path includes the packages below it.
var (
	storage = []string{"ledger", "snapshot", "statemachine", "vfs", "secure"}
	engines = []string{"statemachine/btree", "statemachine/pebble"}
	store   = []string{"internal/store", "internal/offline", "kv/internal/commitlog", "kv/internal/leaderwait"}
	remote  = []string{"internal/api", "internal/table", "client", "kv/model", "kv/coord", "kv/mirror", "kv/stream",
		"kv/table", "kv/txn"}
	// nodes are the public package node, with its subpackages, and the packages behind it.
	nodes = []string{"node", "internal/node"}
	// decoding is the one library that the core links: package secure reads text files.
	decoding = []string{"golang.org/x/text/encoding/unicode", "golang.org/x/text/transform"}
	programs = []string{"cmd", "examples", "bench", "internal/bench", "internal/benchclient"}
	testOnly = []string{"internal/harness", "github.com/stretchr/testify", "github.com/anishathalye/porcupine"}
)

// linkRule returns the rule that forbids one package to link another, directly or not, or "" if none
// does. Our packages are named by directory, and third-party packages by import path.
func linkRule(from, to string) string {
	switch {
	case !within(from, "bench", "internal/bench") && (within(to, testOnly...) || isKit(to)):
		return "only tests, test kits and benchmarks use the harness, the kits and test libraries"
	case !within(from, programs...) && within(to, programs...):
		return "the library does not depend on programs"
	case within(to, decoding...) && (within(from, nodes...) || within(from, "secure", "kv/fsm")):
		return ""
	case (isCore(from) || within(from, "kv/model", "kv/fsm")) && isThirdParty(to):
		return "the core is free of third-party code"
	case within(from, "raft") && !within(to, "raft"):
		return "raft depends on no other package"
	case within(from, "internal/base") && !within(to, "internal/base", "vfs") && !isThirdParty(to):
		return "internal/base depends on no other layer"
	case within(from, "internal/cluster") &&
		within(to, "node", "internal/node", "internal/offline", "internal/api", "internal/table", "kv"):
		return "internal/cluster is below the node"
	case within(from, store...) && (to == "kv" || within(to, "internal/serve")):
		return "internal/store and internal/offline are below kv and the request path"
	case within(from, "internal/host") && to == "kv":
		return "internal/host is below kv"
	case within(to, "internal/host") && (isCore(from) || within(from, store...)):
		return "internal/host is above the node and the store"
	case isCore(from) && !isCore(to) && !within(to, "internal"):
		return "the core does not depend on the engines or the store"
	case from != to && nodeLayer(from) >= 0 && nodeLayer(to) >= nodeLayer(from):
		return "the packages of the node depend only on lower layers"
	case within(from, storage...) && within(to, "node", "internal/node", "kv", "client"):
		return "storage does not depend on the node or the store"
	case within(from, remote...) && (within(to, nodes...) || within(to, engines...)):
		return "a client links no node and no engine"
	}
	return ""
}

// importRule is like linkRule, and adds the rules that concern only direct imports.
func importRule(from, to string) string {
	switch {
	case within(from, "examples") && within(to, "internal", "bench", "cmd"):
		return "examples use only the public packages of the library"
	case !within(from, "statemachine/pebble", "bench") && within(to, "github.com/cockroachdb/pebble"):
		return "only its engine uses Pebble"
	}
	return linkRule(from, to)
}

func isCore(dir string) bool {
	return (within(dir, "raft") || within(dir, nodes...) || within(dir, storage...)) && !within(dir, engines...)
}

// isKit reports whether one of our packages is a test kit, such as kv/kvtest.
func isKit(dir string) bool { return !isThirdParty(dir) && strings.HasSuffix(path.Base(dir), "test") }

// isTestCode reports whether a package exists only for tests. The layers do not apply to it.
func isTestCode(dir string) bool { return isKit(dir) || within(dir, "internal/harness") }

func isThirdParty(p string) bool {
	first, _, _ := strings.Cut(p, "/")
	return first != "." && strings.Contains(first, ".")
}

// within reports whether p is one of the prefixes or lies below one.
func within(p string, prefixes ...string) bool {
	return slices.ContainsFunc(prefixes, func(prefix string) bool {
		rest, ok := strings.CutPrefix(p, prefix)
		return ok && (rest == "" || rest[0] == '/')
	})
}

// nodeLayers are the packages below internal/node, lowest first. Those of one layer don't depend on each other.
var nodeLayers = [][]string{
	{"loop", "config"}, {"roster", "runs"}, {"process"}, {"request", "links", "syncer", "scrubber"}, {"replica"},
	{"admission"}, {"controller"}, {"joining"}, {"instance"}, {"bridge"},
}

// nodeLayer returns the position of a package in nodeLayers, or -1.
func nodeLayer(dir string) int {
	name, ok := strings.CutPrefix(dir, "internal/node/")
	return slices.IndexFunc(nodeLayers, func(layer []string) bool { return ok && slices.Contains(layer, name) })
}
