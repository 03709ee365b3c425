package load

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"sync"
	"sync/atomic"
	"time"
)

// Source generates a caller's operations. It is used by one goroutine.
type Source interface {
	// Next fills op with the next operation. Its slices must stay unchanged until the next call.
	// before is the result of the previous operation; it is zero at first and after a failure.
	Next(op *Op, before Done)
}

// Phase is a period of load.
type Phase struct {
	// Workers is the number of callers, at least 1. A closed loop always has that many operations
	// in flight, and an open loop at most that many.
	Workers int
	// Rate is how many operations start per second, evenly spaced, in an open loop. 0 means a
	// closed loop.
	Rate float64
	// WarmUp is how long the load runs before the measurement, and Window how long it is measured.
	WarmUp, Window time.Duration
	// Source creates a worker's source. It is called from the goroutine that calls Run.
	Source func(worker int) Source
	// Clock is the source of time. Default: SystemClock.
	Clock Clock
	// Device is a directory on the device whose flushes are counted. If it is empty, none are.
	Device string
	// Then, if not nil, is called after each successful operation, and is timed as part of it.
	Then func(ctx context.Context, kind Kind) error
	// Progress, if not nil, is called every half second of the window with how many operations have
	// ended in it so far.
	Progress func(ended uint64)
}

// grace is how long Run waits for the operations that are in flight at the end of the window.
const grace = 10 * time.Second

// Run drives a cluster through a phase and blocks until it is over. It fails if ctx is done first.
// A failed operation is counted, and its caller pauses for 10 ms; ErrUnsupported ends the run.
// Operations that have not ended 10 s after the window are abandoned and count as failed.
func Run(ctx context.Context, cluster Cluster, p Phase) (Measure, error) {
	if p.Workers < 1 || p.Window <= 0 || p.WarmUp < 0 || p.Rate < 0 {
		return Measure{}, fmt.Errorf("load: expected at least one worker, a window above 0, "+
			"and a warm-up and a rate of at least 0; got %d, %v, %v, %v",
			p.Workers, p.Window, p.WarmUp, p.Rate)
	}
	if p.Clock == nil {
		p.Clock = SystemClock()
	}
	r := &run{Phase: p, cluster: cluster, began: p.Clock.Now()}
	r.recorder = newRecorder(r.began+p.WarmUp, p.Window, min(p.Workers, 2*runtime.GOMAXPROCS(0)))
	usage := r.drive(ctx)
	if err := ctx.Err(); err != nil {
		return Measure{}, err
	}
	if r.unsupported.Load() {
		return Measure{}, ErrUnsupported
	}
	m, err := r.recorder.measure()
	m.Usage, m.Began = usage, r.opened
	return m, err
}

// run is a phase in progress.
type run struct {
	Phase
	cluster  Cluster
	recorder *recorder
	began    time.Duration
	next     atomic.Int64 // open loop: the number of the next operation
	// opening sets opened, the wall-clock start of the window, and before, the meter's reading at that time.
	opening sync.Once
	opened  time.Time
	before  meter
	// unsupported is set if an operation failed with ErrUnsupported.
	unsupported atomic.Bool
}

// drive starts the workers, watches the window and waits for all of them. It returns the resources
// used during the window.
func (r *run) drive(ctx context.Context) Usage {
	ops, cancel := context.WithCancel(ctx)
	defer cancel()
	var workers sync.WaitGroup
	for i := range r.Workers {
		c := caller{run: r, cancel: cancel, source: r.Source(i), op: Op{Worker: i}}
		workers.Add(1)
		go func() {
			defer workers.Done()
			if r.Rate > 0 {
				c.open(ops)
			} else {
				c.closed(ops)
			}
		}()
	}
	usage := r.watch(ops)
	overdue := time.AfterFunc(grace, cancel)
	defer overdue.Stop()
	workers.Wait()
	return usage
}

