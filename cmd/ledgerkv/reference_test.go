package main

import (
	"flag"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/access"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/cli"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/cluster"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/config"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/connect"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/output"
)

var update = flag.Bool("update", false, "rewrite the generated reference pages in docs")

const regenerate = "go test ./cmd/ledgerkv -run Reference -update"

// checkGenerated compares the end of a page with generated text, or replaces it under -update. The
// part of the page above the marker is written by hand.
func checkGenerated(t *testing.T, name, generated string) {
	t.Helper()
	const marker = "<!-- The rest of this page is generated: " + regenerate + " -->\n"
	path := "../../docs/reference/" + name
	page, err := os.ReadFile(path)
	require.NoError(t, err)
	intro, rest, found := strings.Cut(string(page), marker)
	require.True(t, found, "docs/reference/%s lacks the line %s", name, marker)
	if *update {
		require.NoError(t, os.WriteFile(path, []byte(intro+marker+generated), 0o644))
		return
	}
	require.Equal(t, generated, rest, "docs/reference/%s is out of date; run: %s", name, regenerate)
}

// escapeMarkdown keeps plain help text from being read as markup.
var escapeMarkdown = strings.NewReplacer(`\`, `\\`, "|", `\|`, "*", `\*`, "<", `\<`, "$", `\$`).Replace

// commandPages are the pages in docs/reference/commands. Each lists the first words of its commands.
var commandPages = []struct{ file, title, words string }{
	{"server.md", "Running nodes", "dev server"},
	{"keys.md", "Keys and transactions", "put get del range watch txn cas compact"},
	{"tables.md", "Tables", "table"},
	{"leases.md", "Leases and locks", "lease lock locks"},
	{"streams.md", "Streams and logs", "stream log"},
	{"cluster.md", "Membership and maintenance", "member group priority transfer drain undrain format"},
	{"inspect.md", "Inspecting a cluster", "status compare prefixes top bench"},
	{"backup.md", "Backup and restore", "backup restore"},
	{"recovery.md", "Recovery and import", "undo deletes recover reinstate import-etcd"},
	{"ledger.md", "Files of stopped nodes", "ledger"},
	{"certificates.md", "Secrets and certificates", "secret cert"},
	{"access.md", "Users, roles and quotas", "user auth role token quota"},
	{"program.md", "Version and shell setup", "version manual completion"},
}

// sharedFlags is a set of flags that the index describes once. A command that has the first row links
// to the set instead of repeating its rows.
type sharedFlags struct {
	title, label string
	rows         []string
}

func sharedFlagSets() []sharedFlags {
	rows := func(define func(*flag.FlagSet), among bool, name string) []string {
		return flagRows(func(flags *flag.FlagSet) { cli.DefineSome(flags, define, among, name) })
	}
	inGroup := func(group string) func(*flag.FlagSet) {
		return func(flags *flag.FlagSet) { new(connect.Flags).Define(flags, group) }
	}
	read := func(flags *flag.FlagSet) { new(connect.ReadFlags).Define(flags, new(connect.Flags)) }
	member := new(cluster.MemberCommand).Define
	return []sharedFlags{
		{"Connection flags", "connection", rows(inGroup(""), false, "group")},
		{"Read flags", "read", flagRows(read)},
		{"Membership flags", "membership", append(rows(member, true, "wait"), rows(member, true, "timeout")...)},
		{"Selecting a store", "`--group`", rows(inGroup("kv"), true, "group")},
		{"Selecting groups", "`--group`", rows(inGroup(""), true, "group")},
		{"Selecting the store of users", "`--group`", rows(new(access.Command).Define, true, "group")},
		{"Output format", "`-o`", flagRows(new(output.Format).Define)},
	}
}

func anchor(heading string) string { return strings.ToLower(strings.ReplaceAll(heading, " ", "-")) }

func TestCommandReferenceIsCurrent(t *testing.T) {
	for _, variable := range os.Environ() { // some flags take their defaults from the environment
		if name, _, _ := strings.Cut(variable, "="); strings.HasPrefix(name, "LEDGERKV_") && strings.Contains(name, "_TLS_") {
			t.Setenv(name, "")
		}
	}
	p, shared := program(), sharedFlagSets()
	var index strings.Builder
	fmt.Fprintf(&index, "\n| page | commands |\n|---|---|\n")
	written := 0
	for _, page := range commandPages {
		words := strings.Fields(page.words)
		fmt.Fprintf(&index, "| [%s](commands/%s) | `%s` |\n", page.title, page.file, strings.Join(words, "`, `"))
		var b strings.Builder
		described := map[string]string{}
		for _, v := range p.Verbs {
			if slices.Contains(words, strings.Fields(v.Name)[0]) {
				writeCommand(&b, v, shared, described)
				written++
			}
		}
		checkGenerated(t, "commands/"+page.file, b.String())
	}
	require.Equal(t, len(p.Verbs), written, "each command must be on one of commandPages")
	files, err := filepath.Glob("../../docs/reference/commands/*.md")
	require.NoError(t, err)
	require.Len(t, files, len(commandPages), "docs/reference/commands has a page that is not in commandPages")

	fmt.Fprintf(&index, "\n%s\n\n## Shared flags\n\nEach command links to the sets of flags that it accepts.\n",
		escapeMarkdown(p.Epilogue))
	for _, set := range shared {
		fmt.Fprintf(&index, "\n### %s\n", set.title)
		writeFlags(&index, set.rows)
	}
	checkGenerated(t, "cli-reference.md", index.String())
}

// writeCommand writes the synopsis of one command. Shared flags become links, and so do those in
// described, which maps the page's earlier rows to their commands.
func writeCommand(b *strings.Builder, v cli.Verb, shared []sharedFlags, described map[string]string) {
	summary := escapeMarkdown(strings.ToUpper(v.Short[:1]) + v.Short[1:])
	fmt.Fprintf(b, "\n## %s\n\n`%s`\n\n%s.\n", v.Name, strings.TrimSpace("ledgerkv "+v.Name+" "+v.Args), summary)
	rows := flagRows(func(flags *flag.FlagSet) { v.Define(flags) })
	var links []string
	for _, set := range shared {
		if slices.Contains(rows, set.rows[0]) {
			rows = slices.DeleteFunc(rows, func(row string) bool { return slices.Contains(set.rows, row) })
			links = append(links, fmt.Sprintf("[%s](../cli-reference.md#%s)", set.label, anchor(set.title)))
		}
	}
	if v.Name == "server" { // configuration.md has a row for each of config.Names
		rows = flagRows(func(flags *flag.FlagSet) {
			cli.DefineSome(flags, func(all *flag.FlagSet) { v.Define(all) }, false, settingsOnlyFlags()...)
		})
		rows = append(rows, "- The [configuration reference](../configuration.md) has the other settings.")
	}
	var own []string
	for _, row := range rows {
		if command, ok := described[row]; ok {
			name := strings.Trim(strings.Fields(row)[1], "`:")
			links = append(links, fmt.Sprintf("[`%s`](#%s)", name, anchor(command)))
			continue
		}
		described[row] = v.Name
		own = append(own, row)
	}
	writeFlags(b, own)
	if len(links) > 0 {
		fmt.Fprintf(b, "\nShared flags: %s.\n", strings.Join(links, ",\n"))
	}
	for _, status := range slices.Sorted(maps.Keys(v.Exits)) {
		fmt.Fprintf(b, "\nExit status %d: %s.\n", status, escapeMarkdown(v.Exits[status]))
	}
}

