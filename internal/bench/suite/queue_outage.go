package suite

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/bench/load"
	"github.com/ledgerkv/ledgerkv/internal/bench/report"
	"github.com/ledgerkv/ledgerkv/internal/bench/workloads/workqueue"
)

const (
	outageJobs = 100_000
	// Every keyedEvery-th job has a key, which jobsPerKey jobs share.
	keyedEvery = 4
	jobsPerKey = 5
	// outageWindows is the shortest outage, in windows. Retries within it would only slow down the first attempts.
	outageWindows = 4
)

// The points of work-outage.
var (
	withoutOutage = report.Point{Label: "normal"}
	afterOutage   = report.Point{Label: "after an outage"}
)

// outageKeys returns the keys of n jobs, and how many of the jobs wait for no other.
func outageKeys(n int) (keys []string, runnable int) {
	keys = make([]string, n)
	distinct := max(1, n/keyedEvery/jobsPerKey)
	runnable = n
	for i := 0; i*keyedEvery < n; i++ {
		keys[i*keyedEvery] = strconv.Itoa(i % distinct)
		if i >= distinct {
			runnable--
		}
	}
	return keys, runnable
}

// outage is the service that the handlers call. It is down from began until end.
type outage struct {
	began time.Time
	// shortest is the least time for which it is down.
	shortest time.Duration
	// end is a time.Duration since began.
	end atomic.Int64
	// failed counts the jobs that have failed at least once.
	failed atomic.Int64
}

var errOutage = errors.New("the service is down")

func (o *outage) call(attempt int) error {
	if time.Since(o.began) >= time.Duration(o.end.Load()) {
		return nil
	}
	if attempt == 1 {
		o.failed.Add(1)
	}
	return errOutage
}

// nextRetry returns when failed jobs are retried: at shortest, twice that, and so on. The outage ends at one
// of these times, so that the drain includes no wait for a backoff.
func (o *outage) nextRetry() time.Duration {
	next := o.shortest
	for next <= time.Since(o.began) {
		next *= 2
	}
	return next
}

func (o *outage) backoff(int) time.Duration {
	return min(o.nextRetry(), time.Duration(o.end.Load())) - time.Since(o.began)
}

// lastUntil blocks until so many jobs have failed, and the outage has ended.
func (o *outage) lastUntil(ctx context.Context, jobs int) error {
	for o.failed.Load() < int64(jobs) {
		if ctx.Err() != nil {
			return fmt.Errorf("only %d of %d jobs were tried during the outage: %w", o.failed.Load(), jobs, ctx.Err())
		}
		rest(ctx, backlogPoll)
	}
	end := o.nextRetry()
	o.end.Store(int64(end))
	rest(ctx, end-time.Since(o.began))
	return ctx.Err()
}

// recovery measures how long the same jobs take to drain, with or without an outage before.
func (q *queueRun) recovery(ctx context.Context) (m load.Measure, err error) {
	queue := q.queue.(workqueue.Retrying)
	keys, runnable := outageKeys(int(scaled(outageJobs, q.Scale)))
	for batch := range slices.Chunk(keys, enqueueBatch) {
		if err := queue.EnqueueKeyed(ctx, batch, q.body); err != nil {
			return m, fmt.Errorf("filling: %w", err)
		}
	}
	service := &outage{began: time.Now(), shortest: outageWindows * q.Window}
	if q.point == afterOutage {
		service.end.Store(math.MaxInt64)
	}
	starting, started := context.WithCancel(ctx)
	defer started()
	once := sync.OnceFunc(started)
	defer q.background(ctx, queueNodes, func(ctx context.Context, node int) error {
		return queue.WorkRetrying(ctx, node, queueWorkers, service.backoff, func(attempt int) error {
			once()
			return service.call(attempt)
		})
	})()
	<-starting.Done()
	if q.point == afterOutage {
		if err := service.lastUntil(ctx, runnable); err != nil {
			return m, err
		}
	}
	err = q.profile(q.point, "", func() error {
		m, err = q.drain(ctx, uint64(len(keys)), stepTimeout)
		return err
	})
	if err == nil && m.Ended < uint64(len(keys)) {
		err = fmt.Errorf("only %d of %d jobs were finished in %v", m.Ended, len(keys), m.Window)
	}
	return m, err
}
