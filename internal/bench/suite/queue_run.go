package suite

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/bench/load"
	"github.com/ledgerkv/ledgerkv/internal/bench/report"
	"github.com/ledgerkv/ledgerkv/internal/bench/workloads/workqueue"
)

const (
	enqueueBatch = 2000
	backlogPoll  = 20 * time.Millisecond
	// idleSettle is how long consumers get to finish starting.
	idleSettle = 2 * time.Second
)

// queueRun is the measurement of a point on a work queue.
type queueRun struct {
	*cell
	point   report.Point
	cluster load.Cluster
	queue   workqueue.Queue
	body    []byte
	// fail ends the measurement's context.
	fail context.CancelCauseFunc
}

// onQueue returns a workload.measure that calls measure on a new cluster.
func onQueue(
	measure func(*queueRun, context.Context) (load.Measure, error),
) func(context.Context, *cell, report.Point) (load.Measure, error) {
	return func(ctx context.Context, c *cell, p report.Point) (m load.Measure, err error) {
		cluster, err := c.start(ctx, 1)
		if err != nil {
			return m, err
		}
		defer func() { err = errors.Join(err, c.stop(cluster)) }()
		queue, ok := cluster.(workqueue.Queue)
		if !ok {
			return m, load.ErrUnsupported
		}
		ctx, cancel := context.WithTimeout(ctx, stepTimeout+time.Duration(3*max(c.Rounds, 1))*(c.WarmUp+c.Window))
		defer cancel()
		ctx, fail := context.WithCancelCause(ctx)
		defer fail(nil)
		q := &queueRun{cell: c, point: p, cluster: cluster, queue: queue, body: make([]byte, smallValue), fail: fail}
		_, _ = rand.NewChaCha8([32]byte{}).Read(q.body) // It never fails.
		m, err = measure(q, ctx)
		return m, cmp.Or(context.Cause(ctx), err)
	}
}

// background runs n tasks until stop is called. A task that returns earlier fails the measurement.
func (q *queueRun) background(ctx context.Context, n int, task func(context.Context, int) error) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var tasks sync.WaitGroup
	for i := range n {
		tasks.Go(func() {
			err := task(ctx, i)
			if ctx.Err() == nil {
				q.fail(fmt.Errorf("a consumer has stopped: %w", err))
			}
		})
	}
	return func() {
		cancel()
		tasks.Wait()
	}
}

func (q *queueRun) startWorkers(ctx context.Context, handle func()) (stop func()) {
	return q.background(ctx, queueNodes, func(ctx context.Context, node int) error {
		return q.queue.Work(ctx, node, cmp.Or(q.point.Workers, queueWorkers), handle)
	})
}

// fill enqueues n messages, or as many as it can in the given time.
func (q *queueRun) fill(ctx context.Context, n int, limit time.Duration) error {
	for began := time.Now(); n > 0 && time.Since(began) < limit; n -= enqueueBatch {
		if err := q.queue.Enqueue(ctx, min(n, enqueueBatch), q.body); err != nil {
			return fmt.Errorf("filling: %w", err)
		}
	}
	return nil
}

// drain measures how a backlog of before messages shrinks, until it is empty or the window ends.
func (q *queueRun) drain(ctx context.Context, before uint64, window time.Duration) (m load.Measure, err error) {
	used := load.Meter(q.cluster, q.Dir)
	began := time.Now()
	left := before
	for err == nil && ctx.Err() == nil && left > 0 && time.Since(began) < window {
		rest(ctx, backlogPoll)
		left, err = q.queue.Backlog(ctx)
	}
	n := before - min(left, before)
	m = load.Measure{Began: began, Window: time.Since(began), Ended: n, Items: n, Bytes: n * smallValue, Usage: used()}
	if err == nil && n == 0 {
		err = fmt.Errorf("none of %d messages was finished in %v", before, m.Window)
	}
	return m, err
}

// drainForWindow is the part of a workload that is measured and profiled.
func (q *queueRun) drainForWindow(ctx context.Context, before uint64) (m load.Measure, err error) {
	err = q.profile(q.point, "", func() error {
		m, err = q.drain(ctx, before, q.Window)
		return err
	})
	return m, err
}

