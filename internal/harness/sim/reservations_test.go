package sim

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	sessions "github.com/ledgerkv/ledgerkv/internal/api/session"
	"github.com/ledgerkv/ledgerkv/internal/harness/sim/check"
	"github.com/ledgerkv/ledgerkv/internal/harness/tier"
	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/statemachine"
)

var reservationSeeds = flag.Uint64("reservation-seeds", tier.Pick[uint64](1, 2),
	"how many seeds TestReservationsKeepTheirOrderUnderFaults runs")

// reservationRun has transactions of a few sessions compete for a few keys, and compares the outcome
// of each committed entry with a model of the queue.
type reservationRun struct {
	*referenceRun
	queue check.Reservations
	// judges check the results of entries, by body.
	judges   map[string]func(data any) error
	sequence uint64
}

func (r *reservationRun) key() []byte { return []byte{byte('a' + r.random.IntN(6))} }

func (r *reservationRun) draw(m *kvmachine.Machine) (body []byte) {
	session := model.LeaseID(1 + r.random.IntN(3))
	ends := func(what string, end func() bool) {
		r.judges[string(body)] = func(any) error {
			if end() {
				r.reached[what] = true
			}
			return nil
		}
	}
	switch kind := r.random.IntN(60); {
	case kind < 3: // keeps snapshots small
		body = kvmachine.AppendCompact(nil, max(1, m.Revision()))
	case kind < 9:
		body = kvmachine.AppendGrant(nil, session, time.Hour)
	case kind == 9:
		body = kvmachine.AppendRevoke(nil, session)
		ends("ends with its session", func() bool { return r.queue.End(session) })
	case kind < 14:
		reading := uint64(r.Now().Milliseconds())
		body = kvmachine.AppendClock(nil, reading)
		ends("expires", func() bool { return r.queue.Clock(reading) })
	default:
		body = r.drawTxn(session)
	}
	return body
}

// drawTxn returns the entry of a transaction whose comparison holds or fails in every state.
func (r *reservationRun) drawTxn(session model.LeaseID) []byte {
	holds, absent := r.random.IntN(4) == 0, model.Version([]byte("absent"))
	txn := model.If(absent.Greater(0))
	if holds {
		txn = model.If(absent.Equals(0))
	}
	txn = txn.Then(model.Put(r.key(), make([]byte, 2<<10))) // large, so that logs are trimmed
	if txn.Reservation.ID = r.random.Uint64N(3); txn.Reservation.ID != 0 && r.random.IntN(8) > 0 {
		txn.Reservation.TTL = time.Duration(1+r.random.IntN(300)) * time.Millisecond
		txn.Reservation.Spans = []model.Span{{From: r.key(), To: r.key()}, {From: r.key(), To: r.key()}}
	}
	r.sequence++
	write := sessions.Write{ID: uint64(session), Sequence: r.sequence, Acknowledged: max(r.sequence, 33) - 32}
	body := kvmachine.Stamp(kvmachine.AppendTxn(nil, txn), write)
	r.judges[string(body)] = func(data any) error {
		result, executed := data.(*model.TxnResult)
		if !executed { // Its session has ended, or has acknowledged it.
			return nil
		}
		ahead := r.queue.Ahead(session, txn)
		if result.Ahead != ahead || result.Succeeded != (holds && ahead == 0) {
			return fmt.Errorf("expected %d reservations ahead of %+v in session %d, whose comparison is %v, found %+v",
				ahead, txn.Reservation, session, holds, result)
		}
		if holds && ahead > 0 {
			r.reached["stops a commit"] = true
		}
		if r.queue.Executed(session, txn.Reservation, result.Succeeded) {
			r.reached["moves to the back"] = true
		}
		return nil
	}
	return body
}

func (r *reservationRun) check(e statemachine.Entry) error {
	result, err := r.applyToReference(e)
	if judge := r.judges[string(e.Body)]; judge != nil && err == nil {
		err = judge(result.Data)
	}
	return err
}

func TestReservationsKeepTheirOrderUnderFaults(t *testing.T) {
	reached, ran := map[string]bool{}, 0
	for seed := uint64(1); seed <= *reservationSeeds; seed++ {
		t.Run(fmt.Sprintf("seed=%d", seed), func(t *testing.T) {
			ran++
			r := &reservationRun{judges: map[string]func(any) error{}}
			r.referenceRun = newReferenceRun(t, seed, rand.New(rand.NewPCG(seed, 9)), r, reached)
			r.runFaults()
		})
	}
	if t.Failed() || ran < 2 { // One seed need not reach everything.
		return
	}
	require.Contains(t, reached, reachedInstall)
	for _, what := range []string{"stops a commit", "moves to the back", "expires", "ends with its session"} {
		require.Contains(t, reached, what)
	}
}
