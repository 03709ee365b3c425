package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/connect"
)

// shellStep is a command of a console block, and the output that the page shows for it.
type shellStep struct{ command, output string }

// shellSteps parses the console blocks of a page. "$ " starts a command and "> " continues it.
func shellSteps(page string) []shellStep {
	var steps []shellStep
	for _, block := range regexp.MustCompile("(?s)```console\n(.*?)```").FindAllStringSubmatch(page, -1) {
		for line := range strings.Lines(block[1]) {
			if command, ok := strings.CutPrefix(line, "$ "); ok {
				steps = append(steps, shellStep{command: command})
			} else if more, ok := strings.CutPrefix(line, "> "); ok {
				steps[len(steps)-1].command += more
			} else {
				steps[len(steps)-1].output += line
			}
		}
	}
	return steps
}

// programDir returns a new directory in which "ledgerkv" is the test binary.
func programDir(t *testing.T) string {
	self, err := os.Executable()
	require.NoError(t, err)
	dir := t.TempDir()
	require.NoError(t, os.Symlink(self, filepath.Join(dir, "ledgerkv")))
	return dir
}

// TestCommandLineGuide runs the commands of docs/guides/cli.md in a shell and compares their output.
func TestCommandLineGuide(t *testing.T) {
	t.Parallel()
	page, err := os.ReadFile("../../docs/guides/cli.md")
	require.NoError(t, err)
	steps := shellSteps(string(page))
	require.NotEmpty(t, steps)

	dir := programDir(t)
	env := append(os.Environ(), asProgram+"=1", connect.EndpointsVariable+"="+oneNode(t).endpoints,
		"PATH="+dir+string(os.PathListSeparator)+os.Getenv("PATH"))

	number := regexp.MustCompile(`\d+`)
	for _, step := range steps {
		shell := exec.CommandContext(t.Context(), "sh", "-c", step.command)
		shell.Dir, shell.Env = dir, env
		output, _ := shell.CombinedOutput() // some steps fail on purpose; every failure shows in the output
		want, got := strings.TrimSpace(step.output), strings.TrimSpace(string(output))
		if strings.HasPrefix(step.command, "ledgerkv log ") { // each election shifts the indexes and the term
			want, got = number.ReplaceAllString(want, "N"), number.ReplaceAllString(got, "N")
		}
		require.Equal(t, want, got, step.command)
	}
}
