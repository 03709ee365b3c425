package model

import (
	"fmt"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/limits/kvlimit"
)

// Reservation reserves keys for a transaction that is retried after conflicts, so that faster
// transactions can't starve it. Package kv/txn sets a Reservation for you; you need one only for a
// retry loop of your own.
//
// The store keeps reservations in a queue. A transaction with a reservation ID must yield to the
// reservations that are ahead of its own. If the transaction has no reservation in the queue, all
// reservations are ahead of it. The transaction yields if its success branch could write a key that
// one of those reservations covers. To yield means to execute the failure branch and set
// [TxnResult.Ahead]. Writes without a reservation ID never yield, but wait for up to 2 s once a
// transaction has failed at the head of the queue.
//
// Only a transaction in a session (coord.Session) can reserve keys. If TTL is set, the transaction
// reserves Spans when it executes its failure branch. If a later attempt with the same ID also
// executes its failure branch, that attempt's spans replace the reserved ones. The reservation
// keeps its place in the queue. However, a reservation moves to the back after four failed attempts
// at the head of the queue.
//
// The reservation ends when a transaction with its ID succeeds or has a TTL of 0. It also ends when
// its TTL expires or the session ends. To end a reservation early, execute an empty transaction
// with its ID in the same session.
//
// A transaction's correctness never depends on reservations, so the store may ignore them. The
// store ignores spans that the user has no right to write. It adds no reservation to the queue in
// any of these cases:
//
//   - The queue is full.
//   - The session or user has too many reservations.
//   - The transaction's log entry would become too large.
type Reservation struct {
	// ID identifies a transaction within its session. Use the same ID for every attempt. 0 means no
	// reservation.
	ID uint64
	// TTL is how long Spans stay reserved, at most 10 s. 0 reserves nothing.
	TTL time.Duration
	// Spans are the keys that the next attempt will read. They may overlap.
	Spans []Span
}

// Span selects the keys in [From, To), without an upper bound if To is empty.
type Span struct{ From, To []byte }

func (r *Reservation) isZero() bool { return r.ID == 0 && r.TTL == 0 && len(r.Spans) == 0 }

func (r *Reservation) validate() error {
	if r.isZero() {
		return nil
	}
	size := 0
	for _, s := range r.Spans {
		if err := (RangeOptions{From: s.From, To: s.To}).Validate(); err != nil {
			return within("reservation", err)
		}
		size += len(s.From) + len(s.To)
	}
	switch {
	case r.ID == 0:
		return &InvalidError{Field: "reservation", Problem: "expected an ID, found 0"}
	case r.TTL < 0 || r.TTL > kvlimit.MaxReservationTTL:
		return &InvalidError{Field: "reservation",
			Problem: fmt.Sprintf("expected a TTL of 0 to %v, found %v", kvlimit.MaxReservationTTL, r.TTL)}
	case len(r.Spans) > kvlimit.MaxReservationSpans || size > kvlimit.MaxReservationBytes:
		return &InvalidError{Field: "reservation", Err: ErrTooLarge, Problem: fmt.Sprintf(
			"expected at most %d spans with %d bytes, found %d with %d",
			kvlimit.MaxReservationSpans, kvlimit.MaxReservationBytes, len(r.Spans), size)}
	}
	return nil
}
