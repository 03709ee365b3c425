package monitor

import (
	"github.com/ledgerkv/ledgerkv/internal/api/diagnosis"
	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
)

// holdsJobsBack says nothing about a paused store that nobody waits for, such as a copy that is only being read.
func holdsJobsBack(_ *Monitor, g *Group) string {
	if !kvmachine.Runs(g.Group) || !kvmachine.HasPausedConsumers(kvmachine.Of(g.Group)) {
		return ""
	}
	return "is paused, and its consumers wait: it was restored or copied, and could repeat the jobs of its source"
}

func resumeAdvice(group string) string {
	return "unless this is a trial, let the cluster take its archive over, or run: ledgerkv stream resume --all " +
		"--group " + diagnosis.Argument(group, "NAME")
}
