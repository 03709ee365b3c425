package kvmachine

import (
	"context"
	"math"
	"time"

	"github.com/ledgerkv/ledgerkv/kv/model"
)

// maxGateWait limits how long a plain write waits for a reservation.
const maxGateWait = 2 * time.Second

// gate holds back the plain writes to the keys of the first reservation, once its transaction has
// failed although all others yield to it. Proposers wait at the gate; it is not replicated.
type gate struct {
	session model.LeaseID
	id      uint64
	spans   spanSet
	// wait comes from the reservation's first TTL. Later ones grow if the transaction itself waits
	// for a plain write.
	wait time.Duration
	// closed ends when the reservation ends or moves back, or when a write has waited in vain.
	closed context.Context
	open   context.CancelFunc
}

// updateGate makes the gate match the queue, at a reading of the lease clock.
func (q *reservationQueue) updateGate(clock uint64) {
	if len(q.list) == 0 || q.list[0].failures == 0 {
		q.removeGate()
		return
	}
	first := &q.list[0]
	g := q.lastGate
	if g.session != first.session || g.id != first.id {
		q.removeGate()
		ttl := milliseconds(first.deadline - min(first.deadline, clock+clockSlack))
		g = gate{session: first.session, id: first.id, wait: min(ttl, maxGateWait)}
	}
	if q.gate.Load() == nil {
		g.closed, g.open = context.WithCancel(context.Background())
	}
	g.spans = first.spans
	q.lastGate = g
	q.gate.Store(&g)
}

func (q *reservationQueue) removeGate() {
	if g := q.gate.Load(); g != nil {
		q.gate.Store(nil)
		g.open()
	}
}

// AwaitGate delays the proposal of an entry that would starve a transaction, for at most maxGateWait
// and half of the time that ctx has left. Safe from any goroutine.
func AwaitGate(ctx context.Context, m *Machine, entry []byte) {
	g := m.reservations.gate.Load()
	if g == nil || !plainWrites(entry).overlaps(g.spans) {
		return
	}
	var hurry <-chan time.Time
	if deadline, ok := ctx.Deadline(); ok {
		hurry = time.After(time.Until(deadline) / 2)
	}
	select {
	case <-time.After(g.wait):
		g.open()
	case <-g.closed.Done():
	case <-hurry:
	case <-ctx.Done():
	}
}

// plainWrites returns the keys that an entry may write without yielding to reservations.
func plainWrites(entry []byte) spanSet {
	var c command
	if c.decode(entry, math.MaxUint32) != nil || c.txn.Reservation.ID != 0 {
		return nil
	}
	return newSpanSet(appendWritten(nil, []model.Op{c.op, model.Nested(c.txn)}))
}
