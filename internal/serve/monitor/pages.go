package monitor

import (
	"cmp"
	"fmt"
	"net/http"
	"runtime/debug"
	"slices"
	"strings"
	"sync"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	dto "github.com/prometheus/client_model/go"

	"github.com/ledgerkv/ledgerkv/internal/api/rights"
	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
)

// Probes maps the path of each probe to the lowest level that fails it.
var Probes = map[string]Level{"/readyz": Unready, "/healthz": Unhealthy, "/livez": NeedsRestart}

// Handler serves the probes and /metrics. Its requests count as those of the admin port.
func (m *Monitor) Handler() http.Handler {
	return m.HandlerFor(func(*http.Request) rights.Sight { return rights.SeesAll() })
}

// HandlerFor is like Handler, but its probes give their reasons, which name groups, only as far as
// sightOf allows, and otherwise the problems' codes. It is not called while all is well.
func (m *Monitor) HandlerFor(sightOf func(*http.Request) rights.Sight) http.Handler {
	m.Expose()
	mux := http.NewServeMux()
	for path, level := range Probes {
		mux.HandleFunc("GET "+path, func(w http.ResponseWriter, r *http.Request) {
			if level == Unready && ExcludesLeader(r) {
				problems := m.Unreadable()
				if len(problems) > 0 && !sightOf(r).Details("") {
					problems = []string{"the node serves no local reads"}
				}
				m.answerProbe(w, problems, nil)
			} else {
				m.probe(w, level, sync.OnceValue(func() rights.Sight { return sightOf(r) }))
			}
		})
	}
	registry := prometheus.NewRegistry()
	process := collectors.NewProcessCollector(collectors.ProcessCollectorOpts{})
	registry.MustRegister(m, collectors.NewGoCollector(), process, gcCycles, gcPauses)
	metrics := promhttp.HandlerFor(sortLabels(registry), promhttp.HandlerOpts{
		ErrorHandling: promhttp.ContinueOnError,
		ErrorLog:      scrapeLog{m.opts.Logger},
	})
	mux.HandleFunc("GET /metrics", func(w http.ResponseWriter, r *http.Request) {
		m.Request(Admin, VerbMetrics, rpc.CodeOK)
		metrics.ServeHTTP(w, r)
	})
	return mux
}

// probe answers 503 with the findings that fail the level, or else 200. /readyz adds the warnings.
func (m *Monitor) probe(w http.ResponseWriter, level Level, sight func() rights.Sight) {
	add := func(lines []string, f *Finding) []string {
		if sight().Details(f.Group) {
			return append(lines, f.String())
		}
		if code := cmp.Or(f.detail.Code, f.code); !slices.Contains(lines, code) {
			return append(lines, code)
		}
		return lines
	}
	var problems, warnings []string
	for _, f := range m.Findings() {
		if f.fails(level) {
			problems = add(problems, &f)
		} else if level == Unready && !f.advice {
			warnings = add(warnings, &f)
		}
	}
	m.answerProbe(w, problems, warnings)
}

func (m *Monitor) answerProbe(w http.ResponseWriter, problems, warnings []string) {
	status, code := http.StatusOK, rpc.CodeOK
	if len(problems) > 0 {
		status, code = http.StatusServiceUnavailable, rpc.CodeUnavailable
	}
	m.Request(Admin, VerbProbe, code)
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	w.Header().Set("Cache-Control", "no-store")
	w.WriteHeader(status)
	fmt.Fprintln(w, cmp.Or(strings.Join(append(problems, warnings...), "\n"), "ok"))
}

// labelOrder is the released order of labels, which scripts that search /metrics for whole lines
// rely on.
var labelOrder = []string{"node", "cluster", "version", "port", "verb", "code"}

// sortLabels puts labels in labelOrder; a registry sorts them by name.
func sortLabels(registry prometheus.Gatherer) prometheus.GathererFunc {
	return func() ([]*dto.MetricFamily, error) {
		families, err := registry.Gather()
		for _, f := range families {
			for _, m := range f.Metric {
				slices.SortStableFunc(m.Label, func(a, b *dto.LabelPair) int {
					return slices.Index(labelOrder, a.GetName()) - slices.Index(labelOrder, b.GetName())
				})
			}
		}
		return families, err
	}
}

// gcCycles and gcPauses repeat go_gc_duration_seconds under the released names.
var (
	gcCycles = prometheus.NewCounterFunc(prometheus.CounterOpts{
		Name: "go_gc_cycles_total", Help: "Garbage collections that were completed.",
	}, func() float64 { return float64(gcStats().NumGC) })
	gcPauses = prometheus.NewCounterFunc(prometheus.CounterOpts{
		Name: "go_gc_pause_seconds_total", Help: "Time that the program was stopped for garbage collection.",
	}, func() float64 { return gcStats().PauseTotal.Seconds() })
)

func gcStats() (gc debug.GCStats) {
	debug.ReadGCStats(&gc)
	return gc
}
