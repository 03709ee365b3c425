package txn

import (
	"bytes"
	"context"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/limits/kvlimit"
	"github.com/ledgerkv/ledgerkv/internal/api/session"
	"github.com/ledgerkv/ledgerkv/internal/api/session/once"
	"github.com/ledgerkv/ledgerkv/internal/api/txscope/turns"
	"github.com/ledgerkv/ledgerkv/internal/base/clock"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

const (
	// The longest pause after a conflict doubles from firstBackoff to maxBackoff.
	firstBackoff = 500 * time.Microsecond
	maxBackoff   = 50 * time.Millisecond
	// An Update reserves what it reads once it has had reserveAfter conflicts and has run for
	// reserveDelay. Most conflicts resolve sooner, and a queue lowers the throughput.
	reserveAfter = 2
	reserveDelay = 50 * time.Millisecond
	// reserveMargin is added to a reservation's TTL, for the pause and for scheduling delays.
	reserveMargin = 4 * maxBackoff
	// releaseTimeout limits how long an Update waits to release a reservation, which otherwise expires.
	releaseTimeout = 250 * time.Millisecond
)

// lastReservationID makes IDs unique in the process, and so in each of its sessions.
var lastReservationID atomic.Uint64

// contention tracks the conflicts of one transaction across its attempts. It paces them, and takes
// a place in the store's queue of reservations if they keep failing; see model.Reservation.
type contention struct {
	id uint64
	// queued is set while ticket may have a place in the queue of a node.
	ticket turns.Ticket
	queued bool
	// began is when the first attempt began, and attemptBegan when the current one did.
	began, attemptBegan time.Time
	// shortest and longest are the durations of the attempts so far.
	shortest, longest time.Duration
	conflicts         int
	// reserved is set while the store may have a reservation.
	reserved bool
	// ahead is the number of reservations that the last commit has yielded to.
	ahead int
	// stalls counts the conflicts since the transaction joined the queue or moved in it.
	stalls int
}

func newContention() contention {
	now := time.Now()
	return contention{id: lastReservationID.Add(1), ticket: turns.NewTicket(), began: now, attemptBegan: now}
}

// reservation returns the reservation for the commit of tx.
func (tx *Tx) reservation() model.Reservation {
	c := &tx.contention
	if c.conflicts < reserveAfter || time.Since(c.began) < reserveDelay {
		return model.Reservation{ID: c.id}
	}
	if !c.reserved {
		c.reserved, c.stalls = true, 0
	}
	ttl := 2*max(c.longest, time.Since(c.attemptBegan)) + reserveMargin
	return model.Reservation{ID: c.id, TTL: min(ttl, kvlimit.MaxReservationTTL), Spans: fitSpans(tx.readSpans())}
}

// readSpans returns the keys and ranges that tx has read.
func (tx *Tx) readSpans() []model.Span {
	var spans []model.Span
	for _, e := range tx.buffer.all() {
		if e.read {
			spans = append(spans, model.Span{From: e.key, To: successor(e.key)})
		}
	}
	for _, s := range tx.spans {
		spans = append(spans, model.Span{From: s.from, To: s.to})
	}
	return spans
}

// fitSpans joins neighboring spans, with the keys between them, until they fit a reservation.
func fitSpans(spans []model.Span) []model.Span {
	slices.SortFunc(spans, func(a, b model.Span) int { return bytes.Compare(a.From, b.From) })
	for {
		size := 0
		for _, s := range spans {
			size += len(s.From) + len(s.To)
		}
		if len(spans) <= kvlimit.MaxReservationSpans && size <= kvlimit.MaxReservationBytes {
			return spans
		}
		joined := spans[:0]
		for pair := range slices.Chunk(spans, 2) {
			s, last := pair[0], pair[len(pair)-1]
			if s.To != nil && below(s.To, last.To) {
				s.To = last.To
			}
			joined = append(joined, s)
		}
		spans = joined
	}
}

// committed notes the result of a commit.
func (c *contention) committed(result *model.TxnResult) {
	c.queued = c.queued && !result.Succeeded
	if result.Ahead != c.ahead && c.reserved {
		c.stalls = 0
	}
	c.ahead, c.reserved = result.Ahead, c.reserved && !result.Succeeded
}

// backOff pauses after a conflict: for a random time that grows while the transaction makes no
// progress, and for longer the further back in the queue it is. It fails with ctx's error.
func (c *contention) backOff(ctx context.Context) error {
	took := time.Since(c.attemptBegan)
	if c.conflicts == 0 || took < c.shortest {
		c.shortest = took
	}
	c.longest = max(c.longest, took)
	pause := rand.N(clock.Backoff{First: firstBackoff, Max: maxBackoff}.At(c.stalls))
	if c.reserved && c.ahead > 1 {
		pause += time.Duration(c.ahead-1) * c.shortest / 2
	}
	c.conflicts++
	c.stalls++
	_ = clock.Sleep(ctx, min(pause, maxBackoff))
	c.attemptBegan = time.Now()
	return ctx.Err()
}

// releaseReservation ends the reservation of a transaction that ends without a successful commit. It
// does so even after the context has ended: others would wait for the TTL, and miss their deadlines too.
func (tx *Tx) releaseReservation() {
	if !tx.contention.reserved {
		return
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(tx.ctx), releaseTimeout)
	defer cancel()
	release := once.Mark(model.Txn{Reservation: model.Reservation{ID: tx.contention.id}}, session.Write{})
	_, _ = tx.db.Txn(once.Request(ctx), release) // If it fails, the reservation expires.
}
