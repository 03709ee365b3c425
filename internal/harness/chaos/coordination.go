package main

import (
	"context"
	"time"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/internal/harness/chaos/history"
)

// The clients that coordinate, beside those that read and write. Their keys are not checked by
// package history: leases delete some, and what is promised of them is checked where they are used.

// The kinds of their operations, for the report.
const (
	watching     history.Kind = "watch"
	leasing      history.Kind = "lease"
	locking      history.Kind = "lock"
	sessionWrite history.Kind = "session write"
)

// coordinate starts them.
func (w *workload) coordinate() error {
	var clients []*client.Client
	for i := range 4 {
		c, err := w.open(i)
		if err != nil {
			return err
		}
		clients = append(clients, c)
	}
	clock := &leaseClock{workload: w, client: clients[0]}
	w.start(clock.run)
	for i := range 2 {
		w.start(func() { w.hold(clients[i+1], clock, i) })
	}
	w.start(func() { w.writeOnce(clients[3]) })
	lock := &protected{}
	for i := range 3 {
		w.start(func() { w.contend(lock, i) })
	}
	return nil
}

// counted notes how an operation ended that is not part of the history.
func (w *workload) counted(kind history.Kind, err error) (ok bool) {
	op := history.Op{Kind: kind, Return: w.rec.Now()}
	ok = w.end(&op, err)
	w.tally.count(&op)
	return ok
}

// rest waits for a time. It ends earlier when the run does.
func (w *workload) rest(d time.Duration) {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-w.ctx.Done():
	}
}

// call gives the context of a call that the end of the run does not cut short.
func call() (context.Context, context.CancelFunc) {
	return context.WithTimeout(context.Background(), callTimeout)
}
