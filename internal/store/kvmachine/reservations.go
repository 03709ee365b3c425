package kvmachine

import (
	"bytes"
	"encoding/binary"
	"slices"
	"sync/atomic"
	"time"

	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/statemachine"
)

const (
	// maxReservations limits the queue, and maxOwnReservations the part of it that belongs to one
	// session, or to the sessions of one user. Beyond them a failed transaction reserves nothing.
	maxReservations    = 1 << 10
	maxOwnReservations = 1 << 8
	// maxHeadFailures is how many failures at the head of the queue move a reservation to the back.
	// Plain writes wait only for a while, so its transaction may never succeed.
	maxHeadFailures = 4

	// reservationAttribute: place (8) → session, ID, deadline and failures (8 each), spans.
	reservationAttribute = 'q'
)

// reservationQueue has the reservations of a machine, oldest first; see model.Reservation. It is a
// part of the replicated state, which the engine keeps as attributes. Guarded by Machine.changing.
type reservationQueue struct {
	list []reservation
	// gate is nil while plain writes need not wait. Any goroutine reads it.
	gate     atomic.Pointer[gate]
	lastGate gate
}

type reservation struct {
	// place orders the queue.
	place   uint64
	session model.LeaseID
	id      uint64
	// deadline is the reading of the lease clock at which it ends. That clock runs, because the
	// session is a lease.
	deadline uint64
	// failures counts the failed attempts at the head of the queue.
	failures uint64
	// value is the attribute, which is never modified. The bounds of spans are parts of it.
	value []byte
	spans spanSet
}

func (r *reservation) key() []byte {
	return binary.BigEndian.AppendUint64([]byte{reservationAttribute}, r.place)
}

// parseReservation returns the reservation of an attribute's value, which it keeps.
func parseReservation(place uint64, value []byte) (_ reservation, ok bool) {
	c := newCursor(value)
	r := reservation{place: place, value: value}
	r.session, r.id, r.deadline, r.failures = model.LeaseID(c.number()), c.number(), c.number(), c.number()
	r.spans = c.spans()
	return r, c.Err == nil && len(c.Rest) == 0
}

// load appends the reservation of an attribute. Attributes come in the order of the queue.
func (q *reservationQueue) load(a statemachine.Attribute) bool {
	if len(a.Key) != 9 || a.Key[0] != reservationAttribute {
		return false
	}
	r, ok := parseReservation(binary.BigEndian.Uint64(a.Key[1:]), bytes.Clone(a.Value))
	q.list = append(q.list, r)
	return ok
}

// position returns the index of a reservation, or the length of the queue if it has none.
func (q *reservationQueue) position(session model.LeaseID, id uint64) int {
	for i := range q.list {
		if q.list[i].id == id && q.list[i].session == session {
			return i
		}
	}
	return len(q.list)
}

// ahead returns the number of reservations to which a transaction has to yield.
func (q *reservationQueue) ahead(session model.LeaseID, t *model.Txn) (n int) {
	if t.Reservation.ID == 0 {
		return 0
	}
	earlier := q.list[:q.position(session, t.Reservation.ID)]
	if len(earlier) == 0 {
		return 0
	}
	written := newSpanSet(appendWritten(nil, t.Success))
	for i := range earlier {
		if written.overlaps(earlier[i].spans) {
			n++
		}
	}
	return n
}

// release ends one reservation.
func (q *reservationQueue) release(batch statemachine.Batch, at int) error {
	key := q.list[at].key()
	q.list = slices.Delete(q.list, at, at+1)
	return setAttribute(batch, key, nil)
}

// settleReservation places, renews or ends the reservation of the current transaction.
func (s *applier) settleReservation(want *model.Reservation, failed bool) error {
	q, session := s.reservations, model.LeaseID(s.command.session.ID)
	if want.ID == 0 || session == 0 {
		return nil
	}
	at, keep := q.position(session, want.ID), failed && want.TTL > 0
	if at < len(q.list) {
		failures := q.list[at].failures
		if at == 0 {
			failures++
		}
		if keep && failures < maxHeadFailures {
			return s.reserve(at, failures, want)
		}
		if err := q.release(s.batch, at); err != nil {
			return err
		}
	}
	if !keep || !s.mayReserve(session) {
		return nil
	}
	place := uint64(1)
	if len(q.list) > 0 {
		place = q.list[len(q.list)-1].place + 1
	}
	q.list = append(q.list, reservation{place: place})
	return s.reserve(len(q.list)-1, 0, want)
}

// mayReserve reports whether the queue has space for another reservation of a session.
func (s *applier) mayReserve(session model.LeaseID) bool {
	list, owner, own := s.reservations.list, s.leases.byID[session].owner, 0
	for i := range list {
		if list[i].session == session || (owner != "" && s.leases.byID[list[i].session].owner == owner) {
			own++
		}
	}
	return len(list) < maxReservations && own < maxOwnReservations
}

// reserve sets the reservation at an index of the queue to that of the current transaction.
func (s *applier) reserve(at int, failures uint64, want *model.Reservation) error {
	spans := newSpanSet(want.Spans)
	deadline := s.leases.clock + uint64(want.TTL/time.Millisecond) + clockSlack
	value := make([]byte, 0, 4*8+spansSize(spans))
	for _, n := range [...]uint64{s.command.session.ID, want.ID, deadline, failures} {
		value = binary.LittleEndian.AppendUint64(value, n)
	}
	r := &s.reservations.list[at]
	*r, _ = parseReservation(r.place, appendSpans(value, spans))
	return setAttribute(s.batch, r.key(), r.value)
}

// expireReservations ends the reservations whose deadline has come or whose session has ended.
func (s *applier) expireReservations() error {
	q := s.reservations
	for at := len(q.list) - 1; at >= 0; at-- {
		if r := &q.list[at]; r.deadline > s.leases.clock && s.leases.byID[r.session] != nil {
			continue
		}
		if err := q.release(s.batch, at); err != nil {
			return err
		}
	}
	return nil
}
