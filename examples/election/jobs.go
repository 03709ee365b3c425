package main

import (
	"context"
	"errors"
	"fmt"

	"github.com/ledgerkv/ledgerkv/kv/coord"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// The key prefixes of pending jobs, and of finished jobs with the name of their worker.
const (
	jobs = "jobs/"
	done = "done/"
)

// addJobs adds n jobs after the existing ones.
func addJobs(ctx context.Context, session *coord.Session, n int) error {
	for i := range n {
		if _, err := coord.PutNext(ctx, session, []byte(jobs), fmt.Appendf(nil, "job %d", i+1), model.PutOptions{}); err != nil {
			return err
		}
	}
	return nil
}

// work waits until this worker is elected, and then processes jobs until ctx is done or the session
// ends. Another worker then takes over. To take part again, call work with a new session.
//
// do computes a job's result, which is then stored. If this worker dies before that, the next one
// calls do for the same job. So if do has external side effects, use the job's key to deduplicate
// them.
func work(ctx context.Context, session *coord.Session, name string, do func(job string) (result string)) error {
	leads, err := coord.NewElection(session, "worker").Campaign(ctx, []byte(name))
	if err != nil {
		return err
	}
	for {
		at, err := doAll(ctx, session, leads, name, do)
		if err != nil {
			return err
		}
		if err := awaitJob(ctx, session, at); err != nil {
			return err
		}
	}
}

// doAll processes the pending jobs in order, and returns the revision at which it listed them.
func doAll(
	ctx context.Context, session *coord.Session, leads *coord.Leadership, name string, do func(string) string,
) (at model.Revision, err error) {
	all := model.RangeOptions{From: []byte(jobs + "0"), To: []byte(jobs + "a")}
	first, err := session.Range(ctx, model.RangeOptions{From: all.From, To: all.To, CountOnly: true, Limit: 1})
	if err != nil {
		return 0, err
	}
	for job, err := range coord.All(ctx, session, all) {
		if err != nil {
			return 0, err
		}
		result := do(string(job.Value))
		// Remove the job and store its result in one transaction, and only while this worker still
		// leads. A worker that has taken over meanwhile does the job again.
		key := append([]byte(done), job.Key[len(jobs):]...)
		r, err := session.Txn(ctx, model.If(leads.Held(), model.ModRevision(job.Key).Equals(job.ModRevision)).
			Then(model.Delete(job.Key), model.Put(key, fmt.Appendf(nil, "%s, by %s", result, name))))
		if err != nil {
			return 0, err
		}
		if !r.Succeeded {
			return 0, errReplaced
		}
	}
	return first.Revision, nil
}

var errReplaced = errors.New("another worker has taken over")

// awaitJob blocks until a job is added after the revision at.
func awaitJob(ctx context.Context, session *coord.Session, at model.Revision) error {
	for batch, err := range session.Watch(ctx, model.WatchOptions{Prefix: []byte(jobs), Revision: at + 1}) {
		if err != nil {
			return err
		}
		for _, e := range batch.Events {
			if !e.Deleted && len(e.Item.Key) > len(jobs) {
				return nil
			}
		}
	}
	return ctx.Err()
}
