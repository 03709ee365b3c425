package service

import (
	"cmp"
	"context"

	"github.com/ledgerkv/ledgerkv/internal/api/budget"
	"github.com/ledgerkv/ledgerkv/internal/api/rights"
	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/internal/api/session"
	"github.com/ledgerkv/ledgerkv/internal/serve/observe"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/access"
	"github.com/ledgerkv/ledgerkv/node"
)

func observerOf(h *kv.Host) *observe.Observer {
	if h == nil {
		return nil
	}
	return observe.Of(h)
}

// beginCall begins to record a request for the slow log, traces and the audit log.
func (s *Service) beginCall(ctx context.Context, r *Request, g Group) {
	observer := s.observer
	if observer == nil && g.Store != nil { // The port was made before the host, or beside it.
		observer = observerOf(g.Store.Host())
	}
	r.call = observe.Call{Verb: operations[r.Op].label, Waits: r.Op.has(lengthy)}
	if r.Op.has(streams) {
		return
	}
	r.call.Begin(ctx, observer, budget.From(ctx).TakeWait())
	if r.Op.has(audited) || r.Op.has(changesKeys) && r.writes() {
		r.call.Audit()
	}
}

// BeginWrite is for a call that appends to a log itself; see observe.Call.BeginWrite.
func (r *Request) BeginWrite() *node.Timing { return r.call.BeginWrite() }

// writeContext carries what a store needs to know of a write, in one allocation.
type writeContext struct {
	context.Context
	write session.Write
	call  *observe.Call
}

func (c *writeContext) Value(key any) any {
	switch key.(type) {
	case session.Key:
		if c.write != (session.Write{}) {
			return &c.write
		}
	case observe.Key:
		return c.call
	}
	return c.Context.Value(key)
}

// endCall passes a request that has ended to the slow log, the tracer and the audit log.
func (r *Request) endCall(code rpc.Code, err error) {
	if r.call.Waits = r.call.Waits || r.Waited; !r.call.End() {
		return
	}
	// A store notes the effects of its entries itself.
	if e := r.call.Effects(); e != nil && r.Op.has(audited) && e.Note(0, err) {
		e.What = cmp.Or(r.Change, e.What, r.Op.String())
	} else if e != nil && code == rpc.CodeDenied && len(e.Changes) == 0 {
		e.Changes = deniedChanges(r.Needs())
	}
	report := observe.Report{Port: r.Port.String(), Group: r.Group, User: r.User(), Address: r.Address, Code: code}
	for _, need := range r.Needs() {
		if from, _, _ := need.Extent(); len(from) > 0 {
			report.Key = observe.ShortKey(from)
			break
		}
	}
	r.call.Report(&report)
}

// maxDeniedChanges bounds the audit line of a denied request, which any client can cause.
const maxDeniedChanges = 8

// deniedChanges returns the first writes that a denied request has asked for.
func deniedChanges(needs []rights.Need) (changes []observe.Change) {
	for i := 0; i < len(needs) && len(changes) < maxDeniedChanges; i++ {
		n := &needs[i]
		c := observe.Change{Op: "write", Lease: n.Lease}
		switch from, to, kind := n.Extent(); {
		case n.Right == access.Lease:
			c.Op = "revoke"
		case n.Right != access.Write || kind == rights.OfGroup:
			continue
		case kind == rights.OfStream:
			c.Stream = observe.ShortKey(from)
		case kind == rights.OfKey:
			c.Key = observe.ShortKey(from)
		default:
			c.From, c.To = observe.ShortKey(from), observe.ShortKey(to)
		}
		changes = append(changes, c)
	}
	return changes
}