// settingsOnlyFlags returns the server's flags that configuration.md describes completely. The others
// have a syntax of their own or an environment variable.
func settingsOnlyFlags() []string {
	own := strings.Fields("peers clients seeds groups admin-access archive archive-recipients " +
		"tls-cert tls-key tls-ca tls-crl")
	return slices.DeleteFunc(slices.Clone(config.Names), func(name string) bool { return slices.Contains(own, name) })
}

// flagRows returns a list item for each flag that define declares.
func flagRows(define func(*flag.FlagSet)) (rows []string) {
	flags := flag.NewFlagSet("", flag.ContinueOnError)
	define(flags)
	flags.VisitAll(func(f *flag.Flag) {
		argument, usage := flag.UnquoteUsage(f)
		if !slices.Contains([]string{"", "0", "false", "0s"}, f.DefValue) {
			usage += " (default " + f.DefValue + ")"
		}
		name := "-" + f.Name
		if len(f.Name) > 1 {
			name = "-" + name
		}
		usage = escapeMarkdown(strings.ReplaceAll(usage, "\n", " "))
		rows = append(rows, fmt.Sprintf("- `%s`: %s", strings.TrimSpace(name+" "+argument), usage))
	})
	return rows
}

func writeFlags(b *strings.Builder, rows []string) {
	if len(rows) > 0 {
		fmt.Fprintf(b, "\n%s\n", strings.Join(rows, "\n"))
	}
}

