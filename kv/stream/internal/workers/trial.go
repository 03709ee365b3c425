package workers

import (
	"context"
	"time"

	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/kv/stream/internal/workers/policy"
)

const (
	// markTimeout limits the write of a key in trialDir.
	markTimeout = 10 * time.Second
	// longestTurn is how long a trial may hold up those of other consumers.
	longestTurn = time.Minute
)

// HoldTurn is called after a send to Lease.Trial. The turn lasts until end is called, or for a limited time,
// since a handler may hang. If the waiters gave up instead, all those in a long queue would run together.
func HoldTurn(trial chan struct{}, limit time.Duration) (end func()) {
	expiry := time.AfterFunc(min(limit, longestTurn), func() { <-trial })
	return func() {
		if expiry.Stop() {
			<-trial
		}
	}
}

// runTrial is run for a message that may crash the process. A crash makes suspects in all consumers of the
// process, so they take turns, and a key tells the scheduler whose turn it was.
func (a *Attempt) runTrial(membership, wanted context.Context) {
	e := a.executor
	a.outcome = outcome{Claim: a.outcome.Claim, Result: policy.Returned}
	select {
	case e.trials <- struct{}{}:
		defer HoldTurn(e.trials, longestTurn)()
	case <-e.stop:
		return
	case <-wanted.Done():
		return
	}
	key := e.Keys.numbered(trialDir, e.id)
	a.markTrial(membership, model.Put(key, nil))
	if a.inDoubt {
		return
	}
	ctx, cancel := context.WithTimeout(wanted, e.Timeout)
	defer cancel()
	a.run(membership, ctx)
	a.markTrial(membership, model.Delete(key))
}

// markTrial writes the trial's key, or sets inDoubt.
func (a *Attempt) markTrial(membership context.Context, op model.Op) {
	ctx, cancel := context.WithTimeout(membership, markTimeout)
	defer cancel()
	if a.executor.send(ctx, model.If(a.executor.member).Then(op)) != nil {
		a.inDoubt = true
	}
}
