package main

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/cli"
)

// TestFlagForms: a flag has one dash or two. Its value follows = or is the next argument, even if
// that begins with a dash. Flags and arguments may come in any order.
func TestFlagForms(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	for line, id := range map[string]string{
		"--check --dir DIR --engine btree --id n7":    "n7",
		"-check -dir DIR -engine btree -id n7":        "n7",
		"--id=n7 --engine=btree --dir=DIR --check=1":  "n7",
		"-id=n7 -engine=btree -dir=DIR -check=true":   "n7",
		"-check --id -engine -engine btree -dir DIR":  "-engine",
		"-check -id --help -engine=btree --dir=DIR":   "--help",
		"-check -id -h -engine=btree --dir=DIR":       "-h",
		"-engine btree -dir DIR -check -id --":        "--",
		"-engine btree -dir DIR -check --id=a=b":      "a=b",
		"-id n1 -engine btree -dir DIR -check -id n7": "n7",
	} {
		r := run(append([]string{"server"}, strings.Fields(strings.ReplaceAll(line, "DIR", dir))...)...)
		require.Zero(t, r.status, "%s: %s", line, r.err)
		var settings struct{ ID, Engine string }
		require.NoError(t, json.Unmarshal([]byte(r.out), &settings), line)
		require.Equal(t, id, settings.ID, line)
		require.Equal(t, "btree", settings.Engine, line)
	}
	for _, line := range []string{"-o json", "--o json", "-o=json", "--o=json", "-o text --o json"} {
		r := run(append([]string{"version"}, strings.Fields(line)...)...)
		require.Zero(t, r.status, "%s: %s", line, r.err)
		require.True(t, json.Valid([]byte(r.out)), line)
	}
	for _, line := range []string{
		"put -h", "put -help", "put k --h v", "put k v --help=false", "put -h --nope", "help put", "-h",
		"-help", "help",
	} {
		r := run(strings.Fields(line)...)
		require.Zero(t, r.status, "%s: %s", line, r.err)
		require.Contains(t, r.out, "Usage: ledgerkv ", line)
	}
}

// TestNoFlagForms: an argument with a dash that is not a flag and does not follow "--" is refused.
// It is not read as one-letter flags, a request for help, or a verb.
func TestNoFlagForms(t *testing.T) {
	t.Parallel()
	for line, want := range map[string]string{
		"put k -5":                 "unknown flag -5; put -- before an argument that begins with a dash",
		"put k -hello":             "hello; put -- before an argument that begins with a dash",
		"put k -hh":                "hh; put -- before",
		"put k v -ojson":           "ojson; put -- before",
		"put k v -timeuot 5s":      "did you mean --timeout?",
		"-o json version":          "expected a verb before the flag -o",
		"format --group kv raise":  `put the flags after "format raise"`,
		"format -group=kv raise":   `put the flags after "format raise"`,
		"format -- raise":          "expected no arguments, found 1",
		"completion":               "expected bash, zsh or fish after",
		"completion bahs":          `did you mean "bash"?`,
		"completion bash unwanted": "expected no arguments, found 1",
	} {
		r := run(strings.Fields(line)...)
		require.Equal(t, cli.ExitMisuse, r.status, line)
		require.Contains(t, r.err, want, line)
		require.Empty(t, r.out, line)
	}
	require.Equal(t, cli.ExitMisuse, run("", "version").status)
	require.Equal(t, cli.ExitMisuse, run("format", "", "raise").status)
}

// TestCompletion: a shell gets verbs, flags and choices, whatever form the flags before them have.
func TestCompletion(t *testing.T) {
	t.Parallel()
	for line, want := range map[string]string{
		"sta|":                                 "status",
		"log t|":                               "tail",
		"format r|":                            "raise",
		"help log g|":                          "get",
		"completion z|":                        "zsh",
		"server -dir x -engine btree --tls-c|": "--tls-ca --tls-cert --tls-crl",
		"server --engine |":                    "pebble btree",
		"dev -engine=btree --nod|":             "--nodes",
		"get k -o |":                           "text json",
		"put -- --|":                           "",
		"del |":                                "",
	} {
		words := strings.Split(strings.TrimSuffix(line, "|"), " ")
		r := run(append([]string{"__completeNoDesc"}, words...)...)
		require.Zero(t, r.status, "%s: %s", line, r.err)
		got, directive, _ := strings.Cut(r.out, ":")
		require.Equal(t, want, strings.Join(strings.Fields(got), " "), line)
		require.Equal(t, "4\n", directive, "%s: no files are offered", line)
	}
	for _, shell := range []string{"bash", "zsh", "fish"} {
		require.Contains(t, run("completion", shell).out, "__complete", shell)
	}
}
