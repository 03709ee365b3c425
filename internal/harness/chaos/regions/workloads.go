package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/base/clock"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/coord"
	"github.com/ledgerkv/ledgerkv/kv/stream"
	"github.com/ledgerkv/ledgerkv/kv/table"
)

const (
	operationTimeout = 30 * time.Second
	// maxRest is the longest pause between two operations of one workload.
	maxRest = 3 * time.Second
)

type order struct {
	Node    string
	Shipped bool
}

var (
	orders = table.New[string, order]("orders")
	// unshipped finds the orders of a node whose job is not done.
	unshipped = table.Index(orders, "unshipped", func(o order) string {
		if o.Shipped {
			return ""
		}
		return o.Node
	})
	counters  = table.New[string, int]("counters")
	shipments = stream.New[string]("shipments")
)

// workloads are the operations of one node. The first error goes to fail, which ends the context.
type workloads struct {
	node  kv.NodeID
	store *kv.Store
	fail  context.CancelCauseFunc

	shipped atomic.Int64
}

// run runs all workloads for a time, waits for this node's jobs, and returns a summary. The worker runs until ctx ends.
func (w *workloads) run(ctx context.Context, duration time.Duration) string {
	session, err := coord.NewSession(ctx, w.store, coord.SessionOptions{})
	if err != nil {
		w.fail(fmt.Errorf("opening a session: %w", err))
		return ""
	}
	go func() {
		opts := stream.WorkOptions{Logger: slog.New(slog.NewTextHandler(w, &slog.HandlerOptions{Level: slog.LevelWarn}))}
		w.fail(fmt.Errorf("the worker has ended: %w", shipments.Work(ctx, w.store, "shipping", opts, w.ship)))
	}()
	end := time.Now().Add(duration)
	mutex := coord.NewMutex(session, "locks/one")
	var placed, locked string
	var running sync.WaitGroup
	running.Go(func() { placed = w.repeat(ctx, end, "orders", w.place) })
	running.Go(func() {
		locked = w.repeat(ctx, end, "locks", func(ctx context.Context, _ int) error { return w.lock(ctx, mutex) })
	})
	running.Wait()
	if err := errors.Join(eventually(ctx, w.allShipped), session.Close(ctx)); err != nil {
		w.fail(err)
	}
	return fmt.Sprintf("%s, %s, %d jobs", placed, locked, w.shipped.Load())
}

// Write takes a line of the worker's log, which has only warnings and errors.
func (w *workloads) Write(line []byte) (int, error) {
	w.fail(fmt.Errorf("the worker has logged: %s", line))
	return len(line), nil
}

// repeat runs an operation until end, and returns a summary.
func (w *workloads) repeat(
	ctx context.Context, end time.Time, name string, op func(context.Context, int) error,
) string {
	var count int
	var slowest time.Duration
	for ; time.Now().Before(end) && ctx.Err() == nil; count++ {
		began := time.Now()
		limited, cancel := context.WithTimeout(ctx, operationTimeout)
		if err := op(limited, count); err != nil {
			w.fail(fmt.Errorf("%s: %w", name, err))
		}
		cancel()
		slowest = max(slowest, time.Since(began))
		_ = clock.Sleep(ctx, rand.N(maxRest))
	}
	return fmt.Sprintf("%d %s (slowest %v)", count, name, slowest.Round(10*time.Millisecond))
}

// place creates an order and its job, and counts it in a row for which all nodes contend. It then reads the order.
func (w *workloads) place(ctx context.Context, number int) error {
	id := fmt.Sprintf("%s-%d", w.node, number)
	err := kv.Update(ctx, w.store, func(tx *kv.Tx) error {
		count, err := counters.Get(tx, "orders")
		if err != nil && !errors.Is(err, kv.ErrNotFound) {
			return err
		}
		counters.Put(tx, "orders", count+1)
		shipments.Append(tx, id, stream.Key(id))
		return orders.Create(tx, id, order{Node: string(w.node)})
	})
	if err != nil {
		return err
	}
	_, err = orders.On(w.store).Get(ctx, id)
	return err
}

// ship is the handler of a job.
func (w *workloads) ship(ctx context.Context, job stream.Job[string]) error {
	err := job.Commit(ctx, func(tx *kv.Tx) error {
		o, err := orders.Get(tx, job.Value)
		if err != nil {
			return err
		}
		if o.Shipped {
			return fmt.Errorf("order %s was shipped before", job.Value)
		}
		o.Shipped = true
		orders.Put(tx, job.Value, o)
		return nil
	})
	if err != nil {
		w.fail(fmt.Errorf("jobs: %w", err))
		return err
	}
	w.shipped.Add(1)
	return nil
}

func (w *workloads) allShipped(ctx context.Context) error {
	for _, err := range unshipped.All(ctx, w.store, string(w.node)) {
		return errors.Join(errors.New("an order has not been shipped"), err)
	}
	return nil
}

// lock takes the lock, and writes a row that only the lock protects.
func (w *workloads) lock(ctx context.Context, mutex *coord.Mutex) error {
	token, err := mutex.Lock(ctx)
	if err != nil {
		return err
	}
	last, err := counters.On(w.store).Get(ctx, "token")
	if err != nil && !errors.Is(err, kv.ErrNotFound) {
		return err
	}
	if last >= int(token) {
		return fmt.Errorf("expected a token above %d, found %d", last, token)
	}
	if err := counters.On(w.store).Put(ctx, "token", int(token)); err != nil {
		return err
	}
	return mutex.Unlock(ctx)
}
