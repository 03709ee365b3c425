package postgres

import (
	"context"
	"os"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/bench/load"
	"github.com/ledgerkv/ledgerkv/internal/bench/ours"
	"github.com/ledgerkv/ledgerkv/internal/bench/suite"
	"github.com/ledgerkv/ledgerkv/internal/bench/workloads/bank"
)

// TestMain lets the test's program be started again for LedgerKV's followers.
func TestMain(m *testing.M) {
	if served, status := suite.ServeChild(ours.Systems()); served {
		os.Exit(status)
	}
	os.Exit(m.Run())
}

func TestMissingServerNamesItsPackage(t *testing.T) {
	_, err := System{Root: t.TempDir()}.Start(t.Context(), load.Setup{Shape: load.ThreeProcesses})
	require.ErrorContains(t, err, "apt-get install postgresql")
}

func TestPostgresStoresWhatItCommits(t *testing.T) {
	checkBank(t, System{Root: Debian}, bank.Order, bank.TPCB, bank.Drain)
}

func TestLedgerKVStoresWhatItCommits(t *testing.T) {
	checkBank(t, ours.Systems()[1], bank.Order, bank.TPCB, bank.Drain, bank.Invoice)
}

// checkBank checks the tables and the queue after each kind of transaction, and that no process is left at the end.
func checkBank(t *testing.T, system load.System, kinds ...load.Kind) {
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	dir, err := os.MkdirTemp("", "bank-") // The user postgres can't reach t.TempDir.
	require.NoError(t, err)
	defer os.RemoveAll(dir)
	started, err := system.Start(ctx, load.Setup{Shape: load.ThreeProcesses, Dir: dir})
	require.NoError(t, err)
	defer func() {
		pids := started.(load.Processes).PIDs()
		require.NoError(t, started.Close())
		require.NotEmpty(t, pids)
		for _, pid := range pids {
			require.ErrorIs(t, syscall.Kill(pid, 0), syscall.ESRCH)
		}
	}()

	b := started.(bank.Bank)
	step := bank.Step{Size: bank.Size{Branches: 2, AccountsPerBranch: 50}, Jobs: 5000, Callers: 4}
	require.NoError(t, b.LoadBank(ctx, step.Size))
	var want bank.Totals
	for _, step.Kind = range kinds {
		// A window can end before the first commit, as workers take a while to start.
		var result bank.Result
		for step.Window = 50 * time.Millisecond; result.Commits == 0; step.Window *= 2 {
			step.Number++
			require.NoError(t, b.PrepareStep(ctx, step))
			result, err = b.RunStep(ctx, step)
			require.NoError(t, err)
			require.Empty(t, result.Measure.FirstError, step.Kind)
		}
		jobs, err := b.CountJobs(ctx, step)
		require.NoError(t, err)
		require.Equal(t, step.JobsAfter(result), jobs, step.Kind)
		want.Add(step.Kind, result)
		totals, err := b.ReadTotals(ctx)
		require.NoError(t, err)
		require.Equal(t, want, totals, step.Kind)
	}
}
