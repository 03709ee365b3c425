package main

import (
	"context"
	"fmt"
	"log"
	"sync/atomic"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/base/clock"
)

// balancer probes the replicas, and sends requests to the ready ones. A replica has at most one request of each
// workload in flight, so a replica that hangs doesn't hold up the others.
type balancer struct {
	workloads []workload
	// interval is the least average time between the requests of a workload, over all replicas.
	interval time.Duration
	meter    *meter
	log      *log.Logger
	replicas atomic.Int64
}

// add serves a replica until its endLoad is called. Requests in flight then finish, unless ctx is done.
func (b *balancer) add(ctx context.Context, r *replica) {
	serving, end := context.WithCancel(ctx)
	r.endLoad = end
	b.replicas.Add(1)
	r.load.Go(func() {
		defer b.replicas.Add(-1)
		b.probe(serving, r)
	})
	for _, w := range b.workloads {
		r.load.Go(func() {
			for clock.Sleep(serving, b.interval*time.Duration(b.replicas.Load())) == nil {
				if r.ready.Load() {
					b.send(ctx, w, r)
				}
			}
		})
	}
}

func (b *balancer) probe(ctx context.Context, r *replica) {
	for clock.Sleep(ctx, pollInterval) == nil {
		err := r.call(ctx, "GET", "/readyz", nil)
		if ctx.Err() != nil {
			return
		}
		wasReady := r.ready.Swap(err == nil)
		switch {
		case err == nil && !wasReady:
			b.log.Printf("%v is ready", r)
		case err != nil && wasReady:
			b.log.Printf("no longer ready: %v", err)
			b.meter.unready()
		}
	}
}

func (b *balancer) send(ctx context.Context, w workload, r *replica) {
	began := time.Now()
	err := w.request(ctx, r)
	switch {
	case err == nil:
		b.meter.acknowledged(began, time.Now())
	case ctx.Err() != nil:
	case r.ending.Load() && r.hasExited(): // It was killed, and the error may come during a later step.
	default:
		err = fmt.Errorf("after %v: %w", time.Since(began).Round(time.Millisecond), err)
		b.log.Printf("a request has failed %v", err)
		b.meter.failed(err)
	}
}

// check makes sure that a replica accepts each workload's writes, and has all acknowledged ones.
func (b *balancer) check(ctx context.Context, r *replica) error {
	for _, w := range b.workloads {
		began := time.Now()
		if err := w.request(ctx, r); err != nil {
			return fmt.Errorf("after the step: %w", err)
		}
		b.meter.acknowledged(began, time.Now())
		if err := w.verify(ctx, r); err != nil {
			return err
		}
	}
	return nil
}
