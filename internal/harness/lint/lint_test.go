package lint_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/harness/lint"
)

// TestTheTree applies every rule to the module.
func TestTheTree(t *testing.T) {
	t.Parallel()
	root, err := filepath.Abs("../../..")
	require.NoError(t, err)
	tree, err := lint.Load(root)
	require.NoError(t, err)
	require.Equal(t, "github.com/ledgerkv/ledgerkv", tree.Module)
	require.Greater(t, len(tree.Packages), 5)
	for name, rule := range rules {
		t.Run(name, func(t *testing.T) {
			found, err := rule(tree)
			require.NoError(t, err)
			for _, f := range found {
				if name == "LongFunctions" {
					t.Log("advice:", f)
				} else {
					t.Error(f)
				}
			}
		})
	}
}

// TestConditionsOutsideTheWorkspace covers the modules that have a go.work of their own, which Load skips.
func TestConditionsOutsideTheWorkspace(t *testing.T) {
	t.Parallel()
	for _, pattern := range []string{"bench/*/go.work", "interop/*/go.work", "interop/*/*/go.work"} {
		workspaces, err := filepath.Glob("../../../" + pattern)
		require.NoError(t, err)
		require.NotEmpty(t, workspaces, pattern)
		for _, name := range workspaces {
			tree, err := lint.Load(filepath.Dir(name))
			require.NoError(t, err)
			for _, f := range tree.Conditions() {
				t.Errorf("%s/%s", tree.Root, f)
			}
		}
	}
}

// rules are all rules by name.
var rules = map[string]func(*lint.Tree) ([]lint.Finding, error){
	"ForbiddenImports": func(t *lint.Tree) ([]lint.Finding, error) { return t.ForbiddenImports(), nil },
	"Purity":           func(t *lint.Tree) ([]lint.Finding, error) { return t.Purity(), nil },
	"Lengths":          func(t *lint.Tree) ([]lint.Finding, error) { return t.Lengths(), nil },
	"Comments":         func(t *lint.Tree) ([]lint.Finding, error) { return t.Comments(), nil },
	"Conventions":      func(t *lint.Tree) ([]lint.Finding, error) { return t.Conventions(), nil },
	"Conditions":       func(t *lint.Tree) ([]lint.Finding, error) { return t.Conditions(), nil },
	"Names":            func(t *lint.Tree) ([]lint.Finding, error) { return t.Names(), nil },
	"Exposed":          func(t *lint.Tree) ([]lint.Finding, error) { return t.Exposed(), nil },
	"PageNames":        (*lint.Tree).PageNames,
	"Sections":         (*lint.Tree).Sections,
	"Snippets":         (*lint.Tree).Snippets,
	"Linked":           func(t *lint.Tree) ([]lint.Finding, error) { return t.Linked(), nil },
	"Recompiled":       func(t *lint.Tree) ([]lint.Finding, error) { return t.Recompiled(), nil },
	"LongFunctions":    func(t *lint.Tree) ([]lint.Finding, error) { return t.LongFunctions(), nil },
}

// TestTheRulesBite runs each rule on small trees, with cases that it must report and cases that it
// must accept.
func TestTheRulesBite(t *testing.T) {
	t.Parallel()
	for _, test := range bites {
		t.Run(test.rule+"/"+strings.ReplaceAll(test.name, " ", "_"), func(t *testing.T) {
			t.Parallel()
			found, err := rules[test.rule](grow(t, test.files))
			require.NoError(t, err)
			got := []string{}
			for _, f := range found {
				got = append(got, f.String())
			}
			require.Len(t, got, len(test.want), "%s", strings.Join(got, "\n"))
			for i, want := range test.want {
				require.Contains(t, got[i], want)
			}
		})
	}
}

// grow writes a module and loads it.
func grow(t *testing.T, files map[string]string) *lint.Tree {
	t.Helper()
	root := t.TempDir()
	plant(t, root, "go.mod", "module m.org/m\n\ngo 1.26\n")
	for name, text := range files {
		plant(t, root, name, text)
	}
	tree, err := lint.Load(root)
	require.NoError(t, err)
	return tree
}

func plant(t *testing.T, root, name, text string) {
	t.Helper()
	name = filepath.Join(root, filepath.FromSlash(name))
	require.NoError(t, os.MkdirAll(filepath.Dir(name), 0o700))
	require.NoError(t, os.WriteFile(name, []byte(text), 0o600))
}

func TestLoad(t *testing.T) {
	t.Parallel()
	tree := grow(t, map[string]string{
		"raft/raft.go":          "package raft\n",
		"raft/raft_test.go":     "package raft_test\n",
		"only/only_test.go":     "package only_test\n",
		"raft/testdata/x.go":    "not Go",
		"vendor/x/x.go":         "not Go",
		".git/x.go":             "not Go",
		"_old/x.go":             "not Go",
		"cmd/x/go.mod":          "module m.org/m/cmd/x\n",
		"cmd/x/x.go":            "package main\n",
		"bench/peers/go.work":   "use .\n",
		"bench/peers/x.go":      "not Go",
		"docs/adr/0001-page.md": "",
	})
	var dirs []string
	for _, p := range tree.Packages {
		dirs = append(dirs, p.Dir+" "+p.Name)
	}
	require.Equal(t, []string{"cmd/x main", "only ", "raft raft"}, dirs)
	require.Equal(t, []string{"docs/adr/0001-page.md"}, tree.Pages)

	_, err := lint.Load(t.TempDir())
	require.ErrorIs(t, err, os.ErrNotExist, "no go.mod")
	root := t.TempDir()
	plant(t, root, "go.mod", "go 1.26\n")
	_, err = lint.Load(root)
	require.ErrorContains(t, err, "expected a module line")
	plant(t, root, "go.mod", "module m\n")
	plant(t, root, "a.go", "package")
	_, err = lint.Load(root)
	require.ErrorContains(t, err, "a.go:1")
}
