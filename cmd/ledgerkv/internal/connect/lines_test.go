package connect

import (
	"context"
	"flag"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/cli"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/config"
)

// withCall runs f as the verb "group list" of a program that also has "group drop" and the offline verb "recover".
func withCall(t *testing.T, f func(*cli.Call), args ...string) {
	verb := func(name string, args int, connects bool) cli.Verb {
		return cli.Verb{Name: name, Min: args, Max: args, Define: func(flags *flag.FlagSet) func(context.Context, *cli.Call) error {
			flags.Bool("salvage", false, "")
			if connects {
				new(Flags).Define(flags, "kv")
			}
			return func(_ context.Context, call *cli.Call) error {
				f(call)
				return nil
			}
		}}
	}
	p := cli.Program{
		Name:  "ledgerkv",
		Verbs: []cli.Verb{verb("group list", 0, true), verb("group drop", 1, true), verb("recover", 1, false)},
	}
	streams := cli.Streams{Out: io.Discard, Err: io.Discard}
	require.Zero(t, p.Run(t.Context(), append([]string{"group", "list"}, args...), streams))
}

// pasted returns the arguments that a shell makes of a line.
func pasted(t *testing.T, line string) []string {
	if runtime.GOOS == "windows" {
		t.Skip("the test needs a POSIX shell")
	}
	out, err := exec.Command("sh", "-c", `ledgerkv() { printf '%s\0' "$@"; }; `+line).Output()
	require.NoError(t, err)
	return strings.Split(strings.TrimSuffix(string(out), "\x00"), "\x00")
}

func TestAPastedLineReachesTheSameClusterAndShowsNoSecret(t *testing.T) {
	file := filepath.Join(t.TempDir(), "it's a $file")
	require.NoError(t, os.WriteFile(file, nil, 0o600))
	t.Setenv(EndpointsVariable, "[::1]:7411")
	t.Setenv(config.SecretFileVariable, file)
	t.Setenv(KeyVariable, "the key itself")
	connection := []string{"--endpoints", "[::1]:7411", "--cluster", "a b", "--secret-file", file}
	withCall(t, func(call *cli.Call) {
		words := append(call.Given("group", "salvage", "timeout"), "--", "a*b", "")
		require.Equal(t, append([]string{"group", "drop", "a*b", "", "--group", "g;h", "--salvage"}, connection...),
			pasted(t, Line(call, "group drop", words...)))
		require.Equal(t, append(append([]string{"group", "drop"}, connection...), "--", "-x"),
			pasted(t, Line(call, "group drop", "--", "-x")))
		require.Equal(t, "ledgerkv recover dir", Line(call, "recover", "dir"))
	}, "--cluster", "a b", "--token", "hidden", "--group", "g;h", "--salvage")
}

func TestAdviceGetsTheConnectionFlagsWhereItsCommandEnds(t *testing.T) {
	withCall(t, func(call *cli.Call) {
		for _, want := range []string{ // % marks the flags.
			"run: ledgerkv group drop a.b=[::1]:7%",
			`run "ledgerkv group drop --salvage a%" once, or ledgerkv group drop b --timeout 1s%: see the manual.`,
			"wait; ledgerkv group list% shows where they are\nrun ledgerkv group drop a%.",
			"(ledgerkv group drop%), and ledgerkv group list%",
			"ledgerkv group drop a is no line, but ledgerkv group list% is",
			"run ledgerkv recover dir, or upgrade the ledgerkv command",
			"ledgerkv group drop a% --group 'b c'",
			"/var/ledgerkv group list",
		} {
			given := strings.ReplaceAll(want, "%", "")
			require.Equal(t, strings.ReplaceAll(want, "%", " --endpoints a:1,b:2"), Complete(call, given))
		}
		line := Line(call, "group drop", "--", "a")
		require.Equal(t, line, Complete(call, line))
	}, "--endpoints", "a:1,b:2", "--group", "other")
}
