package cluster

import (
	"slices"

	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/cli"
	"github.com/ledgerkv/ledgerkv/internal/api/diagnosis"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// The exit statuses of status --check.
const (
	exitProblems = 5
	exitWarnings = 6
)

// problemsOf returns the cluster's problems. If a group is named, it omits those of other groups.
func problemsOf(nodes []NodeJSON, group string) []model.Problem {
	var answers []diagnosis.Answer
	for _, n := range nodes {
		answers = append(answers, diagnosis.Answer{Status: n.NodeStatus, Failure: n.Error})
	}
	problems := []model.Problem{}
	for _, p := range diagnosis.Merge(answers) {
		if group != "" && len(p.Groups) > 0 {
			if !slices.Contains(p.Groups, group) {
				continue
			}
			p.Groups = []string{group}
		}
		problems = append(problems, p)
	}
	return problems
}

// problemLines returns two lines for each problem: its cause, and the next step.
func problemLines(problems []model.Problem) (lines []string) {
	for _, p := range problems {
		lines = append(lines, diagnosis.Line(p), "  next: "+p.Next)
	}
	return lines
}

// verdict returns the result of --check, for problems that are sorted by severity and already printed.
func verdict(problems []model.Problem) error {
	switch {
	case len(problems) == 0:
		return nil
	case problems[0].Severity == model.SeverityWarning:
		return cli.Exit(exitWarnings, nil)
	}
	return cli.Exit(exitProblems, nil)
}
