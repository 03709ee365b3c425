package kvmachine

import (
	"context"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/limits/kvlimit"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

const (
	// maxIndexWait is how long an append waits for the backlog of rows to shrink.
	maxIndexWait = time.Second
	// A transaction holds a slot for every slotAppends of its appends while it is in flight, so a
	// small one needs none. There are enough slots for one transaction of the maximum size.
	slotAppends = 32
	appendSlots = kvlimit.MaxOps / slotAppends
)

// appendSlotPool limits the appends that a node has in flight in large transactions. The number of
// pending rows does not show them yet, so they could otherwise overrun its limit together, and have
// everyone's appends refused. It is not replicated.
type appendSlotPool struct {
	// turn is held by the caller that is collecting slots, so that callers are served in order.
	turn, used chan struct{}
}

func newAppendSlotPool() appendSlotPool {
	return appendSlotPool{turn: make(chan struct{}, 1), used: make(chan struct{}, appendSlots)}
}

// acquire takes n slots. It fails with ctx's error, and then holds none.
func (p appendSlotPool) acquire(ctx context.Context, n int) error {
	if n == 0 {
		return nil
	}
	select {
	case p.turn <- struct{}{}:
		defer func() { <-p.turn }()
	case <-ctx.Done():
		return ctx.Err()
	}
	for held := range n {
		select {
		case p.used <- struct{}{}:
		case <-ctx.Done():
			p.release(held)
			return ctx.Err()
		}
	}
	return nil
}

func (p appendSlotPool) release(n int) {
	for range n {
		<-p.used
	}
}

// Admission is a transaction's permission to be proposed.
type Admission struct {
	pool  appendSlotPool
	slots int
}

// Release must be called once, when the proposal has ended.
func (a Admission) Release() { a.pool.release(a.slots) }

// AdmitAppends slows writers down before the machine has to refuse their appends. A large transaction
// waits for its turn. Then any append waits up to maxIndexWait while more than half of the allowed
// rows are pending. It fails only with ctx's error. Safe from any goroutine.
func AdmitAppends(ctx context.Context, m *Machine, t *model.Txn) (Admission, error) {
	appends := countAppends(t)
	a := Admission{m.streams.slots, min(appends/slotAppends, appendSlots)}
	if err := a.pool.acquire(ctx, a.slots); err != nil {
		return Admission{}, err
	}
	backlogged := func(totals StreamSummary) bool { return totals.Pending > uint64(m.streams.tuning.MaxPending/2) }
	if c := &m.streams.committed; appends > 0 && backlogged(StreamTotals(m)) {
		ctx, cancel := context.WithTimeout(ctx, maxIndexWait)
		defer cancel()
		// The proposal reports whatever prevents the index entry.
		_ = c.await(ctx, nextIndex, func() bool { return !backlogged(c.totals) })
	}
	return a, nil
}

// countAppends returns the most appends that a transaction can execute.
func countAppends(t *model.Txn) (most int) {
	for _, ops := range [...][]model.Op{t.Success, t.Failure} {
		n := 0
		for i := range ops {
			switch ops[i].Kind {
			case model.OpAppend:
				n++
			case model.OpTxn:
				n += countAppends(ops[i].Txn)
			}
		}
		most = max(most, n)
	}
	return most
}
