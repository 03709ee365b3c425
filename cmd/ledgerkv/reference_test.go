package main

import (
	"flag"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"maps"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/cli"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/config"
)

var update = flag.Bool("update", false, "rewrite the generated reference pages in docs")

const regenerate = "go test ./cmd/ledgerkv -run Reference -update"

// checkGenerated compares the end of a page with generated text, or replaces it under -update. The
// part of the page above the marker is written by hand.
func checkGenerated(t *testing.T, name, generated string) {
	t.Helper()
	const marker = "<!-- The rest of this page is generated: " + regenerate + " -->\n"
	path := "../../docs/" + name
	page, err := os.ReadFile(path)
	require.NoError(t, err)
	intro, rest, found := strings.Cut(string(page), marker)
	require.True(t, found, "docs/%s lacks the line %s", name, marker)
	if *update {
		require.NoError(t, os.WriteFile(path, []byte(intro+marker+generated), 0o644))
		return
	}
	require.Equal(t, generated, rest, "docs/%s is out of date; run: %s", name, regenerate)
}

// escapeMarkdown keeps plain help text from being read as markup.
var escapeMarkdown = strings.NewReplacer(`\`, `\\`, "|", `\|`, "*", `\*`, "<", `\<`, "$", `\$`).Replace

func TestCommandReferenceIsCurrent(t *testing.T) {
	for _, variable := range os.Environ() { // some flags take their defaults from the environment
		if name, _, _ := strings.Cut(variable, "="); strings.HasPrefix(name, "LEDGERKV_") && strings.Contains(name, "_TLS_") {
			t.Setenv(name, "")
		}
	}
	p := program()
	var b strings.Builder
	fmt.Fprintf(&b, "\n%s\n\n| command | purpose |\n|---|---|\n", escapeMarkdown(p.Epilogue))
	for _, v := range p.Verbs {
		fmt.Fprintf(&b, "| [`%s`](#%s) | %s |\n", v.Name, strings.ReplaceAll(v.Name, " ", "-"), escapeMarkdown(v.Short))
	}
	common := slices.DeleteFunc(flagRows(func(flags *flag.FlagSet) { new(connection).define(flags, "") }),
		func(row string) bool { return strings.HasPrefix(row, "| `--group ") }) // its default varies
	fmt.Fprintf(&b, "\n## Connection flags\n\nEvery command that connects to a cluster accepts these flags.\n")
	writeFlagTable(&b, common)
	for _, v := range p.Verbs {
		writeCommand(&b, v, common)
	}
	checkGenerated(t, "cli-reference.md", b.String())
}

// writeCommand writes the section of one command, without the flag rows in common.
func writeCommand(b *strings.Builder, v cli.Verb, common []string) {
	fmt.Fprintf(b, "\n## %s\n\n`%s`\n", v.Name, strings.TrimSpace("ledgerkv "+v.Name+" [FLAGS] "+v.Args))
	for paragraph := range strings.SplitSeq(v.Long, "\n\n") {
		if strings.HasPrefix(paragraph, "  ") {
			fmt.Fprintf(b, "\n```\n%s\n```\n", paragraph)
		} else {
			fmt.Fprintf(b, "\n%s\n", escapeMarkdown(paragraph))
		}
	}
	b.WriteString("\n```sh\n")
	for _, e := range v.Examples {
		fmt.Fprintf(b, "%s\n%s\n", strings.TrimSpace("# "+e[1]), strings.ReplaceAll(e[0], "@", "ledgerkv"))
	}
	b.WriteString("```\n")
	rows := flagRows(func(flags *flag.FlagSet) { v.Define(flags) })
	if slices.ContainsFunc(rows, func(row string) bool { return strings.HasPrefix(row, "| `--endpoints ") }) {
		rows = slices.DeleteFunc(rows, func(row string) bool { return slices.Contains(common, row) })
		rows = append(rows, "| [connection flags](#connection-flags) | |")
	}
	writeFlagTable(b, rows)
	for _, status := range slices.Sorted(maps.Keys(v.Exits)) {
		fmt.Fprintf(b, "\nExit status %d: %s.\n", status, escapeMarkdown(v.Exits[status]))
	}
}

// flagRows returns a table row for each flag that define declares.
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
		rows = append(rows, fmt.Sprintf("| `%s` | %s |", strings.TrimSpace(name+" "+argument), usage))
	})
	return rows
}

func writeFlagTable(b *strings.Builder, rows []string) {
	if len(rows) > 0 {
		fmt.Fprintf(b, "\n| flag | meaning |\n|---|---|\n%s\n", strings.Join(rows, "\n"))
	}
}

// TestConfigurationReferenceIsCurrent generates the page from the fields of config.Config and their
// comments. Every key needs a comment, and every flag of config.Names a key.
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

// configReference builds the tables of docs/configuration.md.
type configReference struct {
	t       *testing.T
	structs map[string]*ast.StructType
	// flags are those that no key has claimed yet.
	flags []string
	page  strings.Builder
}

// writeTable writes the keys of one JSON object, followed by a section for each nested object.
func (r *configReference) writeTable(object *ast.StructType, prefix string) {
	r.page.WriteString("\n| key | flag | meaning | default |\n|---|---|---|---|\n")
	var sections []func()
	for _, field := range object.Fields.List {
		key, _, _ := strings.Cut(reflect.StructTag(strings.Trim(field.Tag.Value, "`")).Get("json"), ",")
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
		fmt.Fprintf(&r.page, "| %s | %s | %s. | %s |\n", shown, r.takeFlag(prefix+key), meaning, defaultValue)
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
