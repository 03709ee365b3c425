package turns

import (
	"context"
	"math/rand/v2"
	"sync/atomic"

	"github.com/ledgerkv/ledgerkv/kv/model"
)

// Ticket identifies an Update. 0 means none.
type Ticket uint64

// NewTicket returns a random ticket.
func NewTicket() Ticket { return Ticket(rand.Uint64() | 1) }

type carrierKey struct{}

type carrier struct {
	context.Context
	ticket atomic.Uint64
	caller string
}

// Value returns the carrier for carrierKey.
func (c *carrier) Value(key any) any {
	if _, ok := key.(carrierKey); ok {
		return c
	}
	return c.Context.Value(key)
}

// With returns a context for one call of Txn with a ticket.
func With(ctx context.Context, ticket Ticket) context.Context { return WithCaller(ctx, ticket, "") }

// WithCaller is With for a remote caller, which gets its own places in the queue.
func WithCaller(ctx context.Context, ticket Ticket, caller string) context.Context {
	if ticket == 0 {
		return ctx
	}
	c := &carrier{Context: ctx, caller: caller}
	c.ticket.Store(uint64(ticket))
	return c
}

// Caller returns the caller that WithCaller has named, or "".
func Caller(ctx context.Context) string {
	if c, ok := ctx.Value(carrierKey{}).(*carrier); ok {
		return c.caller
	}
	return ""
}

// Take returns the ticket of ctx, only once. A resent commit must have none: an earlier copy may have
// succeeded, which only the log can tell.
func Take(ctx context.Context) Ticket {
	if c, ok := ctx.Value(carrierKey{}).(*carrier); ok {
		return Ticket(c.ticket.Swap(0))
	}
	return 0
}

// Deferral returns the answer to a commit that was not proposed, and whose ticket is queued. Its form is part of the
// client protocol: a failure with an applied index, which no result from the log has. It is not an error, because a
// wrapper of a DB would report or resend that.
func Deferral(applied model.Index) model.TxnResult { return model.TxnResult{Applied: max(applied, 1)} }

// Deferred reports whether the result of a commit is a Deferral.
func Deferred(result *model.TxnResult) bool { return !result.Succeeded && result.Applied != 0 }
