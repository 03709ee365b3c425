package kv

import (
	"context"
	"errors"

	"github.com/ledgerkv/ledgerkv/internal/api/kvop"
	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/internal/serve/monitor"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// ReportJobs adds jobs that have ended to this node's metrics. Package stream calls it; see [model.DB].
func (s *Store) ReportJobs(_ context.Context, report model.JobReport) error {
	if err := kvop.ValidateJobs(report); err != nil {
		return err
	}
	s.meter.Jobs(report)
	return nil
}

// countCommit counts a transaction that writes. The commits of all callers and ports pass here once.
func (s *Store) countCommit(c *call, txn *Txn, held bool, err error) {
	verb := c.record().Verb
	switch {
	case verb != rpc.VerbTxn && verb != rpc.VerbSwap: // Some puts and deletes run as transactions.
	case len(txn.Success)+len(txn.Failure) == 0: // It only ends the reservation of an Update.
	case txn.ReadOnly():
	case errors.Is(err, ErrUncertain):
		s.meter.Transaction(monitor.Uncertain)
	case err != nil:
		s.meter.Transaction(monitor.NotCommitted)
	case held:
		s.meter.Transaction(monitor.Committed)
	default:
		s.meter.Transaction(monitor.Conflict)
	}
}
