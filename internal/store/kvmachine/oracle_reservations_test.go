package kvmachine_test

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/harness/enginetest"
	"github.com/ledgerkv/ledgerkv/internal/harness/sim/check"
	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/statemachine"
)

// reserving returns a transaction with a reservation. Its spans may be empty, unbounded or overlap.
func (g generator) reserving(now model.Revision) model.Txn {
	t := g.txn(now)
	t.Reservation = model.Reservation{ID: 1 + g.rng.Uint64N(4), TTL: time.Duration(g.rng.IntN(8)) * 100 * time.Millisecond}
	for range g.rng.IntN(4) {
		from, to := g.interval().Bounds()
		t.Reservation.Spans = append(t.Reservation.Spans, model.Span{From: from, To: to})
	}
	return t
}

// TestReservationsDoWhatTheModelSays moves the state between the engines by snapshots meanwhile.
func TestReservationsDoWhatTheModelSays(t *testing.T) {
	t.Parallel()
	g := generator{rand.New(rand.NewPCG(newSeed(t), 3))}
	m, o, queue := engines[0].open(t), newOracle(), check.Reservations{}
	apply(t, m, kvmachine.AppendGrant(nil, 1, time.Hour))
	apply(t, m, kvmachine.AppendGrant(nil, 2, time.Hour))
	for step := uint64(1); step <= 2000; step++ {
		if step%20 == 0 {
			apply(t, m, kvmachine.AppendClock(nil, step*10))
			queue.Clock(step * 10)
		}
		if step%450 == 0 {
			snapshot, err := m.Image()
			require.NoError(t, err)
			m = engines[step/450%2].open(t)
			require.NoError(t, m.Restore(enginetest.Source(enginetest.Chunks(t, snapshot))))
		}
		x, session := g.reserving(o.revision()), model.LeaseID(g.rng.IntN(3))
		if x.Validate() != nil {
			continue
		}
		body := kvmachine.AppendTxn(nil, x)
		if session != 0 {
			body = kvmachine.InSession(body, session, step, step)
		}
		ahead := queue.Ahead(session, x)
		if ahead > 0 {
			x = x.If(model.Version(b("absent")).Equals(1))
		}
		queue.Executed(session, x.Reservation, o.holds(x.Compares))
		want := o.outcome(x)
		if result, ok := want.(*model.TxnResult); ok {
			result.Ahead = ahead
		}
		requireResult(t, statemachine.Result{Value: uint64(o.revision()), Data: want}, apply(t, m, body))
	}
}
