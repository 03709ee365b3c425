package server_test

import (
	"encoding/json"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv/model"
)

var (
	promMatcher  = regexp.MustCompile(`(\w+)(=~|!~|!=|=)"([^"]*)"`)
	promGrouping = regexp.MustCompile(`\b(?:by|without|on|ignoring|group_left|group_right) ?\(([^)]*)\)`)
	promRange    = regexp.MustCompile(`\[[^\]]*\]`)
	// promArgument matches a string that is an argument of a function.
	promArgument = regexp.MustCompile(`, "[^"]*"`)
	// promWord matches a keyword, a function with its parenthesis, or a metric with its matchers.
	promWord      = regexp.MustCompile(`\b([a-zA-Z_]\w*)(\(|\{[^}]*\})?`)
	templateLabel = regexp.MustCompile(`\{\{ ?(?:or \S+ )?(?:\$labels\.)?(\w+) ?\}\}`)

	promKeywords = strings.Fields("and or unless offset sum min max count stddev")
	targetLabels = strings.Fields("job instance namespace")
)

// scraped has the labels of each series, by metric.
type scraped map[string][]map[string]string

// scrapeLeader returns the series of a leader to which nothing has happened.
func scrapeLeader(t *testing.T) scraped {
	all := scraped{ // Prometheus adds these itself.
		"up":     {{}},
		"ALERTS": {{"alertname": "LedgerKVNodeDown", "alertstate": "firing"}},
	}
	synctest.Test(t, func(t *testing.T) {
		n, _ := newCluster(t, 3).leader("kv")
		_, err := n.host.Store("kv").Put(t.Context(), b("@consumers/s@c/offset"), b(`{"offset":0}`))
		require.NoError(t, err)
		require.NoError(t, n.host.Store("kv").ReportJobs(t.Context(),
			model.JobReport{Stream: "s", Consumer: "c", Runs: []model.JobRun{{Outcome: "ok", Jobs: 1}}}))
		_, _, text := fetch(t, n, "/metrics")
		for _, line := range regexp.MustCompile(`(?m)^(\w+)(.*)$`).FindAllStringSubmatch(text, -1) {
			labels := map[string]string{}
			for _, l := range promMatcher.FindAllStringSubmatch(line[2], -1) {
				labels[l[1]] = l[3]
			}
			all[line[1]] = append(all[line[1]], labels)
		}
	})
	return all
}

// check fails if a query names a metric, a label or a label's value that no series has. text is its
// legend or its annotations, which may refer to labels.
func (all scraped) check(query, text string) error {
	var used []string
	for _, g := range promGrouping.FindAllStringSubmatch(query, -1) {
		used = append(used, strings.Fields(strings.ReplaceAll(g[1], ",", " "))...)
	}
	for _, l := range templateLabel.FindAllStringSubmatch(text, -1) {
		used = append(used, l[1])
	}
	known, metrics := slices.Clone(targetLabels), 0
	bare := promRange.ReplaceAllString(promGrouping.ReplaceAllString(query, " "), "")
	bare = promArgument.ReplaceAllString(bare, "")
	for _, word := range promWord.FindAllStringSubmatch(bare, -1) {
		if word[2] == "(" || slices.Contains(promKeywords, word[1]) {
			continue
		}
		series := all[word[1]]
		if series == nil {
			return fmt.Errorf("there is no metric %s", word[1])
		}
		for _, m := range promMatcher.FindAllStringSubmatch(word[2], -1) {
			used = append(used, m[1])
			for value := range strings.SplitSeq(m[3], "|") {
				has := func(labels map[string]string) bool {
					return labels[m[1]] == value || strings.HasPrefix(value, "$") && labels[m[1]] != ""
				}
				if !slices.Contains(targetLabels, m[1]) && !slices.ContainsFunc(series, has) {
					return fmt.Errorf("%s has no series with %s=%q", word[1], m[1], value)
				}
			}
		}
		for label := range series[0] {
			known = append(known, label, "exported_"+label)
		}
		metrics++
	}
	if i := slices.IndexFunc(used, func(l string) bool { return !slices.Contains(known, l) }); i >= 0 {
		return fmt.Errorf("no metric has the label %s", used[i])
	}
	if metrics == 0 {
		return fmt.Errorf("no metric in %q", query)
	}
	return nil
}