func (q *queueRun) slowHandlers(ctx context.Context) (load.Measure, error) {
	enough := idealRate(q.point.Workers) * (q.WarmUp + q.Window + time.Second).Seconds()
	if err := q.fill(ctx, int(enough), stepTimeout); err != nil {
		return load.Measure{}, err
	}
	defer q.startWorkers(ctx, func() { rest(ctx, slowHandler) })()
	rest(ctx, q.WarmUp)
	before, err := q.queue.Backlog(ctx)
	if err != nil {
		return load.Measure{}, err
	}
	return q.drainForWindow(ctx, before)
}

// emptyHandlers measures from the first call of a handler. A warm-up could use up the messages.
func (q *queueRun) emptyHandlers(ctx context.Context) (load.Measure, error) {
	if err := q.fill(ctx, int(scaled(queueMessages, q.Scale)), q.Window); err != nil {
		return load.Measure{}, err
	}
	before, err := q.queue.Backlog(ctx)
	if err != nil {
		return load.Measure{}, err
	}
	starting, started := context.WithCancel(ctx)
	defer started()
	defer q.startWorkers(ctx, sync.OnceFunc(started))()
	<-starting.Done()
	m, err := q.drainForWindow(ctx, before)
	if resident, ok := load.ResidentMemory(); ok {
		m.Values = map[string]float64{string(report.Resident): float64(resident)}
	}
	return m, err
}

// withDelayed measures empty handlers once for each round. It reports all but the last itself.
func (q *queueRun) withDelayed(ctx context.Context) (load.Measure, error) {
	if err := q.setAside(ctx); err != nil {
		return load.Measure{}, fmt.Errorf("delaying: %w", err)
	}
	for q.Round = 0; ; q.Round++ {
		m, err := q.emptyHandlers(ctx)
		if err != nil || q.Round+1 >= q.Rounds {
			return m, err
		}
		if err := q.found(q.point, m); err != nil {
			return m, err
		}
	}
}

// setAside enqueues the delayed messages, and waits until workers have passed them.
func (q *queueRun) setAside(ctx context.Context) error {
	if err := q.tell(message{Point: q.point, Doing: fmt.Sprintf("delaying %d", q.point.Size)}); err != nil {
		return err
	}
	for n := int(q.point.Size); n > 0; n -= enqueueBatch {
		err := q.queue.(workqueue.Waiting).EnqueueDelayed(ctx, min(n, enqueueBatch), q.body, 24*time.Hour)
		if err != nil {
			return err
		}
	}
	defer q.startWorkers(ctx, func() { q.fail(errors.New("a delayed message has run early")) })()
	m, err := q.drain(ctx, q.point.Size, stepTimeout)
	if err == nil && m.Window >= stepTimeout {
		err = fmt.Errorf("only %d messages were set aside in %v", m.Ended, stepTimeout)
	}
	return err
}

func (q *queueRun) idle(ctx context.Context) (m load.Measure, err error) {
	ready := make(chan struct{}, q.point.Size)
	defer q.background(ctx, cap(ready), func(ctx context.Context, number int) error {
		return q.queue.(workqueue.Waiting).Idle(ctx, number, sync.OnceFunc(func() { ready <- struct{}{} }))
	})()
	for range cap(ready) {
		select {
		case <-ready:
		case <-ctx.Done():
			return load.Measure{}, ctx.Err()
		}
	}
	load.ResidentMemory() // Otherwise the garbage of the start is collected in the window.
	rest(ctx, max(q.WarmUp, idleSettle))
	err = q.profile(q.point, "", func() error {
		used := load.Meter(q.cluster, q.Dir)
		began := time.Now()
		rest(ctx, q.Window)
		m = load.Measure{Began: began, Window: time.Since(began), Usage: used()}
		return nil
	})
	return m, err
}

// rest waits for d, or until ctx ends.
func rest(ctx context.Context, d time.Duration) {
	select {
	case <-time.After(d):
	case <-ctx.Done():
	}
}
