package main

import (
	"errors"
	"go/ast"
	"go/parser"
	"go/token"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

const module = "github.com/ledgerkv/ledgerkv/"

var testName = regexp.MustCompile(`^(Test|Fuzz|Example)`)

// workspaceRoot returns the nearest directory at or above the working directory that has a go.work.
func workspaceRoot() (string, error) {
	dir, err := os.Getwd()
	if err != nil {
		return "", err
	}
	for ; dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
		if _, err := os.Stat(filepath.Join(dir, "go.work")); err == nil {
			return dir, nil
		}
	}
	return "", errors.New("expected a go.work in or above the working directory")
}

// bubbledTests returns the tests in dir that may reach synctest.Test.
func bubbledTests(root, dir string) (bubbled []string, err error) {
	g := graph{root: root, users: map[string][]string{}, loaded: map[string]bool{}, tests: map[string]string{}}
	if err := g.load(dir, true); err != nil {
		return nil, err
	}
	reached := map[string]bool{}
	for queue := []string{"synctest.Test"}; len(queue) > 0; queue = queue[1:] {
		if !reached[queue[0]] {
			reached[queue[0]] = true
			queue = append(queue, g.users[queue[0]]...)
		}
	}
	for _, qualified := range slices.Sorted(maps.Keys(g.tests)) {
		if reached[qualified] {
			bubbled = append(bubbled, g.tests[qualified])
		}
	}
	return bubbled, nil
}

// graph records which declarations mention which names. A function or variable is named "package.name",
// and a method "package..name". Without type information, a selector counts as every method of that
// name in the file's own package and in those that the file imports.
type graph struct {
	root   string
	users  map[string][]string
	loaded map[string]bool
	tests  map[string]string // from the qualified name to the plain one
}

// load adds the package in dir, and the test kits that it imports.
func (g *graph) load(dir string, withTests bool) error {
	paths, err := filepath.Glob(filepath.Join(dir, "*.go"))
	if err != nil {
		return err
	}
	for _, path := range paths {
		isTest := strings.HasSuffix(path, "_test.go")
		if isTest && !withTests {
			continue
		}
		file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
		if err != nil {
			return err
		}
		imports, err := g.loadImports(file)
		if err != nil {
			return err
		}
		g.addFile(file, imports, isTest)
	}
	return nil
}

// loadImports loads the test kits that a file imports. It returns the names of all imported packages,
// by their names in the file.
func (g *graph) loadImports(file *ast.File) (map[string]string, error) {
	names := map[string]string{}
	for _, spec := range file.Imports {
		path := strings.Trim(spec.Path.Value, `"`)
		local := filepath.Base(path)
		if spec.Name != nil {
			local = spec.Name.Name
		}
		names[local] = filepath.Base(path)
		dir, ours := strings.CutPrefix(path, module)
		isKit := strings.HasPrefix(dir, "internal/harness/") || strings.HasSuffix(dir, "test")
		if ours && isKit && !g.loaded[dir] {
			g.loaded[dir] = true
			if err := g.load(filepath.Join(g.root, dir), false); err != nil {
				return nil, err
			}
		}
	}
	return names, nil
}

func (g *graph) addFile(file *ast.File, imports map[string]string, isTest bool) {
	prefix := file.Name.Name + "."
	var add func(user string, body ast.Node)
	add = func(user string, body ast.Node) {
		use := func(name string) { g.users[name] = append(g.users[name], user) }
		ast.Inspect(body, func(n ast.Node) bool {
			switch n := n.(type) {
			case *ast.Ident:
				use(prefix + n.Name)
			case *ast.SelectorExpr:
				if x, ok := n.X.(*ast.Ident); ok && imports[x.Name] != "" {
					use(imports[x.Name] + "." + n.Sel.Name)
				}
				use(prefix + "." + n.Sel.Name)
				for _, imported := range imports {
					use(imported + ".." + n.Sel.Name)
				}
				add(user, n.X)
				return false
			}
			return true
		})
	}
	ast.Inspect(file, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.ValueSpec:
			for _, name := range n.Names {
				add(prefix+name.Name, n)
			}
		case *ast.FuncDecl:
			name := n.Name.Name
			if n.Body == nil {
				break
			}
			if n.Recv != nil {
				add(prefix+"."+name, n.Body)
				break
			}
			add(prefix+name, n.Body)
			if isTest && testName.MatchString(name) && name != "TestMain" {
				g.tests[prefix+name] = name
			}
		default:
			return true
		}
		return false
	})
}
