package client

import (
	"context"

	"github.com/ledgerkv/ledgerkv/internal/api/kvop"
	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// ReportJobs adds jobs that have ended to the metrics of a node. Package stream calls it; see [model.DB]. It needs the
// right to write the consumer's keys.
func (c *Client) ReportJobs(ctx context.Context, report model.JobReport) error {
	if err := kvop.ValidateJobs(report); err != nil {
		return err
	}
	return c.do(ctx, newRequest(c.opts.Group, rpc.VerbReportJobs, (*rpc.ReportJobsArgs)(&report), &rpc.Empty{}))
}