// TestConfigurationReferenceIsCurrent generates the page from the fields of config.Config and their
// comments. Every key needs a comment and an entry in goFields, and every flag of config.Names a key.
func TestConfigurationReferenceIsCurrent(t *testing.T) {
	t.Parallel()
	file, err := parser.ParseFile(token.NewFileSet(), "internal/config/config.go", nil, parser.ParseComments)
	require.NoError(t, err)
	r := configReference{t: t, structs: map[string]*ast.StructType{}, flags: slices.Clone(config.Names)}
	ast.Inspect(file, func(n ast.Node) bool {
		if spec, ok := n.(*ast.TypeSpec); ok {
			r.structs[spec.Name.Name], _ = spec.Type.(*ast.StructType)
		}
		return true
	})
	r.page.WriteString("\n## Top-level keys\n")
	r.writeTable(r.structs["Config"], "")
	require.Empty(t, r.flags, "flags without a key in the reference")
	checkGenerated(t, "configuration.md", r.page.String())
}

// configReference builds the tables of docs/reference/configuration.md.
type configReference struct {
	t       *testing.T
	structs map[string]*ast.StructType
	// flags are those that no key has claimed yet.
	flags []string
	page  strings.Builder
}

// writeTable writes the keys of one JSON object, followed by a section for each nested object.
func (r *configReference) writeTable(object *ast.StructType, prefix string) {
	r.page.WriteString("\n| key | flag | in Go | meaning | default |\n|---|---|---|---|---|\n")
	var sections []func()
	for _, field := range object.Fields.List {
		key, _, _ := strings.Cut(reflect.StructTag(strings.Trim(field.Tag.Value, "`")).Get("json"), ",")
		if key == "-" {
			continue
		}
		comment := strings.Join(strings.Fields(field.Doc.Text()), " ")
		require.NotEmpty(r.t, comment, "the field of %s%s needs a comment", prefix, key)
		meaning, defaultValue, _ := strings.Cut(strings.TrimSuffix(comment, "."), ". Default: ")
		shown := "`" + key + "`"
		if nested, suffix := r.nested(field.Type); nested != nil {
			shown = fmt.Sprintf("[%s](#%s)", shown, key)
			sections = append(sections, func() {
				fmt.Fprintf(&r.page, "\n## `%s%s`\n", key, suffix)
				r.writeTable(nested, key+suffix+".")
			})
		}
		fmt.Fprintf(&r.page, "| %s | %s | %s | %s. | %s |\n",
			shown, r.takeFlag(prefix+key), r.goField(prefix+key), meaning, defaultValue)
	}
	for _, write := range sections {
		write()
	}
}

// nested returns the struct that a field holds, if any, and "[]" if it holds a list of them.
func (r *configReference) nested(fieldType ast.Expr) (object *ast.StructType, suffix string) {
	switch t := fieldType.(type) {
	case *ast.Ident:
		object = r.structs[t.Name]
	case *ast.StarExpr:
		object, _ = r.nested(t.X)
	case *ast.ArrayType:
		object, _ = r.nested(t.Elt)
		suffix = "[]"
	}
	return object, suffix
}

// takeFlag returns the flag that overrides a key, or "" if there is none.
func (r *configReference) takeFlag(key string) string {
	name := strings.NewReplacer("peers[].client", "clients", "timings.", "", "limits.", "", ".", "-", "_", "-").Replace(key)
	i := slices.Index(r.flags, name)
	if i < 0 {
		return ""
	}
	r.flags = slices.Delete(r.flags, i, i+1)
	return "`--" + name + "`"
}
