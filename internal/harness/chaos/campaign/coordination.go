package campaign

import (
	"context"
	"time"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/internal/harness/chaos/history"
)

// These clients use the coordination features, alongside those that read and write. Package history
// does not check their keys, because leases delete some of them. Each client checks its own
// guarantees.

// The kinds of their operations, for the report.
const (
	watching     history.Kind = "watch"
	leasing      history.Kind = "lease"
	locking      history.Kind = "lock"
	sessionWrite history.Kind = "session write"
)

// coordinate starts these clients.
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

// counted counts the outcome of an operation that is not part of the history.
func (w *workload) counted(kind history.Kind, err error) (ok bool) {
	op := history.Op{Kind: kind, Return: w.rec.Now()}
	ok = w.end(&op, err)
	w.tally.count(&op)
	return ok
}

// rest sleeps for d, or until the run ends.
func (w *workload) rest(d time.Duration) {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-w.ctx.Done():
	}
}

// call returns a context for a call that the end of the run does not cancel.
func call() (context.Context, context.CancelFunc) {
	return context.WithTimeout(context.Background(), callTimeout)
}
