package lint

import (
	"fmt"
	"go/ast"
	"path"
	"strings"
)

// Exposed finds internal types in the exported API of public packages: users can't name or
// construct them, and they could never change again.
func (t *Tree) Exposed() []Finding {
	var found []Finding
	for _, p := range t.Packages {
		if p.Name == "main" || isInternal(p.Dir) || within(p.Dir, "examples") {
			continue
		}
		for _, f := range p.code() {
			internal := internalImports(f.AST)
			for _, decl := range f.AST.Decls {
				inspectAPI(decl, func(s *ast.SelectorExpr) {
					if pkg, ok := s.X.(*ast.Ident); ok && internal[pkg.Name] {
						text := fmt.Sprintf("the public API has the internal type %s.%s; use a public one", pkg, s.Sel)
						found = append(found, Finding{f.Path, t.line(s.Pos()), text})
					}
				})
			}
		}
	}
	return found
}

func isInternal(dir string) bool { return strings.Contains("/"+dir+"/", "/internal/") }

// internalImports returns the names under which a file imports internal packages.
func internalImports(f *ast.File) map[string]bool {
	names := map[string]bool{}
	for _, spec := range f.Imports {
		switch imported := strings.Trim(spec.Path.Value, `"`); {
		case !isInternal(imported):
		case spec.Name != nil:
			names[spec.Name.Name] = true
		default:
			names[path.Base(imported)] = true
		}
	}
	return names
}

// inspectAPI calls visit for each qualified name in the exported part of a declaration.
// It skips function bodies and the values of constants and variables.
func inspectAPI(root ast.Node, visit func(*ast.SelectorExpr)) {
	ast.Inspect(root, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.SelectorExpr:
			visit(n)
		case *ast.FuncDecl:
			if n.Name.IsExported() && (n.Recv == nil || isExportedType(n.Recv.List[0].Type)) {
				inspectAPI(n.Type, visit)
			}
			return false
		case *ast.TypeSpec:
			return n.Name.IsExported()
		case *ast.ValueSpec:
			if n.Type != nil && anyExported(n.Names) {
				inspectAPI(n.Type, visit)
			}
			return false
		case *ast.StructType:
			inspectMembers(n.Fields, visit)
			return false
		case *ast.InterfaceType:
			inspectMembers(n.Methods, visit)
			return false
		}
		return true
	})
}

// inspectMembers inspects the exported and the embedded members of a struct or an interface.
func inspectMembers(members *ast.FieldList, visit func(*ast.SelectorExpr)) {
	for _, m := range members.List {
		if m.Names == nil || anyExported(m.Names) {
			inspectAPI(m.Type, visit)
		}
	}
}

func anyExported(names []*ast.Ident) bool {
	for _, name := range names {
		if name.IsExported() {
			return true
		}
	}
	return false
}

// isExportedType reports whether the type of a receiver is exported.
func isExportedType(receiver ast.Expr) bool {
	for n := range ast.Preorder(receiver) {
		if name, ok := n.(*ast.Ident); ok {
			return name.IsExported()
		}
	}
	return false
}
