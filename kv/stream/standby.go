package stream

import (
	"context"
	"errors"
	"time"

	"github.com/ledgerkv/ledgerkv/kv/txn"
)

const (
	// An instance yields to a standby when its handler has failed failuresPerTurn times in a row, or
	// has run for patienceTTLs times the TTL.
	failuresPerTurn = 3
	patienceTTLs    = 3
	// maxDoublings keeps the patience from overflowing.
	maxDoublings = 15
)

var (
	errHandlerFailing = errors.New("stream: the handler keeps failing, so another instance takes over")
	errHandlerStalled = errors.New("stream: the handler did not return in time, so another instance takes over; " +
		"if the handler is only slow, raise Options.TTL")
)

// patience returns how long the handler may run while a standby waits. It doubles with each instance
// that ran out of it at this message, so that a handler that is only slow does finish.
func (in *instance) patience() time.Duration {
	return max(patienceTTLs*in.opts.TTL<<min(in.record.Stalls, maxDoublings), 2*in.slowest)
}

// shouldYield reports whether a standby should retry the message at which the handler has failed. A
// standby also gets the last attempt before OnFailure.
func (in *instance) shouldYield(ctx context.Context) bool {
	return (in.failures >= failuresPerTurn || in.lastAttempt()) && in.hasStandby(ctx)
}

// supervise ends the turn if the session ends, or the handler hangs while a standby waits. It returns
// once the turn has ended.
func (t *turn) supervise(ctx context.Context, end context.CancelCauseFunc) {
	var recheck <-chan time.Time
	var hung uint64
	for {
		select {
		case <-ctx.Done():
			return
		case <-t.session.Done():
			end(lostTurn(t.session.Err()))
			return
		case <-t.stalled.C:
			hung = t.running.Load()
		case <-recheck:
		}
		standby := t.hasStandby(ctx)
		switch {
		case hung == 0 || hung != t.running.Load():
		case standby:
			end(lostTurn(errHandlerStalled))
			t.recordStall(ctx)
			return
		default:
			recheck = time.After(t.opts.TTL)
		}
	}
}

// recordStall gives the next instance more time. It does not count against the message.
func (t *turn) recordStall(ctx context.Context) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), resignTimeout)
	defer cancel()
	err := txn.Update(ctx, t.db, func(tx *txn.Tx) error {
		r, err := t.id.get(tx)
		r.Stalls++
		r.fail(errHandlerStalled)
		tx.Require(t.fence())
		t.id.put(tx, r)
		return err
	})
	t.log.Warn("the consumer's handler hangs", "err", errors.Join(errHandlerStalled, err))
}
