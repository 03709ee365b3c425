//go:build linux

package suite

import (
	"os/exec"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/bench/load"
	"github.com/ledgerkv/ledgerkv/internal/bench/report"
	"github.com/ledgerkv/ledgerkv/internal/harness/tier"
)

func TestTheSurveyRunsEveryStepOnEveryPath(t *testing.T) {
	dir := t.TempDir()
	figures := []report.Figure{report.StoreCPU, report.HandleCPU, report.ClientCPU}
	if tier.Long { // Linking the command takes longer than the survey.
		out, err := exec.Command("go", "build", "-C", "../../../cmd/ledgerkv", "-o", dir, ".").CombinedOutput()
		require.NoError(t, err, "%s", out)
		figures = append(figures, report.CommandCPU)
	}
	t.Setenv("PATH", dir)
	found := map[report.Point]map[string]float64{}
	c := cell{System: "ledgerkv", Workload: "survey", Shape: load.OneNode, Points: surveyWorkload().points,
		Scale: 0.0002, Dir: t.TempDir()}
	c.tell = func(m message) error {
		require.False(t, m.Unsupported)
		require.Empty(t, m.Problem)
		if m.Measure != nil {
			found[m.Point] = m.Measure.Values
		}
		return nil
	}
	require.NoError(t, c.run(t.Context(), systems()))
	for _, p := range []report.Point{surveyPoint("put", 100), surveyPoint("table: all rows", 100), c.Points[0]} {
		require.Len(t, found[p], len(figures), p.Label)
	}
	for _, f := range figures {
		require.Positive(t, found[c.Points[0]][string(f)], f)
	}
}
