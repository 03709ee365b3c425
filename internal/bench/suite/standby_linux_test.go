package suite

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/bench/report"
)

func TestAStandbyTakesOverAfterEachFault(t *testing.T) {
	t.Parallel()
	w := standbys()[0]
	for _, p := range w.points {
		t.Run(p.Label, func(t *testing.T) {
			t.Parallel()
			found, problems := measureSmall(t, &w, w.shapes[0], []report.Point{p}, time.Millisecond)
			require.Empty(t, problems)
			require.Contains(t, found[p].Values, string(report.Duration))
		})
	}
}

func TestTheEntriesOfIdleCandidatesAreCounted(t *testing.T) {
	t.Parallel()
	r, text, err := run(t, t.Context(), "-workloads", "standby-idle", "-systems", "ledgerkv-whileleader", "-runs", "1",
		"-warm-up", "0", "-window", (2 * renewalPeriod).String())
	require.NoError(t, err, text)
	require.Positive(t, r.Results[0].Spread(report.EntriesPerMinute).Median, "WhileLeader renews its leases")
	require.Contains(t, text, "entries/minute")
}
