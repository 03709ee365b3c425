package monitor

import (
	"cmp"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/diagnosis"
	"github.com/ledgerkv/ledgerkv/internal/base/clock"
	"github.com/ledgerkv/ledgerkv/node"
)

const (
	// healthInterval is how often the checks run for the log.
	healthInterval = time.Second
	// clusterPollPerGroup spaces the looks at the cluster, whose cost grows with its groups.
	clusterPollPerGroup = 50 * time.Millisecond
	// usualStart is for how long after its start a node may be unready without logging why.
	usualStart = 5 * time.Second
	// patientRuns is for how many runs a step of a deployment may show no progress before that is worth a warning.
	// It outlasts the default BootstrapWait, and the restart of a container.
	patientRuns = 60
	// stopRuns is for how many runs a node may outlive its quorum when a deployer stops all nodes.
	stopRuns = 10
	// progressRuns is the number of runs between two lines about a copy.
	progressRuns = 10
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
	// This look also lets the first probe know for how long the catalog has been unavailable.
	cluster := m.recentCluster
	if problems.unsettled() {
		cluster = m.cluster // Nothing is logged from an old look.
	}
	c := cluster()
	readiness.voterHasLeft = slices.ContainsFunc(c.Nodes, func(x node.ClusterNode) bool { return x.Voter && x.Leaving })
	readiness.report(found)
	// The reasons why the node is not ready have their own lines.
	found = slices.DeleteFunc(found, func(f Finding) bool { return f.Level != Warning })
	problems.nodes = c.Nodes
	problems.report(m.diagnose(append(found, m.clusterFindings(c)...), c))
}

// healthLog remembers what was found and logged. Reasons that differ only in their numbers, as
// progress reports do, count as the same.
type healthLog struct {
	logger *slog.Logger
	ready  bool
	// starting is set while it is normal not to be ready.
	starting bool
	// voterHasLeft is set while a voter has stopped on purpose, and has kept its vote.
	voterHasLeft bool
	// lastReady is the last run in which the node was ready, or 0.
	lastReady int
	// copied is the sum of Finding.copied, which has been the same for idleRuns of all runs.
	copied         uint64
	runs, idleRuns int
	// previous holds the reasons of the last run.
	previous map[string]bool
	// logged maps each logged reason to its group ("" for the node), until that group is ready.
	logged map[string]string
}

// report logs each reason once, when it is found twice in a row. A normal election is over by then.
func (l *healthLog) report(found []Finding) {
	l.noteProgress(found)
	reasons, unready, lines := map[string]bool{}, map[string]bool{}, 0
	for _, f := range found {
		if f.Level == Warning {
			continue
		}
		code := cmp.Or(f.detail.Code, f.code)
		usual := l.isPartOfStart(code)
		reason := fmt.Sprint(f.Name, strings.Map(dropDigit, f.Text), f.Group, usual)
		reasons[reason], unready[f.Group] = true, true
		if f.Level == Unready && (l.starting || l.mayBeStopping()) {
			continue
		}
		_, logged := l.logged[reason]
		progressIsDue := usual && f.copied > 0 && l.runs%progressRuns == 0
		if !l.previous[reason] || (logged && !progressIsDue) || lines >= maxLogged {
			continue
		}
		if usual {
			l.logger.Info("the node is not ready yet", "check", f.Name, "reason", f.String(), "code", code)
		} else {
			l.logger.Warn("the node is not ready", "check", f.Name, "reason", f.String(),
				"code", code, "next", cmp.Or(f.detail.Next, diagnosis.NextStep(code)))
		}
		l.logged[reason] = f.Group
		lines++
	}
	maps.DeleteFunc(l.logged, func(_, group string) bool { return !unready[group] })
	if len(reasons) == 0 && !l.ready {
		l.logger.Info("the node is ready")
	}
	l.previous, l.ready = reasons, len(reasons) == 0
	if l.ready {
		l.lastReady = l.runs
	}
}

func (l *healthLog) noteProgress(found []Finding) {
	var copied uint64
	for _, f := range found {
		copied += f.copied
	}
	l.runs++
	l.idleRuns++
	if copied != l.copied {
		l.copied = copied
		l.idleRuns = 0
	}
}

// mayBeStopping reports whether the node may be the last of a service that is being stopped.
func (l *healthLog) mayBeStopping() bool {
	return l.voterHasLeft && l.lastReady > 0 && l.runs-l.lastReady < stopRuns
}

// isPartOfStart reports whether a healthy node can have a problem with this code now.
func (l *healthLog) isPartOfStart(code string) bool {
	switch code {
	case diagnosis.Starting, diagnosis.Joining, diagnosis.NoLeader, diagnosis.ReplicaLagging:
		return l.lastReady == 0 && l.idleRuns < patientRuns
	}
	return false
}

func dropDigit(r rune) rune {
	if r >= '0' && r <= '9' {
		return -1
	}
	return r
}