// watch reports progress until the end of the window, and returns the resources used during it.
func (r *run) watch(ctx context.Context) Usage {
	r.Clock.Wait(ctx, r.recorder.start)
	r.openWindow()
	for at := r.recorder.start; at < r.recorder.stop && ctx.Err() == nil; {
		at = min(at+500*time.Millisecond, r.recorder.stop)
		r.Clock.Wait(ctx, at)
		if r.Progress != nil && ctx.Err() == nil {
			r.Progress(r.recorder.ended())
		}
	}
	return readMeter(r.cluster, r.Device).since(r.before)
}

// openWindow reads the meter, once. The callers of a closed loop call it too, because they can keep the goroutine
// that watches from running for a part of the window, whose usage would then be missing.
func (r *run) openWindow() {
	r.opening.Do(func() {
		r.opened = time.Now().Round(0) // strip the monotonic reading
		r.before = readMeter(r.cluster, r.Device)
	})
}

// caller is one of the callers of a run.
type caller struct {
	*run
	cancel context.CancelFunc
	source Source
	op     Op
	before Done
}

// closed runs a closed loop: one operation after another until the window ends.
func (c *caller) closed(ctx context.Context) {
	c.repeatUntil(ctx, c.recorder.start)
	c.openWindow()
	c.repeatUntil(ctx, c.recorder.stop)
}

func (c *caller) repeatUntil(ctx context.Context, end time.Duration) {
	for now := c.Clock.Now(); now < end && ctx.Err() == nil; {
		now = c.do(ctx, now, false)
	}
}

// open runs an open loop: it takes the next scheduled operation, waits until it is due, and
// performs it. Latency counts from the scheduled time, however late the operation begins. A stall
// therefore shows in the latencies of all operations that should have begun during it.
func (c *caller) open(ctx context.Context) {
	for ctx.Err() == nil {
		due := c.began + time.Duration(float64(c.next.Add(1)-1)/c.Rate*float64(time.Second))
		if due >= c.recorder.stop {
			return
		}
		c.Clock.Wait(ctx, due)
		if ctx.Err() != nil {
			return
		}
		c.do(ctx, due, c.Clock.Now()-due > time.Millisecond)
	}
}

// do performs and records the next operation, and returns the time at which it ended.
func (c *caller) do(ctx context.Context, begun time.Duration, late bool) time.Duration {
	c.source.Next(&c.op, c.before)
	kind := c.op.Kind
	done, err := c.call(ctx)
	if err == nil && c.Then != nil {
		err = c.Then(ctx, kind)
	}
	ended := c.Clock.Now()
	c.recorder.add(c.op.Worker, outcome{kind: kind, begun: begun, ended: ended, late: late, done: done, err: err})
	c.before = done
	if err == nil {
		return ended
	}
	c.before = Done{}
	if errors.Is(err, ErrUnsupported) {
		c.unsupported.Store(true)
		c.cancel()
	}
	c.Clock.Wait(ctx, ended+10*time.Millisecond)
	return c.Clock.Now()
}

// call passes the operation to the cluster. It performs a ReadModifyWrite as two calls.
func (c *caller) call(ctx context.Context) (Done, error) {
	if c.op.Kind != ReadModifyWrite {
		return c.cluster.Do(ctx, &c.op)
	}
	c.op.Kind = Get
	if _, err := c.cluster.Do(ctx, &c.op); err != nil {
		return Done{}, err
	}
	c.op.Kind = Put
	return c.cluster.Do(ctx, &c.op)
}

// Watch leaves a cluster idle for settle, and then returns the resources that it uses during an
// idle window. It fails if ctx is done first.
func Watch(ctx context.Context, cluster Cluster, device string, settle, window time.Duration) (Usage, error) {
	clock := SystemClock()
	clock.Wait(ctx, settle)
	before := readMeter(cluster, device)
	clock.Wait(ctx, settle+window)
	return readMeter(cluster, device).since(before), ctx.Err()
}
