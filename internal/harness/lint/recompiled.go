package lint

import (
	"fmt"
	"slices"
	"strings"
)

// mayRecompile lists, by package, the dependents that its external tests may import although it has
// in-package tests. What those dependents link is allowed too.
var mayRecompile = map[string][]string{
	"kv":         {"kv/kvtest"}, // The tests of starting over need export_test.go.
	"kv/archive": {"kv"},        // Its examples have to be here to appear in the documentation.
	"kv/table":   {"kv/kvtest"}, // The tests of the key encoding need unexported names.

	"internal/host/archiver": {"kv/kvtest"},            // The last backup can be tested only in a cluster.
	"internal/host/engines":  {"kv/kvtest", "kv/undo"}, // The tests of checkpoints need export_test.go.

	// These parts of a node work only in a whole one.
	"internal/node/admission":  {"internal/node/clustertest"},
	"internal/node/controller": {"internal/node/clustertest"},
	"internal/node/joining":    {"internal/node/clustertest"},
	"internal/node/replica":    {"internal/node/clustertest"},
}

// Recompiled finds tests that make Go compile other packages a second time. In-package tests turn a
// package into a variant, and each of its dependents that the external tests link is compiled again
// for that variant. A test kit alone is small enough to be allowed.
func (t *Tree) Recompiled() []Finding {
	imports := t.importGraph()
	links := map[string][]string{}
	for _, p := range t.Packages {
		links[p.Dir] = reachable(imports, p.Dir)
	}
	var found []Finding
	for _, p := range t.Packages {
		inPackage := slices.IndexFunc(p.Files, func(f *File) bool { return f.Test && f.AST.Name.Name == p.Name })
		if inPackage < 0 {
			continue
		}
		allowed := reachable(imports, mayRecompile[p.Dir]...)
		isCheap := func(dir string) bool {
			return dir == p.Dir || isKit(dir) || slices.Contains(allowed, dir) || !slices.Contains(links[dir], p.Dir)
		}
		for _, f := range p.Files {
			if !f.Test {
				continue
			}
			for _, i := range f.Imports {
				to, _ := t.shortPath(i.Path)
				again := slices.DeleteFunc(slices.Clone(links[to]), isCheap)
				if len(again) > 0 {
					found = append(found, Finding{f.Path, i.Line, fmt.Sprintf(
						"makes Go compile %s again, because %s is an in-package test; see docs/internals/testing.md",
						strings.Join(again, ", "), p.Files[inPackage].Path)})
				}
			}
		}
	}
	return found
}

// reachable returns the roots and all that they import, directly or not.
func reachable(imports map[string][]string, roots ...string) []string {
	all := slices.Clone(roots)
	for i := 0; i < len(all); i++ {
		for _, to := range imports[all[i]] {
			if !slices.Contains(all, to) {
				all = append(all, to)
			}
		}
	}
	return all
}
