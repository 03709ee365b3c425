package lint

import (
	"fmt"
	"path"
	"slices"
	"strings"
)

// ForbiddenImports finds imports that break a rule of layers.go, that need cgo, or that have global
// side effects. Test code is exempt from the layers.
func (t *Tree) ForbiddenImports() []Finding {
	var found []Finding
	for _, p := range t.Packages {
		for _, f := range p.Files {
			for _, i := range f.Imports {
				to, standard := t.shortPath(i.Path)
				var rule string
				switch {
				case i.Path == "C":
					rule = "the module is pure Go"
				case i.Path == "net/http/pprof" || i.Path == "expvar" || strings.HasSuffix(i.Path, "/promauto"):
					rule = "nothing may register pages or metrics globally"
				case !standard && !f.Test && !isTestCode(p.Dir):
					rule = importRule(p.Dir, to)
				}
				if rule != "" {
					found = append(found, Finding{f.Path, i.Line, fmt.Sprintf("imports %s, but %s", to, rule)})
				}
			}
		}
	}
	return found
}

// Linked finds packages that break a rule of layers.go through any chain of imports, on any platform.
func (t *Tree) Linked() []Finding {
	imports := t.importGraph()
	var found []Finding
	for _, p := range t.Packages {
		if isTestCode(p.Dir) {
			continue
		}
		chains := map[string]string{p.Dir: p.Dir}
		for queue := []string{p.Dir}; len(queue) > 0; queue = queue[1:] {
			for _, to := range imports[queue[0]] {
				if chains[to] != "" {
					continue
				}
				chains[to] = chains[queue[0]] + " → " + to
				if rule := linkRule(p.Dir, to); rule != "" {
					found = append(found, Finding{p.Dir, 0, fmt.Sprintf("links %s (%s), but %s", to, chains[to], rule)})
					continue
				}
				queue = append(queue, to)
			}
		}
	}
	return found
}

// importGraph returns what each package imports from outside the standard library, without its tests.
func (t *Tree) importGraph() map[string][]string {
	imports := map[string][]string{}
	for _, p := range t.Packages {
		for _, f := range p.code() {
			for _, i := range f.Imports {
				if to, standard := t.shortPath(i.Path); !standard && !slices.Contains(imports[p.Dir], to) {
					imports[p.Dir] = append(imports[p.Dir], to)
				}
			}
		}
	}
	return imports
}

// shortPath returns the directory of one of our packages, or the import path of any other. It also
// reports whether the package is in the standard library.
func (t *Tree) shortPath(imported string) (short string, standard bool) {
	if within(imported, t.Module) {
		return path.Join(".", strings.TrimPrefix(imported, t.Module)), false
	}
	return imported, !isThirdParty(imported)
}
