package lint

import (
	"fmt"
	"go/ast"
	"path"
	"regexp"
	"slices"
	"strings"
)

// familyMap is the file whose comments sort the files of its package into families.
const familyMap = "node/doc.go"

// familyLine matches the first line of a family in the map: its name, and then the prefixes of its files.
var familyLine = regexp.MustCompile(`^//\t\w+: ([a-z_ ]+)$`)

// Families finds the files of package node that belong to no family of its map, and the map's prefixes that have no
// file. Tests need no family.
func (t *Tree) Families() []Finding {
	var files []*File
	var prefixes []string
	for _, p := range t.Packages {
		for _, f := range p.code() {
			if f.Path == familyMap {
				prefixes = familyPrefixes(f.AST)
			} else if p.Dir == path.Dir(familyMap) {
				files = append(files, f)
			}
		}
	}
	var found []Finding
	for _, f := range files {
		if !slices.ContainsFunc(prefixes, f.hasPrefix) {
			found = append(found, Finding{f.Path, 0, "belongs to no family; rename it, or add it to " + familyMap})
		}
	}
	for _, prefix := range prefixes {
		if !slices.ContainsFunc(files, func(f *File) bool { return f.hasPrefix(prefix) }) {
			found = append(found, Finding{familyMap, 0, fmt.Sprintf("lists %s, which has no file; remove it", prefix)})
		}
	}
	return found
}

func familyPrefixes(f *ast.File) (prefixes []string) {
	for _, group := range f.Comments {
		for _, c := range group.List {
			if m := familyLine.FindStringSubmatch(c.Text); m != nil {
				prefixes = append(prefixes, strings.Fields(m[1])...)
			}
		}
	}
	return prefixes
}

// hasPrefix reports whether the file's name is prefix, or begins with it and an underscore.
func (f *File) hasPrefix(prefix string) bool {
	return strings.HasPrefix(strings.TrimSuffix(path.Base(f.Path), ".go")+"_", prefix+"_")
}
