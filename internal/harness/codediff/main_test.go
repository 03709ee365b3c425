package main

import "testing"

func TestOnlyChangesToTheBuildCount(t *testing.T) {
	const p = "package p\n"
	for _, test := range []struct {
		name, before, after string
		want                bool
	}{
		{"comment.go", p + "var A = 1\n", p + "\n// A is one.\nvar A = /* yes */ 1 // one\n", false},
		{"body.go", p + "func f() { g(1) }", p + "func f() {\ng(\n1, // one\n)\n}\n", false},
		{"doc.go", "", "// Package p is new.\n" + p, false},
		{"a_test.go", p, p + "var A = 1", false},
		{"kv/go.mod", "require a v1.0.0 // indirect\n", "// Why.\nrequire a v1.0.0\n", false},
		{"go.mod", "require a v1.0.0\n", "require a v1.0.1\n", true},
		{"operator.go", p + "var A = b < c", p + "var A = b <= c", true},
		{"string.go", p + "var A = `\n// a\n`", p + "var A = `\n// b\n`", true},
		{"statements.go", p + "func f() { return g() }", p + "func f() { return\ng() }", true},
		{"constraint.go", p + "var A = 1", "//go:build linux\n\n" + p + "var A = 1", true},
		{"embed.go", p + "//go:embed a\nvar A string", p + "//go:embed b\nvar A string", true},
		{"deleted.go", p + "var A = 1", "", true},
		{"unterminated.go", p, p + "/*", true},
		{"a.s", "RET", "NOP", true},
	} {
		if got := differs(test.name, test.before, test.after); got != test.want {
			t.Errorf("%s: differs returned %t, expected %t", test.name, got, test.want)
		}
	}
}
