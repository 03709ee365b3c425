package lint

import (
	"fmt"
	"path"
	"slices"
	"strings"
)

// Component is a component of the tree: a directory and its subdirectories, except those that are
// components of their own.
type Component struct {
	// Dir is relative to the module's root.
	Dir string
	// Ours are the components that this one may import. It may always import its own packages.
	Ours []string
	// Tests are further components that only its tests may import.
	Tests []string
	// ThirdParty are the modules outside the standard library that it may import, by prefix of the import
	// path.
	ThirdParty []string
	// Any lets it import every component.
	Any bool
	// Restricted restricts its importers to tests, conformance kits, and components that are Restricted
	// themselves and list it.
	Restricted bool
}

// Components is the diagram of docs/architecture.md as a table of all allowed imports, from Dir to Ours.
var Components = []Component{
	{Dir: "raft", Ours: []string{"raft/quorum"}},
	{Dir: "raft/quorum"},
	{Dir: "raft/rafttest", Ours: []string{"raft"}},
	{Dir: "ledger", Ours: []string{"vfs", "raft", "internal/fault", "internal/fs"}},
	{Dir: "ledger/topics", Ours: []string{"vfs", "ledger", "raft", "internal/fault", "internal/fs",
		"internal/logqueue"}},
	{Dir: "secure"},
	{Dir: "snapshot", Ours: []string{"vfs", "raft", "internal/fs"}},
	{Dir: "statemachine", Ours: []string{"raft"}},
	{Dir: "statemachine/image", Ours: []string{"statemachine"}},
	{Dir: "statemachine/btree", Ours: []string{"statemachine", "statemachine/image"},
		ThirdParty: []string{"github.com/google/btree"}},
	{Dir: "statemachine/pebble", Ours: []string{"statemachine", "statemachine/image", "internal/fs",
		"internal/logqueue"},
		ThirdParty: []string{"github.com/cockroachdb/pebble/v2"}},
	{Dir: "statemachine/smtest", Ours: []string{"statemachine", "statemachine/image"}},
	{Dir: "node", Ours: []string{"vfs", "raft", "ledger", "snapshot", "statemachine", "node/transport", "secure",
		"internal/fault", "internal/fs", "internal/clock", "internal/logqueue",
		"internal/listen", "internal/watchdog"}},
	{Dir: "node/transport", Ours: []string{"raft", "secure", "internal/wire", "internal/listen", "internal/logqueue"}},
	{Dir: "kv", Ours: []string{"internal/inspect", "internal/observe", "internal/replay", "internal/fields",
		"snapshot", "internal/fs", "internal/revisions", "internal/streamread", "internal/commitlog", "kv/txn",
		"internal/once", "internal/budget", "ledger", "internal/listen", "kv/access", "kv/model", "node", "raft",
		"statemachine", "statemachine/image", "statemachine/btree", "statemachine/pebble", "internal/kvmachine",
		"internal/backup", "internal/fault", "internal/session", "internal/wire", "internal/logqueue",
		"internal/errcode", "internal/monitor", "internal/paging", "kv/archive", "vfs",
		"internal/export"}, ThirdParty: []string{"github.com/vmihailenco/msgpack/v5", "github.com/prometheus"},
		Tests: []string{"client", "kv/fsm"}},
	{Dir: "kv/archive", Ours: []string{"ledger", "raft", "statemachine", "internal/fs"}},
	{Dir: "kv/access", Ours: []string{"kv/model"}},
	{Dir: "kv/etcd", Ours: []string{"internal/export", "internal/replay", "ledger",
		"internal/budget", "internal/errcode", "internal/fs", "internal/monitor", "internal/service",
		"internal/kvmachine", "kv", "kv/access", "kv/model", "kv/server", "node", "raft", "secure",
		"internal/backup", "internal/listen", "internal/lockqueue", "internal/rights", "internal/wire",
		"kv/etcd/internal/roles"}, Tests: []string{"client"},
		ThirdParty: []string{"go.etcd.io/etcd/api/v3", "google.golang.org/grpc", "google.golang.org/protobuf",
			"github.com/grpc-ecosystem/grpc-gateway/v2"}},
	{Dir: "kv/etcd/internal/roles", Ours: []string{"kv/access"}, ThirdParty: []string{"go.etcd.io/etcd/api/v3"}},
	{Dir: "kv/kvtest", Ours: []string{"client", "kv", "kv/server"}},
	{Dir: "kv/mirror", Ours: []string{"kv/model", "internal/clock", "internal/fault"},
		Tests: []string{"client", "kv", "kv/coord"}, ThirdParty: []string{"github.com/google/btree"}},
	{Dir: "kv/model", Ours: []string{"internal/fault", "statemachine"}},
	{Dir: "kv/etcd/importer", Ours: []string{"kv/coord", "kv/model", "internal/fault", "internal/leasekeeper",
		"internal/paging", "internal/rights", "kv/access", "kv/etcd/internal/roles", "node"},
		Tests: []string{"kv/kvtest", "client", "kv", "kv/etcd", "kv/server"},
		ThirdParty: []string{"go.etcd.io/bbolt", "go.etcd.io/etcd/api/v3", "google.golang.org/grpc",
			"google.golang.org/protobuf"}},
	{Dir: "kv/fsm", Ours: []string{"kv/model", "node", "statemachine"}, Tests: []string{"kv"}},
	{Dir: "kv/undo", Ours: []string{"client", "kv", "kv/archive", "kv/model", "kv/watch", "ledger", "internal/export",
		"internal/fault", "internal/lockqueue", "internal/paging", "internal/replay"}},
	{Dir: "internal/replay", Ours: []string{"kv/archive", "ledger", "raft", "statemachine", "statemachine/pebble",
		"internal/kvmachine"}},
	{Dir: "kv/watch", Ours: []string{"kv/model", "statemachine"}},
	{Dir: "kv/table", Ours: []string{"kv/mirror", "kv/model", "kv/txn", "internal/msgpackscan", "internal/paging"},
		Tests: []string{"kv", "kv/coord"}, ThirdParty: []string{"github.com/vmihailenco/msgpack/v5"}},
	{Dir: "kv/stream", Ours: []string{"kv/coord", "kv/model", "kv/txn", "internal/fault", "internal/lockqueue",
		"internal/once"},
		Tests: []string{"client", "kv"}},
	{Dir: "kv/txn", Ours: []string{"kv/model", "internal/once"}, Tests: []string{"client", "kv", "kv/coord"}},
	{Dir: "kv/coord", Ours: []string{"internal/revisions", "internal/once", "kv/model", "internal/clock",
		"internal/fault", "internal/lockqueue", "internal/paging", "internal/session"},
		Tests: []string{"client", "kv"}},
	{Dir: "kv/server", Ours: []string{"internal/inspect",
		"internal/revisions", "internal/commitlog", "internal/budget",
		"internal/errcode", "internal/fault", "internal/monitor", "internal/service",
		"internal/kvmachine", "secure", "kv", "kv/access", "kv/model", "node", "ledger", "raft", "statemachine",
		"statemachine/image", "internal/fs", "internal/rights", "internal/session", "internal/wire",
		"internal/listen", "internal/logqueue", "internal/msgpackscan",
		"kv/archive", "internal/export"},
		Tests: []string{"client", "kv/coord"}, ThirdParty: []string{"github.com/prometheus"}},
	{Dir: "client", Ours: []string{"internal/inspect",
		"internal/revisions", "kv/txn", "internal/once", "internal/paging", "secure",
		"kv/access", "kv/model", "internal/fault", "internal/session", "internal/wire", "internal/clock",
		"kv/archive", "ledger", "raft"}, ThirdParty: []string{"github.com/vmihailenco/msgpack/v5"}},
	{Dir: "cmd", Ours: []string{"internal/inspect", "internal/wire",
		"internal/revisions", "internal/budget", "secure", "client", "kv", "kv/access",
		"kv/etcd", "kv/etcd/importer", "kv/coord", "kv/model", "kv/server", "node", "ledger", "raft", "snapshot",
		"statemachine", "statemachine/pebble", "internal/rights",
		"internal/backup", "internal/fault", "internal/fs", "internal/listen", "internal/paging",
		"internal/kvmachine", "internal/logqueue", "internal/msgpackscan", "internal/text", "bench",
		"internal/benchclient", "internal/fields",
		"kv/stream", "kv/undo", "kv/archive"},
		ThirdParty: []string{"github.com/spf13/cobra", "github.com/spf13/pflag", "github.com/minio/minio-go/v7",
			"filippo.io/age", "go.opentelemetry.io", "github.com/go-logr/logr", "google.golang.org/grpc",
			"go.yaml.in/yaml/v3"},
		Restricted: true},
	{Dir: "examples", Ours: []string{"client", "kv", "kv/coord", "kv/model", "kv/server", "node", "ledger",
		"ledger/topics", "raft", "snapshot", "statemachine",
		"statemachine/btree", "statemachine/pebble", "kv/stream", "kv/table", "secure"},
		ThirdParty: []string{"go.yaml.in/yaml/v3"}, Restricted: true},
	{Dir: "bench", ThirdParty: []string{"github.com/HdrHistogram/hdrhistogram-go"}, Any: true, Restricted: true},
	{Dir: "internal/benchclient", Ours: []string{"bench", "client", "kv/model", "secure"}, Restricted: true},
	{Dir: "internal/backup", Ours: []string{"kv/access", "kv/model", "internal/fault", "internal/paging",
		"internal/text",
		"internal/kvmachine", "internal/leasekeeper", "internal/lockqueue"}},
	{Dir: "internal/leasekeeper", Ours: []string{"kv/model", "internal/fault"}},
	{Dir: "internal/budget", Ours: []string{"kv/model", "raft"}},
	{Dir: "internal/commitlog", Ours: []string{"internal/revisions", "raft", "kv/model", "ledger", "node",
		"internal/budget", "internal/wire"}},
	{Dir: "internal/export", Ours: []string{"internal/fault", "internal/kvmachine", "kv/archive", "kv/model", "node",
		"raft",
		"snapshot", "statemachine/image"}},
	{Dir: "internal/fault"},
	{Dir: "internal/fs", Ours: []string{"vfs"}},
	{Dir: "vfs"},
	{Dir: "internal/logqueue"},
	{Dir: "internal/fields"},
	{Dir: "internal/clock"},
	{Dir: "internal/watchdog"},
	{Dir: "internal/harness/crosscheck", Restricted: true},
	{Dir: "internal/harness/fuzz", Restricted: true},
	{Dir: "internal/harness/tier", Restricted: true},
	{Dir: "internal/harness/interleave", Restricted: true},
	{Dir: "internal/kvmachine", Ours: []string{"internal/revisions", "internal/budget", "kv/access", "kv/model",
		"kv/watch", "node", "statemachine", "statemachine/btree", "internal/session", "internal/streamindex", "raft"},
		ThirdParty: []string{"github.com/google/btree"}},
	{Dir: "internal/inspect", Ours: []string{"kv/model", "internal/lockqueue", "internal/paging", "internal/session",
		"internal/wire"}},
	{Dir: "internal/listen"},
	{Dir: "internal/msgpackscan", ThirdParty: []string{"github.com/vmihailenco/msgpack/v5"}},
	{Dir: "internal/lockqueue", Ours: []string{"kv/model", "internal/paging"}},
	{Dir: "internal/monitor", Ours: []string{"internal/inspect",
		"internal/budget", "node", "raft", "secure", "internal/logqueue",
		"internal/wire",
		"internal/kvmachine"}, ThirdParty: []string{"github.com/prometheus"}, Tests: []string{"kv"}},
	{Dir: "internal/paging", Ours: []string{"kv/model"}},
	{Dir: "internal/errcode", Ours: []string{"kv/model", "ledger", "node", "raft", "statemachine", "internal/wire"}},
	{Dir: "internal/rights", Ours: []string{"kv/access", "kv/model", "internal/wire"}},
	{Dir: "internal/observe", Ours: []string{"kv/access", "kv/model", "node", "internal/monitor", "internal/wire"}},
	{Dir: "internal/service", Ours: []string{"internal/inspect", "internal/lockqueue", "internal/observe",
		"kv/fsm", "internal/budget", "kv", "kv/access", "kv/model", "node",
		"raft", "internal/errcode", "internal/fault",
		"internal/fs", "internal/kvmachine", "internal/monitor", "internal/rights", "internal/session",
		"internal/wire"}},
	{Dir: "internal/revisions", Ours: []string{"kv/model"}},
	{Dir: "internal/session"},
	{Dir: "internal/streamindex", Ours: []string{"raft", "internal/fs"}},
	{Dir: "internal/streamread", Ours: []string{"internal/revisions", "internal/budget", "internal/kvmachine",
		"internal/streamindex", "kv/model", "ledger", "node"},
		Tests: []string{"kv"}},
	{Dir: "internal/once", Ours: []string{"kv/model", "internal/fault", "internal/session"}},
	{Dir: "internal/text", ThirdParty: []string{"golang.org/x/text"}},
	{Dir: "internal/wire", Ours: []string{"secure", "internal/budget", "internal/listen", "internal/session",
		"kv/model"}, ThirdParty: []string{"github.com/vmihailenco/msgpack/v5"}},
	{Dir: "internal/harness/sim", Any: true, Restricted: true},
	{Dir: "internal/harness/behind", ThirdParty: []string{"github.com/stretchr/testify"}, Any: true, Restricted: true},
	{Dir: "internal/harness/chaos", ThirdParty: []string{"github.com/anishathalye/porcupine"},
		Any: true, Restricted: true},
	{Dir: "internal/harness/conformance", Any: true, Restricted: true},
	{Dir: "internal/harness/lint", Restricted: true},
}

