package monitor

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"strings"

	"github.com/ledgerkv/ledgerkv/internal/api/diagnosis"
	"github.com/ledgerkv/ledgerkv/internal/base/text"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/node"
)

// steadyRuns is in how many runs in a row a problem must be present, or absent, before that is logged. A start,
// an election, a handover or a quick restart is over by then.
const steadyRuns = 5

// problemLog logs the changes of a list of problems.
type problemLog struct {
	logger *slog.Logger
	known  map[string]*loggedProblem
	// nodes are those of the cluster in this run.
	nodes []node.ClusterNode
}

type loggedProblem struct {
	model.Problem
	logged bool
	// runs counts the runs in a row that differ from what was logged.
	runs int
}

// problemKey identifies a problem from run to run, while its groups and measurements change.
func problemKey(p *model.Problem) string {
	key := p.Code + " " + string(p.Severity) + " " + strings.Join(p.Nodes, " ")
	if p.Code == diagnosis.Archive { // A node can have several.
		key += strings.Map(dropDigit, p.Cause)
	}
	return key
}

// unsettled reports whether a problem is about to be logged, or has yet to end.
func (l *problemLog) unsettled() bool {
	for _, p := range l.known {
		if p.runs > 0 {
			return true
		}
	}
	return false
}

func (l *problemLog) report(problems []model.Problem) {
	present, lines := map[string]bool{}, 0
	for _, p := range problems {
		key := problemKey(&p)
		if present[key] || p.Code == diagnosis.Certificate { // logHealth repeats that warning daily.
			continue
		}
		present[key] = true
		if l.known[key] == nil {
			l.known[key] = &loggedProblem{}
		}
		l.known[key].Problem = p
	}
	for _, key := range slices.Sorted(maps.Keys(l.known)) {
		p := l.known[key]
		if present[key] == p.logged {
			p.runs = 0
		} else {
			p.runs++
		}
		if p.runs >= l.runsToLog(p) && lines < maxLogged {
			p.logged, p.runs = present[key], 0
			l.write(p)
			lines++
		}
		if !present[key] && !p.logged {
			delete(l.known, key)
		}
	}
}

// runsToLog gives nodes that have stopped on purpose the time to come back or to be replaced, as in a rollout.
func (l *problemLog) runsToLog(p *loggedProblem) int {
	if p.logged || (p.Code != diagnosis.MemberDown && p.Code != diagnosis.NoMargin) {
		return steadyRuns
	}
	for _, name := range p.Nodes {
		hasLeft := func(x node.ClusterNode) bool { return x.Leaving && string(x.ID.Name()) == name }
		if !slices.ContainsFunc(l.nodes, hasLeft) {
			return steadyRuns
		}
	}
	return patientRuns
}

func (l *problemLog) write(p *loggedProblem) {
	attrs := []any{"code", p.Code, "nodes", text.Names(p.Nodes)}
	if len(p.Groups) > 0 {
		attrs = append(attrs, "groups", text.Names(p.Groups))
	}
	if !p.logged {
		l.logger.Info("a problem has ended", attrs...)
		return
	}
	level := slog.LevelWarn
	if p.Code == diagnosis.ReplicaMoving {
		level = slog.LevelInfo
	}
	attrs = append(attrs, "severity", string(p.Severity), "cause", p.Cause, "next", p.Next)
	l.logger.Log(context.Background(), level, "the cluster has a problem", attrs...)
}
