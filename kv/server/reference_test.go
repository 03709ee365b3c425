package server_test

import (
	"flag"
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv/model"
)

var update = flag.Bool("update", false, "rewrite the generated part of docs/reference/metrics.md")

// TestMetricsReferenceIsCurrent generates the table of docs/reference/metrics.md from a scrape of a leader,
// which has a series of every metric.
func TestMetricsReferenceIsCurrent(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const (
			path       = "../../docs/reference/metrics.md"
			regenerate = "go test ./kv/server -run Reference -update"
			marker     = "<!-- The rest of this page is generated: " + regenerate + " -->\n"
		)
		n, _ := newCluster(t, 3).leader("kv")
		_, putErr := n.host.Store("kv").Put(t.Context(), b("@consumers/s@c/offset"), b(`{"offset":0}`))
		require.NoError(t, putErr)
		require.NoError(t, n.host.Store("kv").ReportJobs(t.Context(),
			model.JobReport{Stream: "s", Consumer: "c", Runs: []model.JobRun{{Outcome: "ok", Jobs: 1}}}))
		_, _, scrape := fetch(t, n, "/metrics")
		// Each match is a name, its help, its type and its first series.
		metrics := regexp.MustCompile(`(?m)^# HELP (ledgerkv_\w+) (.*)\n# TYPE \w+ (\w+)\n(.*)`).FindAllStringSubmatch(scrape, -1)
		declared := make(chan *prometheus.Desc, 1000)
		n.server.Describe(declared)
		require.Equal(t, len(declared), len(metrics), "some metrics have no series")

		table := "\n| metric | type | labels | meaning |\n|---|---|---|---|\n"
		label := regexp.MustCompile(`(\w+)="[^"]*"`)
		for _, m := range metrics {
			var labels []string
			for _, l := range label.FindAllStringSubmatch(m[4], -1) {
				if l[1] != "le" {
					labels = append(labels, "`"+l[1]+"`")
				}
			}
			table += fmt.Sprintf("| `%s` | %s | %s | %s |\n", m[1], m[3], strings.Join(labels, ", "), m[2])
		}

		page, err := os.ReadFile(path)
		require.NoError(t, err)
		intro, rest, found := strings.Cut(string(page), marker)
		require.True(t, found, "docs/reference/metrics.md lacks the line %s", marker)
		if *update {
			require.NoError(t, os.WriteFile(path, []byte(intro+marker+table), 0o644))
			return
		}
		require.Equal(t, table, rest, "docs/reference/metrics.md is out of date; run: %s", regenerate)
	})
}
