package campaign

import (
	"context"
	"time"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/internal/harness/chaos/history"
)

// A client that waits for each reply abandons a silent leader, and never sees what that leader
// answers once it resumes. The clients in this file send reads without waiting for earlier replies,
// and have long timeouts. A stopped leader that resumes therefore finds reads that were sent long
// after its successor was elected, and must know not to answer them.
const (
	askEvery = 50 * time.Millisecond
	// askTimeout is longer than any node is stopped.
	askTimeout = 8 * time.Second
	// maxAsked bounds the reads that one client has in flight.
	maxAsked = 256
)

// startAsking starts such a client for each node; their ids begin with id.
func (w *workload) startAsking(id int) error {
	for i, endpoint := range w.endpoints {
		c, err := w.openWith(client.Options{
			Endpoints:      []string{endpoint},
			AttemptTimeout: askTimeout,
			DialTimeout:    attemptTimeout,
			RetryTimeout:   askTimeout,
		})
		if err != nil {
			return err
		}
		w.start(func() { w.ask(c, id+i) })
	}
	return nil
}

// ask reads a key periodically until the run ends.
func (w *workload) ask(c *client.Client, id int) {
	asked := make(chan struct{}, maxAsked)
	ticker := time.NewTicker(askEvery)
	defer ticker.Stop()
	for {
		select {
		case <-ticker.C:
		case <-w.ctx.Done():
			return
		}
		select {
		case asked <- struct{}{}:
		default:
			continue // enough are in flight
		}
		w.start(func() {
			defer func() { <-asked }()
			ctx, cancel := context.WithTimeout(context.Background(), askTimeout)
			defer cancel()
			op := history.Op{Client: id, Call: w.rec.Now()}
			op.Key = keyOf(int(op.Call / generation))
			w.lookUp(ctx, &op, c, client.Linearizable)
			op.Return = w.rec.Now()
			w.rec.Add(op)
			w.tally.count(&op)
		})
	}
}