// ForTests is what tests and conformance kits may import in addition to their component's dependencies.
var ForTests = Component{
	Ours: []string{"internal/harness/sim", "internal/harness/behind", "internal/fs", "internal/harness/fuzz",
		"internal/harness/interleave", "statemachine", "statemachine/image", "statemachine/btree",
		"statemachine/pebble", "statemachine/smtest"},
	// The kit is the same for all; goleak and the like would be listed here. Porcupine is the
	// reference for internal/harness/sim/check.
	ThirdParty: []string{"github.com/stretchr/testify", "github.com/anishathalye/porcupine"},
}

// isKit reports whether a directory is a conformance kit, which is test code although its file
// names do not end in _test.go.
func isKit(dir string) bool { return strings.HasSuffix(path.Base(dir), "test") }

// within reports whether p is prefix or lies below it.
func within(p, prefix string) bool { return p == prefix || strings.HasPrefix(p, prefix+"/") }

// componentOf returns the component of a directory: the one with the longest Dir.
func componentOf(dir string) *Component {
	var found *Component
	for i, r := range Components {
		if within(dir, r.Dir) && (found == nil || len(r.Dir) > len(found.Dir)) {
			found = &Components[i]
		}
	}
	return found
}

// below returns the components that r may import, directly or transitively.
func (r *Component) below() []string {
	var all []string
	for todo := slices.Clone(r.Ours); len(todo) > 0; todo = todo[1:] {
		if slices.Contains(all, todo[0]) {
			continue
		}
		all = append(all, todo[0])
		todo = append(todo, componentOf(todo[0]).Ours...)
	}
	return all
}

