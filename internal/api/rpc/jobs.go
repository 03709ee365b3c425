package rpc

import "github.com/ledgerkv/ledgerkv/kv/model"

// ReportJobsArgs has jobs that have ended, for the node's metrics.
type ReportJobsArgs model.JobReport

type jobRun model.JobRun

func (a *ReportJobsArgs) fields(c *codec) {
	c.string(&a.Stream)
	c.string(&a.Consumer)
	c.bool(&a.Periodic)
	listAs(c, &a.Runs, func(r *model.JobRun) Message { return (*jobRun)(r) })
}

// fields sends nanoseconds, because many jobs take less than a millisecond.
func (r *jobRun) fields(c *codec) {
	c.string(&r.Outcome)
	c.int(&r.Jobs)
	c.int64((*int64)(&r.Ran))
	c.int64((*int64)(&r.Waited))
}
