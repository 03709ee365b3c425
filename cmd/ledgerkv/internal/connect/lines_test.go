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
	verb := func(name string, connects bool) cli.Verb {
		return cli.Verb{Name: name, Define: func(flags *flag.FlagSet) func(context.Context, *cli.Call) error {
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
		Name: "ledgerkv", Verbs: []cli.Verb{verb("group list", true), verb("group drop", true), verb("recover", false)},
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
