package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/cli"
	"github.com/ledgerkv/ledgerkv/internal/bench/report"
)

// TestBenchMeasuresAndCleansUp measures a running node with the program itself, which starts itself
// again.
func TestBenchMeasuresAndCleansUp(t *testing.T) {
	t.Parallel()
	s := closed(t)
	s.good("put", "mine", "stays")
	out := filepath.Join(t.TempDir(), "report")
	p := start(t, "bench", "--endpoints", s.endpoints, "--workloads", "mix-90-10,append", "--workers", "4",
		"--runs", "1", "--window", "200ms", "--warm-up", "20ms",
		"--scale", "0.01", "--out", out, "--token", s.flags[1])
	require.Zero(t, p.end(t))
	text := strings.Join(p.lines(), "\n")
	require.Contains(t, text, "a running cluster")
	require.Contains(t, text, "append", "a workload on logs is measured when it is named")
	require.NotContains(t, text, "problem")
	for _, end := range []string{".json", ".html"} {
		report, err := os.ReadFile(out + end)
		require.NoError(t, err)
		require.NotContains(t, string(report), s.flags[1], "the token")
	}
	require.Equal(t, "1\n", s.good("range", "--count-only"), "what was put is gone, and nothing else")
}

func TestBenchRefusesWhatMakesNoSense(t *testing.T) {
	t.Parallel()
	r := runIn("", "bench", "--endpoints", "127.0.0.1:1", "--timeout", "100ms")
	require.Equal(t, cli.ExitFailed, r.status)
	require.Contains(t, r.err, "is the cluster running")
	s := oneNode(t)
	r = s.run("bench", "--workloads", "none-such")
	require.Equal(t, cli.ExitMisuse, r.status)
	require.Contains(t, r.err, `there is no workload "none-such"`)
	require.Contains(t, s.good("bench", "--list"), "ycsb-a")
}

func TestBenchFlags(t *testing.T) {
	t.Parallel()
	s, dir := oneNode(t), t.TempDir()
	out := filepath.Join(dir, "report")
	bench := func(status int, flags string, more ...string) *report.Report {
		args := strings.Fields("bench --window 2s --warm-up 20ms --workers 1 --runs 1 " + flags)
		args = append(args, "--out", out, "--endpoints", s.endpoints, "--timeout", patience.String())
		require.Equal(t, status, start(t, append(args, more...)...).end(t))
		r, err := report.Read(out + ".json")
		require.NoError(t, err)
		return r
	}
	require.Equal(t, "the time budget was used up", bench(cli.ExitFailed, "--workloads append --budget 1ns").Cut)

	r := bench(0, "--workloads put-rate --rates 123 --scale 0.01 --budget 1h", "--profiles", dir)
	require.Empty(t, r.Cut)
	require.Len(t, r.Results, 1)
	require.EqualValues(t, 123, r.Results[0].Point.Rate)
	profiles, err := filepath.Glob(filepath.Join(dir, "put-rate*.cpu"))
	require.NoError(t, err)
	require.Len(t, profiles, 1)
	require.Contains(t, succeed(t, "bench", "--from", out+".json", "--out", out+"-again"), "123")
	require.FileExists(t, out+"-again.html")

	firstEntry := func(log, seed string) string {
		s.good("group", "create", log, "--log")
		r := bench(0, "--workloads append --quick", "--log", log, "--seed", seed)
		require.Equal(t, 0.2, r.Scale, "--quick lowers a default")
		require.Equal(t, 1, r.Runs, "but a given flag stays")
		_, body, found := strings.Cut(s.good("log", "tail", "--group", log, "--from", "1", "--count", "1"), "\t")
		require.True(t, found)
		return body
	}
	first := firstEntry("a", "7")
	require.Equal(t, first, firstEntry("b", "7"))
	require.NotEqual(t, first, firstEntry("c", "8"))
}
