package monitor

import (
	"cmp"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/diagnosis"
	"github.com/ledgerkv/ledgerkv/internal/base/clock"
)

const (
	// healthInterval is how often the checks run for the log.
	healthInterval = time.Second
	// clusterPollPerGroup spaces the looks at the cluster, whose cost grows with its groups.
	clusterPollPerGroup = 50 * time.Millisecond
	// usualStart is for how long after its start a node may be unready without a warning.
	usualStart = 5 * time.Second
	// maxLogged bounds the lines per run: a node may have thousands of groups.
	maxLogged = 16
	// certificateReminder is how often the warning about a certificate is repeated.
	certificateReminder = 24 * time.Hour
)

// logHealth logs why the node is not ready, when it is ready again, its other problems, and expiring
// certificates.
func (m *Monitor) logHealth() {
	log := healthLog{logger: m.opts.Logger, logged: map[string]string{}}
	problems := problemLog{logger: m.opts.Logger, known: map[string]*loggedProblem{}}
	for reminded, logged := (time.Time{}), ""; ; {
		warnings := certificateEnds(m)
		if kind := strings.Map(dropDigit, warnings); kind != logged || time.Since(reminded) >= certificateReminder {
			for line := range strings.Lines(warnings) {
				m.opts.Logger.Warn(strings.TrimSpace(line))
			}
			reminded, logged = time.Now(), kind
		}
		select {
		case <-time.After(clock.UntilShared(healthInterval)):
		case <-m.ctx.Done():
			return
		}
		if m.ctx.Err() == nil {
			log.starting = m.Uptime() < usualStart
			m.logChanges(&log, &problems)
		}
		m.forgetDepartedPeers()
	}
}

// logChanges runs the checks once, for both logs.
func (m *Monitor) logChanges(readiness *healthLog, problems *problemLog) {
	m.measureSpace() // for the next run
	found := m.ownFindings()
	readiness.report(found)
	// This look also lets the first probe know for how long the catalog has been unavailable.
	cluster := m.recentCluster
	if problems.unsettled() {
		cluster = m.cluster // Nothing is logged from an old look.
	}
	c := cluster()
	// The reasons why the node is not ready have their own lines.
	found = slices.DeleteFunc(found, func(f Finding) bool { return f.Level != Warning })
	problems.report(m.diagnose(append(found, m.clusterFindings(c)...), c))
}

// healthLog remembers what was found and logged. Reasons that differ only in their numbers, as
// progress reports do, count as the same.
type healthLog struct {
	logger *slog.Logger
	ready  bool
	// starting is set while it is normal not to be ready.
	starting bool
	// previous holds the reasons of the last run.
	previous map[string]bool
	// logged maps each logged reason to its group ("" for the node), until that group is ready.
	logged map[string]string
}

// report logs each reason once, when it is found twice in a row. A normal election is over by then.
func (l *healthLog) report(found []Finding) {
	reasons, unready, lines := map[string]bool{}, map[string]bool{}, 0
	for _, f := range found {
		if f.Level == Warning {
			continue
		}
		reason := f.Name + strings.Map(dropDigit, f.Text) + f.Group
		reasons[reason], unready[f.Group] = true, true
		if l.starting && f.Level == Unready {
			continue
		}
		if _, logged := l.logged[reason]; l.previous[reason] && !logged && lines < maxLogged {
			code := cmp.Or(f.detail.Code, f.code)
			l.logger.Warn("the node is not ready", "check", f.Name, "reason", f.String(),
				"code", code, "next", cmp.Or(f.detail.Next, diagnosis.NextStep(code)))
			l.logged[reason] = f.Group
			lines++
		}
	}
	maps.DeleteFunc(l.logged, func(_, group string) bool { return !unready[group] })
	if len(reasons) == 0 && !l.ready {
		l.logger.Info("the node is ready")
	}
	l.previous, l.ready = reasons, len(reasons) == 0
}

func dropDigit(r rune) rune {
	if r >= '0' && r <= '9' {
		return -1
	}
	return r
}
