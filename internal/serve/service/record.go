package service

import (
	"cmp"
	"context"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/rights"
	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/internal/api/session"
	"github.com/ledgerkv/ledgerkv/internal/node/request"
	"github.com/ledgerkv/ledgerkv/internal/serve/monitor"
	"github.com/ledgerkv/ledgerkv/internal/serve/observe"
	"github.com/ledgerkv/ledgerkv/internal/store/errcode"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/access"
)

func observerOf(h *kv.Host) *observe.Observer {
	if h == nil {
		return nil
	}
	return h.Internal().Observer
}

// beginCall begins to record a request.
func (s *Service) beginCall(ctx context.Context, r *Request, g Group) {
	observer := s.observer
	if observer == nil && g.Store != nil { // The port was made before the host, or beside it.
		observer = observerOf(g.Store.Host())
	}
	r.call = observe.Call{Port: r.Port, Verb: operations[r.Op].label, Waits: r.Op.has(lengthy), Lasts: r.Lasts}
	if r.Port != monitor.Client { // That port counts answers as they leave, including its own refusals.
		r.call.Counters = s.opts.Monitor.Counters
	}
	if r.Op.has(streams) {
		r.call.Begin(ctx, nil, 0)
		return
	}
	r.call.Begin(ctx, observer, r.Hold.TakeWait())
	if r.Op.has(audited) || (r.Op.has(changesKeys) && r.Writes()) {
		r.call.Audit()
	}
}

// BeginWrite is for a call that appends to a log itself; see observe.Call.BeginWrite.
func (r *Request) BeginWrite() *request.Timing { return r.call.BeginWrite() }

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

// record records a request that has ended, and logs refusals and administrative changes.
func (s *Service) record(r *Request, g Group, start time.Time, err error) {
	m, label, code := s.opts.Monitor, operations[r.Op].label, errcode.Of(err)
	s.noteActivity(r, err)
	took := time.Since(start)
	if !r.Op.has(streams) && !r.Waited {
		m.Latency(r.Port, label, took)
	}
	r.call.Waits = r.call.Waits || r.Waited
	recorded := r.call.End(code, func() *observe.Report { return r.report(code, err) })
	s.meter(r, g, recorded, took)
	switch {
	case code == rpc.CodeDenied:
		if r.user == nil {
			m.Refused(r.Port)
		}
		s.Warn(r.Caller, Denied, r.Op.String(), s.loggedDenial(r, err))
	case code == rpc.CodeQuota, code == rpc.CodeBusy:
		s.Warn(r.Caller, "a request was refused", r.Op.String(), errcode.Wire(err).Message)
	case r.Op.has(audited) && code == rpc.CodeOK:
		s.audit(r, "done")
	case r.Op.has(audited) && code == rpc.CodeUncertain:
		s.audit(r, "unknown")
	}
}

// meter counts a request for its store.
func (s *Service) meter(r *Request, g Group, code rpc.Code, took time.Duration) {
	redirected := r.Port == monitor.Client && code == rpc.CodeNotLeader // The next node counts it.
	if g.Store == nil || !r.Op.has(onStore) || r.Op == OpReportJobs || redirected {
		return
	}
	access := monitor.Reads
	if r.Writes() {
		access = monitor.Writes
	}
	s.opts.Monitor.MeterOf(g.Name).Request(access, code, took, r.Op.has(streams) || r.call.Waits)
}

// loggedDenial returns the message of a denial for the log. The client gets it with whole keys.
func (s *Service) loggedDenial(r *Request, err error) string {
	message := errcode.Wire(err).Message
	if s.observer.FullKeys() {
		return message
	}
	return rights.RedactKeys(message, r.Needs())
}

// Denied is the log message for a request that is not allowed.
const Denied = "a request was denied"

// Warn logs a refusal, at a bounded rate for each host.
func (s *Service) Warn(c Caller, message, verb, reason string) {
	s.warnings.Warn(s.opts.Logger, c.Address, message, "port", c.Port.String(), "verb", verb, "reason", reason)
}

func (s *Service) audit(r *Request, outcome string) {
	s.opts.Logger.Info("administration", "user", r.User(), "address", r.Address, "group", r.Group,
		"verb", r.Op.String(), "what", r.Change, "outcome", outcome)
}

// report describes a request that has ended, for the slow log, the tracer and the audit log.
func (r *Request) report(code rpc.Code, err error) *observe.Report {
	// A store notes the effects of its entries itself.
	if e := r.call.Effects(); e != nil && r.Op.has(audited) && e.Note(0, err) {
		e.What = cmp.Or(r.Change, e.What, r.Op.String())
	} else if e != nil && code == rpc.CodeDenied && len(e.Changes) == 0 {
		e.Changes = deniedChanges(r.Needs())
	}
	report := &observe.Report{Group: r.Group, User: r.User(), Address: r.Address}
	for _, need := range r.Needs() {
		if from, _, _ := need.Extent(); len(from) > 0 {
			report.Key = string(from)
			break
		}
	}
	return report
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
			c.Stream = string(from)
		case kind == rights.OfKey:
			c.Key = string(from)
		default:
			c.From, c.To = string(from), string(to)
		}
		changes = append(changes, c)
	}
	return changes
}
