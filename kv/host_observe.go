package kv

import (
	"cmp"
	"context"
	"path/filepath"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/base/fault"
	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/internal/serve/observe"
)

// ObserveOptions select what a host records about requests. They apply both to requests that arrive
// at the host's ports and to your program's direct calls. See docs/operations/logging.md.
type ObserveOptions struct {
	// SlowRequest is the duration after which a request counts as slow and is logged. The log
	// message shows how long each phase of the request took. Default 500 ms. A negative value
	// disables the logging of slow requests.
	SlowRequest time.Duration
	// AuditLog is the path of the audit log. This file records changes, such as puts and
	// administrative operations, in JSON Lines format. A relative path is relative to the node's
	// data directory. While 4 MiB of lines are waiting to be written, further audited changes fail
	// with ErrBusy; deletes, trims and compactions do from 8 MiB on. Default: no audit log.
	AuditLog string
	// FullKeys shows whole keys in the log and in the audit log. By default they show a key only up to the first
	// '/' or ':' after its first byte, and nothing of a key without one, because a key can be a credential.
	FullKeys bool
	// Tracer, if set, traces requests, except for streaming ones such as watches.
	Tracer Tracer
}

const defaultSlowRequest = 500 * time.Millisecond

// Tracer connects a host to a tracing system. The host calls the Tracer when a request begins, with
// the request's context and the operation's name, such as "put". The Tracer returns nil if the
// request is not sampled. Otherwise it returns a function, which the host calls once when the
// request has ended. The Tracer and that function run on the request's goroutine, so they must be
// safe for concurrent use and must not block.
type Tracer func(ctx context.Context, op string, start time.Time) (end func(Trace))

// Trace describes a request that has ended. It contains no keys, values or user names.
type Trace struct {
	// Port is where the request arrived: "client", "etcd" or "admin". Port is "embedded" for a
	// direct call in the host's own process. Group is the name of the request's group, if any.
	Port, Group string
	// Outcome is "ok", or the kind of error as it appears in metric labels, such as "uncertain" or
	// "not found".
	Outcome string
	End     time.Time
	// Phases, if there are any, cover the request from its start to End without gaps.
	Phases []TracePhase
}

// TracePhase is a timed stage in the handling of a request. For example, the phase "flush" is the
// wait for the leader's disk. docs/operations/logging.md lists the phases.
type TracePhase struct {
	Name       string
	Start, End time.Time
}

// ReopenAuditLog opens the file ObserveOptions.AuditLog again. To rotate the audit log, rename the
// file and then call ReopenAuditLog. No line is lost. If the new file can't be opened, the old one
// stays in use. Without an audit log, ReopenAuditLog does nothing.
func (h *Host) ReopenAuditLog() error {
	if h.audit == nil {
		return nil
	}
	return h.audit.Reopen()
}

// hostInternals are the parts of a host that its ports use.
type hostInternals struct{ Observer *observe.Observer }

// Internal is for LedgerKV's own packages. Its result may change in any release.
func (h *Host) Internal() hostInternals { return hostInternals{Observer: h.recorder.observer} }

// newObserver also creates the audit log, if there is one.
func (h *Host) newObserver() *observe.Observer {
	o := h.opts.Observe
	if path := o.AuditLog; path != "" {
		if !filepath.IsAbs(path) {
			path = filepath.Join(h.opts.Node.Dir, path)
		}
		h.audit = observe.NewAuditLog(fs.Resolve(nil, path), string(h.opts.Node.ID), h.log)
	}
	opts := observe.Options{Slow: max(0, cmp.Or(o.SlowRequest, defaultSlowRequest)), Audit: h.audit, Logger: h.log}
	opts.FullKeys = o.FullKeys
	if o.Tracer != nil {
		opts.Trace = o.Tracer.catching(&fault.Callback{Name: "ObserveOptions.Tracer", Log: h.log}).begin
	}
	return observe.New(opts)
}

// catching returns a Tracer that logs a panic. A request does not depend on its trace.
func (t Tracer) catching(callback *fault.Callback) Tracer {
	return func(ctx context.Context, op string, start time.Time) func(Trace) {
		var end func(Trace)
		_ = callback.Run(func() { end = t(ctx, op, start) })
		if end == nil {
			return nil
		}
		sampled := end // Capturing end would allocate for every request.
		return func(trace Trace) { _ = callback.Run(func() { sampled(trace) }) }
	}
}

func (t Tracer) begin(ctx context.Context, op string, start time.Time) func(*observe.Report) {
	end := t(ctx, op, start)
	if end == nil {
		return nil
	}
	return func(r *observe.Report) {
		phases := make([]TracePhase, len(r.Phases))
		for i, p := range r.Phases {
			phases[i] = TracePhase(p)
		}
		end(Trace{Port: r.Port, Group: r.Group, Outcome: r.Outcome, End: r.End, Phases: phases})
	}
}