func repositoryFile(t *testing.T, path string) string {
	t.Helper()
	data, err := os.ReadFile("../../" + path)
	require.NoError(t, err)
	return strings.ReplaceAll(string(data), "\r\n", "\n")
}

func TestShippedQueriesMatchTheSeriesOfANode(t *testing.T) {
	t.Parallel()
	all := scrapeLeader(t)
	t.Run("mistakes are noticed", func(t *testing.T) {
		for _, query := range []string{
			`rate(ledgerv_role_changes_total[5m])`, `ledgerkv_store_keys{store=~"$group"}`, `time()`,
			`ledgerkv_port_errors_total{code=~"busy|bussy"}`, `sum by (peer) (ledgerkv_store_keys)`,
			`ledgerkv_store_keys / ledgerkv_disk_free_bytes{group=~"$group"}`,
		} {
			require.Error(t, all.check(query, ""), query)
		}
		require.Error(t, all.check("ledgerkv_store_keys", "{{ $labels.peer }}"))
	})
	t.Run("rules", func(t *testing.T) { checkRules(t, all) })
	t.Run("dashboard", func(t *testing.T) { checkDashboard(t, all) })
}

// checkRules also checks that each alert has a unit test and a row on the page that it links to.
func checkRules(t *testing.T, all scraped) {
	page, tests := repositoryFile(t, "docs/operations/troubleshooting.md"), repositoryFile(t, "monitoring/rules_test.yml")
	alerts := strings.Split(repositoryFile(t, "monitoring/rules.yml"), "- alert: ")[1:]
	require.NotEmpty(t, alerts)
	require.Contains(t, page, "\n## Alerts\n")
	require.Equal(t, len(alerts), strings.Count(page, "\n| `LedgerKV"), "rows of alerts")
	for _, alert := range alerts {
		name, _, _ := strings.Cut(alert, "\n")
		query := regexp.MustCompile(`expr: (.*(?:\n {10}.*)*)`).FindStringSubmatch(alert)
		require.NotNil(t, query, name)
		require.NoError(t, all.check(query[1], alert), name)
		require.Regexp(t, `runbook_url: \S+/docs/operations/troubleshooting.md#alerts\n`, alert)
		require.True(t, strings.Contains(page, "\n| `"+name+"` |"), "%s is not in docs/operations/troubleshooting.md", name)
		require.True(t, strings.Contains(tests, `alertname="`+name+`"`), "%s has no test", name)
	}
}

func checkDashboard(t *testing.T, all scraped) {
	var dashboard struct {
		Panels []struct {
			Title   string
			Targets []struct{ Expr, LegendFormat string }
		}
		Templating struct {
			List []struct{ Name, Type, Query string }
		}
	}
	text := repositoryFile(t, "monitoring/dashboard.json")
	require.NoError(t, json.Unmarshal([]byte(text), &dashboard))
	checked := 0
	for _, panel := range dashboard.Panels {
		for _, target := range panel.Targets {
			require.NoError(t, all.check(target.Expr, target.LegendFormat), panel.Title)
			checked++
		}
	}
	require.Equal(t, strings.Count(text, `"expr"`), checked, "queries outside the top-level panels")
	variables := []string{"__rate_interval"}
	for _, v := range dashboard.Templating.List {
		if variables = append(variables, v.Name); v.Type == "query" {
			args := regexp.MustCompile(`^label_values\((.*), (\w+)\)$`).FindStringSubmatch(v.Query)
			require.NotNil(t, args, v.Query)
			require.NoError(t, all.check(args[1], "{{"+args[2]+"}}"), v.Name)
		}
	}
	for _, use := range regexp.MustCompile(`\$\{?(\w+)`).FindAllStringSubmatch(text, -1) {
		require.Contains(t, variables, use[1])
	}
}
