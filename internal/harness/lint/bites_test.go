package lint_test

import "strings"

// bite is a tree and what a rule is to find in it, in order.
type bite struct {
	rule, name string
	files      map[string]string
	want       []string
}

// imports is a file of a package that imports paths of the module, or, with a dot in the first
// part, of others.
func imports(pkg string, paths ...string) string {
	text := "package " + pkg + "\n"
	for _, p := range paths {
		if first, _, _ := strings.Cut(p, "/"); !strings.Contains(first, ".") && first != "std:" {
			p = "m.org/m/" + p
		}
		text += "import _ \"" + strings.TrimPrefix(p, "std:/") + "\"\n"
	}
	return text
}

var bites = []bite{
	{"Recompiled", "dependents of a package with in-package tests", map[string]string{
		"kv/a.go":               imports("kv", "mixed", "external", "kv/archive"),
		"kv/server/a.go":        imports("server", "kv"),
		"kv/server/in_test.go":  imports("server"),
		"kv/server/x_test.go":   imports("server_test", "kv/server", "kv/kvtest"),
		"kv/kvtest/a.go":        imports("kvtest", "kv/server"),
		"kv/archive/in_test.go": imports("archive"),
		"kv/archive/x_test.go":  imports("archive_test", "kv", "kv/server"),
		"external/a.go":         imports("external"),
		"external/x_test.go":    imports("external_test", "kv/kvtest"),
		"mixed/in_test.go":      imports("mixed"),
		"mixed/x_test.go":       imports("mixed_test", "mixed", "external", "kv/kvtest"),
	}, []string{
		"kv/archive/x_test.go:3: makes Go compile kv/server again",
		"mixed/x_test.go:4: makes Go compile kv/server, kv again, because mixed/in_test.go",
	}},
	{"Conditions", "mixed operators", map[string]string{
		"kv/a.go": `package kv
var _ = a && b || c
var _ = f(a || b || c && d)
var _ = a && (b || c && !d)
var _ = (a && b) || !(c && d) || f(a && b)
var _ = a && b && (c || d)
`,
	}, []string{"kv/a.go:2: mixes && and ||; put parentheses around a && b", "a.go:3:", "a.go:4:"}},
	{"Conditions", "hidden statements", map[string]string{
		"kv/a.go": `package kv
func f() {
	if r.state = 1; r.empty {}
	if n++; done {}
	if g(); done {}
	switch { default: if n += 2; done {} }
	select { default: if c <- 1; done {} }
}
`,
	}, []string{"kv/a.go:3: the condition names nothing", "a.go:4:", "a.go:5:", "a.go:6:", "a.go:7:"}},
	{"Conditions", "statements that are used or can't move", map[string]string{
		"kv/a.go": `package kv
func f() {
	if n, r.err = g(); r.err != nil {}
	if m[k]++; m[k] > 1 {}
	if n := g(); done {} else if n = 1; late {}
again:
	if n++; done { goto again }
}
`,
	}, nil},
	{"Conditions", "tests and listed files", map[string]string{
		"raft/a_test.go": "package raft\nvar _ = a && b || c\n",
		"raft/core.go":   "package raft\nvar _ = a && b || c\n",
		"raft/new.go":    "package raft\nvar _ = a && b || c\n",
	}, []string{"raft/new.go:2:"}},
	{"Exposed", "internal types in the API", map[string]string{
		"kv/a.go": `package kv
import "m.org/m/internal/base/fs"
func Open(fs.FS) {}
type T struct {
	Field func(name string) []fs.File
	hidden fs.FS
}
func (*T) Method() fs.FS { return fs.OS }
type Alias = fs.FS
type I interface{ fs.FS }
var V fs.FS
var Err = fs.ErrNoSpace
type t struct{ Field fs.FS }
func (*t) Method(fs.FS) {}
`,
		"internal/x/a.go": "package x\nimport \"m.org/m/internal/base/fs\"\nfunc Open(fs.FS) {}\n",
	}, []string{"kv/a.go:3: the public API has the internal type fs.FS", "a.go:5:", "a.go:8:", "a.go:9:", "a.go:10:", "a.go:11:"}},
	{"ForbiddenImports", "arrows that are drawn", map[string]string{
		"raft/a.go":   imports("raft", "raft/internal/quorum", "std:/fmt"),
		"ledger/a.go": imports("ledger", "raft", "internal/base/fs"),
		"ledger/b_test.go": imports("ledger_test", "internal/base/disk", "internal/base/fs/fstest",
			"github.com/stretchr/testify/require"),
		"kv/store/a.go":                 imports("store", "kv", "node", "github.com/vmihailenco/msgpack/v5"),
		"kv/store/b_test.go":            imports("store", "ledger", "statemachine/smtest", "github.com/cockroachdb/pebble/v2/vfs"),
		"node/transport/memtest/kit.go": imports("memtest", "internal/harness/sim", "github.com/stretchr/testify/require", "internal/harness/rafttest"),
		"internal/harness/sim/a.go":     imports("sim", "node", "kv", "statemachine/smtest", "internal/harness/chaos"),
		"cmd/ledgerkv/main.go":          imports("main", "client", "ledger", "raft", "internal/bench/load"),
		"raft/raft_test.go":             imports("raft_test", "raft", "internal/harness/rafttest"),
	}, nil},
	{"ForbiddenImports", "new packages and ordinary imports", map[string]string{
		"examples/new/a.go": imports("main", "kv/new", "examples/new/internal/x"),
		"internal/new/a.go": imports("new", "raft", "std:/net/http/httptest"),
		"kv/kvtest/a.go":    imports("kvtest", "internal/harness/testproc"),
		"kv/new/a.go":       imports("new", "kv", "internal/new", "x.org/latest"),
		"node/a.go":         imports("node", "internal/new", "ledger/new"),
		"raft/a_test.go":    imports("raft", "internal/harness/tier"),
		"rafter/a.go":       imports("rafter", "kv"),
	}, nil},
	{"ForbiddenImports", "imports against the layers", map[string]string{
		"client/a.go":   imports("client", "node", "statemachine/pebble"),
		"cmd/x/a.go":    imports("main", "internal/harness/tier", "kv/kvtest", "github.com/stretchr/testify/require"),
		"examples/a.go": imports("main", "internal/bench/load", "internal/base/fs"),
		"kv/a.go":       imports("kv", "bench", "github.com/cockroachdb/pebble/v2"),
		"kv/model/a.go": imports("model", "x.org/x"),
		"ledger/a.go":   imports("ledger", "x.org/x", "node"),
		"node/a.go":     imports("node", "statemachine/btree", "kv/model"),
		"raft/a.go":     imports("raft", "internal/base/fs"),
	}, []string{
		"client/a.go:2: imports node, but a client links no node",
		"client/a.go:3: imports statemachine/pebble, but a client",
		"cmd/x/a.go:2: imports internal/harness/tier, but only tests",
		"cmd/x/a.go:3: imports kv/kvtest, but only tests",
		"cmd/x/a.go:4: imports github.com/stretchr/testify/require, but only tests",
		"examples/a.go:2: imports internal/bench/load, but examples use only the public packages",
		"examples/a.go:3: imports internal/base/fs, but examples",
		"kv/a.go:2: imports bench, but the library does not depend on programs",
		"kv/a.go:3: imports github.com/cockroachdb/pebble/v2, but only its engine",
		"kv/model/a.go:2: imports x.org/x, but the core is free of third-party code",
		"ledger/a.go:2: imports x.org/x, but the core is free of third-party code",
		"ledger/a.go:3: imports node, but storage",
		"node/a.go:2: imports statemachine/btree, but the core does not depend",
		"node/a.go:3: imports kv/model, but the core does not depend",
		"raft/a.go:2: imports internal/base/fs, but raft depends on no other package",
	}},
	{"ForbiddenImports", "the layers of the node", map[string]string{
		"internal/node/links/a.go":   imports("links", "internal/node/process", "internal/node/syncer"),
		"internal/node/replica/a.go": imports("replica", "internal/node/links", "internal/node/controller"),
	}, []string{
		"internal/node/links/a.go:3: imports internal/node/syncer, but the packages of the node depend only on lower",
		"internal/node/replica/a.go:3: imports internal/node/controller, but the packages of the node",
	}},
	{"ForbiddenImports", "the folders of internal", map[string]string{
		"internal/api/x/a.go":     imports("x", "node"),
		"internal/base/x/a.go":    imports("x", "raft"),
		"internal/cluster/x/a.go": imports("x", "node"),
		"internal/host/x/a.go":    imports("x", "kv"),
		"internal/store/x/a.go":   imports("x", "kv", "internal/host/x"),
	}, []string{
		"internal/api/x/a.go:2: imports node, but a client",
		"internal/base/x/a.go:2: imports raft, but internal/base",
		"internal/cluster/x/a.go:2: imports node, but internal/cluster",
		"internal/host/x/a.go:2: imports kv, but internal/host is below kv",
		"internal/store/x/a.go:2: imports kv, but internal/store",
		"internal/store/x/a.go:3: imports internal/host/x, but internal/host is above",
	}},
	{"ForbiddenImports", "the root, cgo and side effects", map[string]string{
		"kv/a_test.go": imports("kv", "std:/expvar", "std:/net/http/pprof", "x.org/promauto"),
		"raft/a.go":    imports("raft", "std:/C", "m.org/m"),
	}, []string{
		"kv/a_test.go:2: imports expvar", "kv/a_test.go:3:", "kv/a_test.go:4:",
		"raft/a.go:2: imports C, but the module is pure Go", "raft/a.go:3: imports ., but raft",
	}},
	{"Purity", "a pure core", map[string]string{
		"raft/a.go":      "package raft\n\nimport (\n\t\"math/rand/v2\"\n\t\"time\"\n)\n\nvar R = rand.New(rand.NewPCG(1, 2)).IntN(3)\n\nconst D = time.Second\n",
		"raft/a_test.go": "package raft\n\nimport \"os\"\n\nvar C = make(chan int)\n\nvar P = os.Getpid()\n",
		"ledger/a.go":    "package ledger\n\nimport \"os\"\n\nvar C = make(chan int)\n\nvar P = os.Getpid()\n",
	}, nil},
	{"Purity", "an impure core", map[string]string{
		"raft/a.go": "package raft\n\nimport (\n\t\"fmt\"\n\tr \"math/rand/v2\"\n\t\"sync\"\n\t\"time\"\n)\n\nvar M sync.Mutex\n\nvar T = time.Now()\n\nvar N = r.IntN(3)\n\n" +
			"func F(c chan int) {\n\tgo F(c)\n\tfmt.Println()\n}\n",
		"raft/internal/quorum/a.go": "package quorum\n\nimport \"os\"\n\nvar P = os.Getpid()\n",
	}, []string{
		"raft/a.go:6: the core is pure and may not import sync",
		"raft/a.go:12: uses time.Now; the core is told the time by Tick",
		"raft/a.go:14: uses math/rand/v2.IntN; the core's random numbers come from its seed",
		"raft/a.go:18: uses fmt.Println",
		"raft/a.go:16: the core is pure and has no goroutines or channels",
		"raft/a.go:17: the core is pure and has no goroutines or channels",
		"raft/internal/quorum/a.go:3: the core is pure and may not import os",
	}},
	{"Lengths", "only files have a limit", map[string]string{
		"raft/a.go":      "package raft\n\nfunc F() {\n" + strings.Repeat("\n", 596) + "}\n",
		"raft/b_test.go": "package raft\n" + strings.Repeat("\n", 600),
	}, []string{"raft/b_test.go: has 601 lines, at most 600"}},
	{"LongFunctions", "more than 70 lines", map[string]string{
		"raft/a.go": "package raft\n\nfunc F() {\n" + strings.Repeat("\n", 68) + "}\n",
		"raft/b.go": "package raft\n\nfunc G() {\n" + strings.Repeat("\n", 69) + "}\n",
		"raft/c.go": "package raft\n\nfunc (t *T[K]) M() {\n" + strings.Repeat("\n", 69) + "}\n",
	}, []string{"raft/b.go:3: G has 71 lines", "raft/c.go:3: T.M has 71 lines"}},
	{"Comments", "all said", map[string]string{
		"kv/doc.go": "// Package kv is one.\npackage kv\n",
		"kv/a.go": "package kv\n\n// A and B are said at once.\nfunc A() {}\nfunc B() {}\n\n// T is.\ntype T struct{ Field int }\n\nfunc (T) Error() string { return \"\" }\nfunc (t) Method() {}\n\n" +
			"type t int\n\n// The aliases are described elsewhere.\ntype (\n\tX = T\n\tY = t\n)\n\n// Some numbers.\nconst (\n\tC1 = 1\n\tC2 = 2\n)\n\nvar V = 1 // V counts.\n\n" +
			"// I is.\ntype I interface {\n\t// M does.\n\tM()\n\terror\n}\n",
		"kv/a_test.go":         "package kv\n\nfunc TestIt() {}\n",
		"cmd/ledgerkv/main.go": "// Command ledgerkv runs.\npackage main\n\nfunc Exported() {}\n",
	}, nil},
	{"Comments", "much unsaid", map[string]string{
		"client/a.go": "package client\n",
		"kv/kv.go":    "// Package kv is one.\npackage kv\n",
		"kv/a.go": "package kv\n\n// A alone is said.\nfunc A() {}\nfunc B() {}\n\n// C is said.\nfunc C() {}\n\nfunc D() {}\n\ntype T int\n\nfunc (*T) Method() {}\n\n" +
			"// Types are not covered by their group.\ntype (\n\tX struct{}\n)\n\nconst C1 = 1\n\n// I is.\ntype I interface {\n\tM()\n}\n",
	}, []string{
		"client: the package has no package comment",
		"kv/kv.go: the package comment belongs into doc.go",
		"kv/a.go:5: B is", "kv/a.go:10: D is", "kv/a.go:12: T is", "kv/a.go:14: T.Method is", "kv/a.go:18: X is", "kv/a.go:21: C1 is", "kv/a.go:25: I.M is",
	}},
	{"Conventions", "good ones", map[string]string{
		"raft/a.go":      "package raft\n\nimport \"time\"\n\ntype ImplicitTerm int\n\ntype Index int\n\nvar T = time.Second\n",
		"raft/a_test.go": "package raft\n\nimport \"time\"\n\nfunc f() { time.Sleep(1) }\n",
	}, nil},
	{"Conventions", "bad ones", map[string]string{
		"raft/a.go":        "package raft\n\nimport clock \"time\"\n\ntype (\n\tLogManager int\n\tstoreImpl int\n\tIStore int\n)\n\nfunc f() { clock.Sleep(1) }\n",
		"raft/util/a.go":   "package strings\n",
		"raft/text/a.go":   "package helpers\n",
		"raft/common/a.go": "package common\n",
		"kv/coord/a.go":    "package coord\n\nimport \"time\"\n\nvar T = time.Since(began)\n",
	}, []string{
		"kv/coord/a.go:5: uses time.Since; leases end while the machine is suspended",
		"raft/a.go:6: the type name LogManager", "raft/a.go:7: the type name storeImpl", "raft/a.go:8: the type name IStore",
		"raft/a.go:11: uses time.Sleep",
		`raft/common: the package name "common"`, `raft/text: the package name "helpers"`, `raft/util: the package name "util"`,
	}},
	{"Names", "names that exist", map[string]string{
		"raft/a.go": "package raft\n\n// F knows `F`, [T], [T.Method], [*T], `T.Field`, `Field`, `T.Inner`, `T.Deep`, [Inner.Deep], `raft.T`, `raft.T.Method`, `f()`, [T.Name]: all\n" +
			"// of them. But `put`, `NODE`, `LK`, `lower.case`, `a b`, `X=1`, [lo, hi), x[Index], [0], [Link](http://x.y), `os.File`, [testing.T], `bytes.Buffer.Len` it leaves alone.\n" +
			"//\n//go:generate `Nothing`\nfunc F() {}\n\nfunc f() {}\n\n// T is.\ntype T struct {\n\tField int\n\tInner\n\tos.File\n}\n\n// Method is.\nfunc (*T) Method() {}\n\n// Inner is.\ntype Inner struct{ Deep int }\n",
		"raft/b_test.go": "package raft\n\n// Output: `Output`\n",
		"kv/a.go":        "package kv\n\n// Alias has [Alias.Field] and [raft.Inner].\ntype Alias = raft.T\n",
	}, nil},
	{"Names", "names that do not", map[string]string{
		"raft/a.go":      "package raft\n\n// F knows [Gone] [Lost].\n// And `T.Gone`,\n// `raft.Gone`\n// `raft.T.Gone`, `gone()`, [Gone.Field].\nfunc F() {}\n\n// T is.\ntype T struct{ Field int }\n\nfunc (t *T) m() {\n\t// inside too: `Gone`\n}\n",
		"raft/b_test.go": "package raft\n\n/* Here: `Gone`\nand `T.Gone`. */\n",
	}, []string{
		"raft/a.go:3: the comment names Gone", "raft/a.go:3: the comment names Lost", "raft/a.go:4: the comment names T.Gone", "raft/a.go:5: the comment names raft.Gone",
		"raft/a.go:6: the comment names raft.T.Gone", "raft/a.go:6: the comment names gone()", "raft/a.go:6: the comment names Gone.Field",
		"raft/a.go:13: the comment names Gone", "raft/b_test.go:3: the comment names Gone", "raft/b_test.go:4: the comment names T.Gone",
	}},
	{"PageNames", "pages that are right", map[string]string{
		"raft/core.go":     "package raft\n\ntype Core struct{ Term int }\n\nfunc (c *Core) Propose() {}\n\nfunc New() {}\n\nconst Max = 1\n",
		"README.md":        "See `raft/core.go:Core.Propose`, raft/core.go:New (and raft/core.go:Max), `raft/core.go:Core`; raft/core.go:Core.Term, raft/core.go, [docs](docs/a.md#part), [x](https://x.y), [y](#here).\n",
		"docs/a.md":        "[back](../README.md) [adr](adr/0001.md)\n",
		"docs/adr/0001.md": "[up](../a.md)\n",
		"bench/NOTES.md":   "raft/core.go:Gone [none](none.md)\n",
	}, nil},
	{"PageNames", "pages that are wrong", map[string]string{
		"raft/core.go":     "package raft\n\ntype Core int\n",
		"raft/other.go":    "package raft\n\nfunc New() {}\n",
		"README.md":        "`raft/core.go:New`\n`raft/gone.go:New` x\n\nin `kv/gone.go` and [none](docs/none.md#part)\n",
		"docs/adr/0001.md": "raft/core.go:Core.Propose.\n",
	}, []string{
		"README.md:1: names raft/core.go:New, but raft/core.go does not declare New",
		"README.md:2: names raft/gone.go:New, but there is no file raft/gone.go",
		"README.md:4: names kv/gone.go, which does not exist",
		"README.md:4: links to docs/none.md, which does not exist",
		"docs/adr/0001.md:1: names raft/core.go:Core.Propose, but",
	}},
	{"Sections", "links to sections", map[string]string{
		"README.md": "# Top\n[a](#top) [b](docs/a.md#a-full-disk-v2)\n[c](#gone) [d](docs/a.md#comment) [e](https://x.y/a.md#z)\n",
		"docs/a.md": "## A `full` disk, v2\n```sh\n# comment\n```\n[up](../README.md#top)\n",
	}, []string{"README.md:3: README.md has no section #gone", "README.md:3: docs/a.md has no section #comment"}},
	{"Snippets", "code on pages", map[string]string{
		"raft/a.go": "package raft\n\nfunc f() {\n\tone()\n\n\ttwo()\n\tthree()\n}\n",
		"docs/a.md": "<!-- snippets: raft/a.go -->\n```go\none()\ntwo()\n```\n```go\none()\nthree()\n```\n```go\nne()\n```\n",
		"docs/b.md": "```go\nunchecked()\n```\n",
		"docs/c.md": "<!-- snippets: raft/gone.go -->\n",
	}, []string{"docs/a.md:6: this code is not in raft/a.go", "docs/a.md:10: this code", "docs/c.md: cannot read"}},
	{"Snippets", "several files", map[string]string{
		"raft/a.go": "package raft\n\nvar a int\n",
		"raft/b.go": "package raft\n\nvar b int\n",
		"docs/a.md": "<!-- snippets: raft/a.go -->\n```go\nvar a int\n```\n" +
			"<!-- snippets: raft/b.go -->\n```go\nvar b int\n```\n```go\nvar a int\n```\n",
	}, []string{"docs/a.md:9: this code is not in raft/b.go"}},
	{"Snippets", "whole files", map[string]string{
		"a.yaml":    "a:\n  b: 1\n",
		"docs/a.md": "<!-- snippets: a.yaml -->\n```yaml\na:\n  b: 1\n```\n```sh\nunchecked\n```\n",
		"docs/b.md": "<!-- snippets: a.yaml -->\n```yaml\na:\nb: 1\n```\n<!-- snippets: a.yaml -->\n```yaml\na:\n```\n",
	}, []string{"docs/b.md:1: the next code block differs from a.yaml", "docs/b.md:6: the next code block"}},
	{"Linked", "lean", map[string]string{
		"raft/a.go":                 "package raft\n\nimport _ \"m.org/m/raft/internal/quorum\"\n",
		"raft/internal/quorum/a.go": "package quorum\n\nimport _ \"fmt\"\n",
		"ledger/a.go":               "package ledger\n\nimport _ \"m.org/m/raft\"\n",
	}, nil},
	{"Linked", "not lean", map[string]string{
		"raft/a.go":                 "package raft\n\nimport _ \"m.org/m/raft/internal/quorum\"\n",
		"raft/internal/quorum/a.go": "package quorum\n\nimport _ \"m.org/m/kv\"\n",
		"kv/a.go":                   "package kv\n",
		"ledger/a.go":               "package ledger\n\nimport _ \"m.org/m/raft\"\nimport _ \"x.org/x\"\n",
	}, []string{"ledger: links x.org/x", "ledger: links kv", "raft: links kv", "raft/internal/quorum: links kv"}},
	{"Linked", "through packages in no layer", map[string]string{
		"bench/a.go":                imports("bench", "internal/harness/testproc"),
		"client/a.go":               imports("client", "kv"),
		"cmd/x/a.go":                imports("main", "bench"),
		"internal/new/a_test.go":    imports("new", "y.org/y"),
		"internal/new/a_windows.go": imports("new", "x.org/x"),
		"kv/a.go":                   imports("kv", "node"),
		"node/a.go":                 imports("node", "internal/new"),
	}, []string{
		"client: links node (client → kv → node)",
		"cmd/x: links internal/harness/testproc",
		"node: links x.org/x (node → internal/new → x.org/x), but the core is free of third-party code",
	}},
}
