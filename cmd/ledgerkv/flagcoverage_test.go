package main

import (
	"context"
	"flag"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/cli"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/connect"
)

// flagLogVariable names the file in which the tests and their child processes record flags. It has a line such as
// "+undo --all" when a command starts, and "-undo --all" if it then fails. So a server that a test kills counts too.
const flagLogVariable = "LEDGERKV_TEST_FLAG_LOG"

// exemptFlags need no test.
var exemptFlags = []string{
	"dev --etcd", // It opens the fixed port 2379.
}

// runAndCheckFlags runs the tests. If all of them ran and passed, it fails for each flag that none has used.
func runAndCheckFlags(m *testing.M) int {
	log, err := os.CreateTemp("", "ledgerkv-flags-")
	if err != nil {
		panic(err)
	}
	defer os.Remove(log.Name())
	defer log.Close()
	os.Setenv(flagLogVariable, log.Name())
	if status := m.Run(); status != 0 || !allTestsRan() {
		return status
	}
	recorded, err := io.ReadAll(log)
	if err != nil {
		panic(err)
	}
	untested := untestedFlags(string(recorded))
	if len(untested) == 0 {
		return 0
	}
	fmt.Printf("--- FAIL: no test passes these flags to a command that succeeds; add a test of their effect:\n\t%s\n",
		strings.Join(untested, "\n\t"))
	return 1
}

func allTestsRan() bool {
	value := func(name string) string { return flag.Lookup("test." + name).Value.String() }
	return value("run") == "" && value("skip") == "" && value("list") == "" && value("count") != "0"
}

// recordedProgram returns the program, with commands that record their flags.
func recordedProgram() *cli.Program {
	p := program()
	for i, v := range p.Verbs {
		p.Verbs[i].Define = func(flags *flag.FlagSet) func(context.Context, *cli.Call) error {
			run := v.Define(flags)
			return func(ctx context.Context, call *cli.Call) error {
				recordFlags("+", flags)
				err := run(ctx, call)
				if err != nil {
					recordFlags("-", flags)
				}
				return err
			}
		}
	}
	return p
}

func recordFlags(sign string, flags *flag.FlagSet) {
	log, err := os.OpenFile(os.Getenv(flagLogVariable), os.O_WRONLY|os.O_APPEND, 0)
	if err != nil {
		return // The test has taken the environment or the permission away, so this command does not count.
	}
	defer log.Close()
	flags.Visit(func(f *flag.Flag) { fmt.Fprintln(log, sign+recordedName(flags, f)) })
}

// recordedName returns a flag with its command. Package connect implements the connection flags for all commands, so
// one test of each is enough. That excludes --group, which the commands interpret.
func recordedName(flags *flag.FlagSet, f *flag.Flag) string {
	var connection flag.FlagSet
	new(connect.Flags).Define(&connection, "")
	if flags.Lookup("endpoints") != nil && connection.Lookup(f.Name) != nil && f.Name != "group" {
		return "(any client command) --" + f.Name
	}
	return flags.Name() + " --" + f.Name
}

// untestedFlags returns the flags that have no successful use in a log.
func untestedFlags(log string) (untested []string) {
	lines := map[string]int{}
	for line := range strings.SplitSeq(log, "\n") {
		lines[line]++
	}
	for _, v := range program().Verbs {
		flags := flag.NewFlagSet(v.Name, flag.ContinueOnError)
		v.Define(flags)
		flags.VisitAll(func(f *flag.Flag) {
			name := recordedName(flags, f)
			if lines["+"+name] <= lines["-"+name] && !slices.Contains(exemptFlags, name) {
				untested = append(untested, name)
			}
		})
	}
	slices.Sort(untested)
	return slices.Compact(untested)
}

func TestOnlyASuccessfulCommandCountsAsATestOfItsFlags(t *testing.T) {
	log := filepath.Join(t.TempDir(), "flags")
	require.NoError(t, os.WriteFile(log, nil, 0o600))
	t.Setenv(flagLogVariable, log)
	dir := t.TempDir()
	require.Equal(t, cli.ExitFailed, run("cert", "client", "alice", "--dir", dir).status)
	require.Equal(t, cli.ExitMisuse, run("cert", "ca", "--dir", dir, "--days", "0").status)
	succeed(t, "cert", "ca", "--replace", "--help")
	succeed(t, "cert", "ca", "--dir", dir)
	require.Zero(t, start(t, "version", "-o", "json").end(t))

	recorded, err := os.ReadFile(log)
	require.NoError(t, err)
	untested := untestedFlags(string(recorded))
	tested := slices.DeleteFunc(untestedFlags(""), func(name string) bool { return slices.Contains(untested, name) })
	require.Equal(t, []string{"cert ca --dir", "version --o"}, tested)
}
