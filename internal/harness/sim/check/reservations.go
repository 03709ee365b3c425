package check

import (
	"bytes"
	"slices"

	"github.com/ledgerkv/ledgerkv/kv/model"
)

// Reservations is a model of a store's queue of reservations, as docs/internals/format.md specifies it, without
// the limits on its length. It is told of entries in the order of the log. The zero value is empty.
type Reservations struct {
	clock uint64
	queue []reserved
}

type reserved struct {
	session      model.LeaseID
	id, deadline uint64
	failures     int
	spans        []model.Span
}

func (q *Reservations) find(session model.LeaseID, id uint64) int {
	return slices.IndexFunc(q.queue, func(r reserved) bool { return r.session == session && r.id == id })
}

// Ahead returns the number of reservations to which a transaction has to yield. session is 0 for none.
func (q *Reservations) Ahead(session model.LeaseID, t model.Txn) (ahead int) {
	for _, r := range q.queue {
		if t.Reservation.ID == 0 || (r.session == session && r.id == t.Reservation.ID) {
			break
		}
		writes := false
		eachOp(&model.Txn{Success: t.Success}, nil, func(op *model.Op) {
			writes = writes || slices.ContainsFunc(r.spans, func(s model.Span) bool { return mayWrite(op, s) })
		})
		if writes {
			ahead++
		}
	}
	return ahead
}

// mayWrite reports whether an operation could write a key of a span.
func mayWrite(op *model.Op, s model.Span) bool {
	below := func(key, to []byte) bool { return len(to) == 0 || bytes.Compare(key, to) < 0 }
	switch op.Kind {
	case model.OpPut, model.OpDelete, model.OpAdd:
		return bytes.Compare(s.From, op.Key) <= 0 && below(op.Key, s.To)
	case model.OpDeleteRange:
		from, to := op.Range.Bounds()
		first := slices.MaxFunc([][]byte{from, s.From}, bytes.Compare)
		return below(first, to) && below(first, s.To)
	}
	return false
}

// Executed notes that a transaction of a session has taken a branch. It reports whether that has
// moved its reservation from the head of the queue to the back.
func (q *Reservations) Executed(session model.LeaseID, want model.Reservation, succeeded bool) (demoted bool) {
	const slack, headFailures = 220, 4
	next := reserved{session, want.ID, q.clock + uint64(want.TTL.Milliseconds()) + slack, 0, want.Spans}
	keep := want.ID != 0 && session != 0 && want.TTL > 0 && !succeeded
	if at := q.find(session, want.ID); at >= 0 {
		if at == 0 {
			next.failures = q.queue[0].failures + 1
		}
		if demoted = keep && next.failures == headFailures; keep && !demoted {
			q.queue[at] = next
			return false
		}
		q.queue = slices.Delete(q.queue, at, at+1)
	}
	next.failures = 0
	if keep {
		q.queue = append(q.queue, next)
	}
	return demoted
}

// Clock notes a reading of the lease clock, in milliseconds. It reports whether a reservation ends.
func (q *Reservations) Clock(reading uint64) bool {
	q.clock = max(q.clock, reading)
	return q.drop(func(r reserved) bool { return r.deadline <= q.clock })
}

// End notes the end of a session. It reports whether a reservation ends.
func (q *Reservations) End(session model.LeaseID) bool {
	return q.drop(func(r reserved) bool { return r.session == session })
}

func (q *Reservations) drop(ended func(reserved) bool) bool {
	before := len(q.queue)
	q.queue = slices.DeleteFunc(q.queue, ended)
	return len(q.queue) < before
}
