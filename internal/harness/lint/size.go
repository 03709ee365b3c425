package lint

import (
	"fmt"
	"go/ast"
)

const (
	// maxFileLines is the length beyond which a file has to be split.
	maxFileLines = 600
	// longFunctionLines is the length beyond which a function is worth a second look.
	longFunctionLines = 70
)

// Lengths finds files that are too long.
func (t *Tree) Lengths() []Finding {
	var found []Finding
	for _, p := range t.Packages {
		for _, f := range p.Files {
			if f.Lines > maxFileLines {
				found = append(found, Finding{f.Path, 0,
					fmt.Sprintf("has %d lines, at most %d are allowed; split it by ideas", f.Lines, maxFileLines)})
			}
		}
	}
	return found
}

// LongFunctions finds functions that may read better in parts. Its findings are advice, not failures.
func (t *Tree) LongFunctions() []Finding {
	var found []Finding
	for _, p := range t.Packages {
		for _, f := range p.Files {
			for _, decl := range f.AST.Decls {
				fn, ok := decl.(*ast.FuncDecl)
				if !ok {
					continue
				}
				if lines := t.line(fn.End()) - t.line(fn.Pos()) + 1; lines > longFunctionLines {
					found = append(found, Finding{f.Path, t.line(fn.Pos()),
						fmt.Sprintf("%s has %d lines; consider splitting it", funcName(fn), lines)})
				}
			}
		}
	}
	return found
}

// funcName returns Name or Type.Name.
func funcName(fn *ast.FuncDecl) string {
	if recv := receiver(fn); recv != "" {
		return recv + "." + fn.Name.Name
	}
	return fn.Name.Name
}

// receiver returns the name of a method's type, "" for a function.
func receiver(fn *ast.FuncDecl) string {
	if fn.Recv == nil || len(fn.Recv.List) == 0 {
		return ""
	}
	return typeName(fn.Recv.List[0].Type)
}

// typeName returns the last name in a type expression: Type for *Type, Type[K] and pkg.Type.
func typeName(expr ast.Expr) string {
	switch e := expr.(type) {
	case *ast.Ident:
		return e.Name
	case *ast.StarExpr:
		return typeName(e.X)
	case *ast.IndexExpr:
		return typeName(e.X)
	case *ast.IndexListExpr:
		return typeName(e.X)
	case *ast.SelectorExpr:
		return e.Sel.Name
	case *ast.ParenExpr:
		return typeName(e.X)
	}
	return ""
}