// ForbiddenImports finds the imports that Components does not allow, and directories that belong to
// no component.
func (t *Tree) ForbiddenImports() []Finding {
	var found []Finding
	for _, p := range t.Packages {
		room := componentOf(p.Dir)
		if room == nil {
			found = append(found, Finding{p.Dir, 0,
				"belongs to no component; move it into one, or add one in internal/harness/lint/rooms.go"})
			continue
		}
		for _, f := range p.Files {
			for _, i := range f.Imports {
				if why := t.refuses(room, f.Test || isKit(p.Dir), p.Dir, i.Path); why != "" {
					found = append(found, Finding{f.Path, i.Line, why})
				}
			}
		}
	}
	return found
}

// refuses returns why a component may not import a path, or "" if it may.
func (t *Tree) refuses(room *Component, test bool, dir, imported string) string {
	if imported == t.Module {
		imported = t.Module + "/."
	}
	target, ours := strings.CutPrefix(imported, t.Module+"/")
	if !ours {
		return room.refusesThirdParty(test, imported)
	}
	other := componentOf(target)
	switch {
	case other == nil:
		return fmt.Sprintf("imports %s, which belongs to no component", target)
	case test && (isKit(target) || slices.Contains(ForTests.Ours, other.Dir) ||
		slices.Contains(room.below(), other.Dir)):
		return ""
	case test && slices.Contains(room.Tests, other.Dir):
		return ""
	case isKit(target) && !test && !room.Restricted:
		return fmt.Sprintf("imports the conformance kit %s; only tests may", target)
	case other == room || room.Any:
		return ""
	case other.Restricted && !(room.Restricted && slices.Contains(room.Ours, other.Dir)):
		return fmt.Sprintf("imports %s, which is there for tests and programs and is imported by nobody else", target)
	case !slices.Contains(room.Ours, other.Dir):
		return fmt.Sprintf("the import %s → %s is not allowed (docs/architecture.md, "+
			"internal/harness/lint/rooms.go); %s may import %s",
			room.Dir, other.Dir, room.Dir, list(room.Ours))
	}
	return ""
}

// refusesThirdParty returns why a component may not import a third-party package.
func (r *Component) refusesThirdParty(test bool, imported string) string {
	first, _, _ := strings.Cut(imported, "/")
	if imported == "C" {
		return "uses cgo; the module is pure Go"
	}
	if imported == "net/http/pprof" || imported == "expvar" || strings.HasSuffix(imported, "/promauto") {
		return fmt.Sprintf("imports %s, which registers pages or metrics globally", imported)
	}
	if !strings.Contains(first, ".") {
		return "" // the standard library
	}
	allowed := slices.Clone(r.ThirdParty)
	if test {
		allowed = append(allowed, ForTests.ThirdParty...)
		for _, b := range r.below() {
			allowed = append(allowed, componentOf(b).ThirdParty...)
		}
	}
	if r.Any {
		for _, other := range Components {
			allowed = append(allowed, other.ThirdParty...)
		}
	}
	if slices.ContainsFunc(allowed, func(prefix string) bool { return within(imported, prefix) }) {
		return ""
	}
	return fmt.Sprintf("%s may not import %s; outside the standard library it may import %s",
		r.Dir, imported, list(allowed))
}

func list(names []string) string {
	if len(names) == 0 {
		return "nothing"
	}
	return strings.Join(names, ", ")
}
