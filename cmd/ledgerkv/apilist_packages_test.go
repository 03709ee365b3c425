//go:build api

package main

import (
	"bytes"
	"encoding/json"
	"go/importer"
	"go/token"
	"go/types"
	"io"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// listedPackage is a package as go list describes it.
type listedPackage struct {
	ImportPath, Name, Dir, Export string
	GoFiles                       []string
}

func (p listedPackage) name() string {
	return strings.TrimPrefix(p.ImportPath, "github.com/ledgerkv/ledgerkv/")
}

func (p listedPackage) isImportable() bool {
	return p.Name != "main" && len(p.GoFiles) > 0 && !strings.Contains(p.ImportPath+"/", "/internal/")
}

func (p listedPackage) isProduct() bool {
	contains := func(dir string) bool { return strings.HasPrefix(p.name()+"/", dir) }
	return !slices.ContainsFunc([]string{"bench/", "examples/", "internal/harness/"}, contains)
}

// listPackages runs go list with the given flags and patterns.
func listPackages(t *testing.T, args ...string) (packages []listedPackage) {
	args = append([]string{"list", "-json=ImportPath,Name,Dir,Export,GoFiles"}, args...)
	command := exec.CommandContext(t.Context(), "go", args...)
	command.Stderr = os.Stderr
	out, err := command.Output()
	require.NoError(t, err)
	for decoder := json.NewDecoder(bytes.NewReader(out)); decoder.More(); {
		var p listedPackage
		require.NoError(t, decoder.Decode(&p))
		packages = append(packages, p)
	}
	return packages
}

// addPackages adds the exported names of the packages that another module can import. It reads the compiler's
// export data, which is usually in the build cache.
func (l *apiList) addPackages(t *testing.T, packages []listedPackage) {
	args := []string{"-export"}
	for _, p := range packages {
		if p.isImportable() {
			args = append(args, p.ImportPath)
		}
	}
	for _, p := range listPackages(t, args...) {
		open := func(string) (io.ReadCloser, error) { return os.Open(p.Export) }
		pkg, err := importer.ForCompiler(token.NewFileSet(), "gc", open).Import(p.ImportPath)
		require.NoError(t, err)
		api := packageAPI{pkg: pkg}
		for _, name := range pkg.Scope().Names() {
			if token.IsExported(name) {
				api.addObject(pkg.Scope().Lookup(name))
			}
		}
		for _, line := range api.lines {
			l.add("pkg %s, %s", p.name(), line)
		}
	}
}

// packageAPI collects the lines of one package.
type packageAPI struct {
	pkg   *types.Package
	lines apiList
}

func (a *packageAPI) format(t types.Type) string {
	return types.TypeString(t, func(other *types.Package) string {
		if other == a.pkg {
			return ""
		}
		return other.Name()
	})
}

func (a *packageAPI) signature(t types.Type) string { return strings.TrimPrefix(a.format(t), "func") }

func (a *packageAPI) addObject(object types.Object) {
	switch object := object.(type) {
	case *types.Const:
		a.lines.add("const %s %s = %s", object.Name(), a.format(object.Type()), object.Val().ExactString())
	case *types.Var:
		a.lines.add("var %s %s", object.Name(), a.format(object.Type()))
	case *types.Func:
		a.lines.add("func %s%s", object.Name(), a.signature(object.Type()))
	case *types.TypeName:
		a.addType(object)
	}
}

// addType adds a type with its fields and methods. Those behind an alias count too, because users reach them even
// if they are declared in an internal package.
func (a *packageAPI) addType(object *types.TypeName) {
	t := types.Unalias(object.Type())
	_, isStruct := t.Underlying().(*types.Struct)
	switch name := a.format(object.Type()); {
	case object.IsAlias():
		a.lines.add("type %s = %s", name, a.format(t))
	case isStruct:
		a.lines.add("type %s struct", name)
	case types.IsInterface(t):
		a.lines.add("type %s interface", name)
	default:
		a.lines.add("type %s %s", name, a.format(t.Underlying()))
	}
	a.addFields(object.Name(), t, map[types.Type]bool{})
	ofValue := types.NewMethodSet(t)
	for method := range ofValue.Methods() {
		a.addMethod(object.Name(), method)
	}
	for method := range types.NewMethodSet(types.NewPointer(t)).Methods() {
		if ofValue.Lookup(method.Obj().Pkg(), method.Obj().Name()) == nil {
			a.addMethod("*"+object.Name(), method)
		}
	}
}

func (a *packageAPI) addMethod(receiver string, method *types.Selection) {
	if method.Obj().Exported() {
		a.lines.add("method (%s) %s%s", receiver, method.Obj().Name(), a.signature(method.Type()))
	}
}

// addFields adds the exported fields of a struct, including those of the structs that it embeds.
func (a *packageAPI) addFields(owner string, t types.Type, seen map[types.Type]bool) {
	if pointer, ok := t.Underlying().(*types.Pointer); ok {
		t = pointer.Elem()
	}
	fields, ok := t.Underlying().(*types.Struct)
	if !ok || seen[fields] {
		return
	}
	seen[fields] = true
	for field := range fields.Fields() {
		if field.Exported() {
			a.lines.add("field %s.%s %s", owner, field.Name(), a.format(field.Type()))
		}
		if field.Embedded() {
			a.addFields(owner, field.Type(), seen)
		}
	}
}
