package tally_test

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/api/kvop"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/kv/stream/internal/tally"
)

// store counts reports and their runs. If hangs is set, it answers none.
type store struct {
	model.DB
	hangs         bool
	reports, runs atomic.Int64
}

func (s *store) ReportJobs(ctx context.Context, report model.JobReport) error {
	s.reports.Add(1)
	if s.hangs {
		<-ctx.Done()
		return ctx.Err()
	}
	s.runs.Add(int64(len(report.Runs)))
	return kvop.ValidateJobs(report)
}

var consumer = model.JobReport{Stream: "s", Consumer: "c"}

func TestAllRunsArriveInFewReports(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var db store
		ctx, cancel := context.WithCancel(t.Context())
		runs := tally.New(ctx, &db, consumer)
		cancel()
		for range 50_000 {
			runs.Add(tally.OK, 1, time.Now().Add(time.Second), time.Now())
			time.Sleep(time.Microsecond)
		}
		runs.Close()
		require.EqualValues(t, 50_000, db.runs.Load())
		require.LessOrEqual(t, db.reports.Load(), int64(50))
	})
}

func TestAStoreThatHangsHoldsUpNoJobAndHardlyTheStop(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		runs := tally.New(t.Context(), &store{hangs: true}, consumer)
		began := time.Now()
		for range 50_000 {
			runs.Add(tally.Failed, 1, began, began)
		}
		runs.Close()
		require.Equal(t, 250*time.Millisecond, time.Since(began))
	})
}
