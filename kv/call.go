package kv

import (
	"context"
	"errors"
	"log/slog"

	"github.com/ledgerkv/ledgerkv/internal/api/limits/budget"
	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/internal/api/session"
	"github.com/ledgerkv/ledgerkv/internal/serve/monitor"
	"github.com/ledgerkv/ledgerkv/internal/serve/observe"
	"github.com/ledgerkv/ledgerkv/internal/store/errcode"
)

// call is a call of a Store's method. It lives on the caller's stack. The methods that begin it read
// the context's values, so that the rest of the call has them as fields.
type call struct {
	// hold is the memory of a port's request. Nil means no limit.
	hold *budget.Hold
	// session has the session of a write, and the rights that allowed it.
	session session.Write
	// own records the call, unless it is part of a port's request. port is that request, if it writes.
	own  observe.Call
	port *observe.Call
	// reading counts an embedded call for its store. The service does that for a port's request.
	reading monitor.Reading
}

// record returns the observe.Call that collects the call's phases and effects.
func (c *call) record() *observe.Call {
	if c.port != nil {
		return c.port
	}
	return &c.own
}

// embedded reports whether the call comes from the program that embeds a host, and not from a port.
func (c *call) embedded() bool { return c.own.Counters != nil }

// begin begins a call that is counted, but not timed for the slow log. In a busy store it rarely reads the clock.
func (s *Store) begin(ctx context.Context, c *call, verb rpc.Verb, access monitor.Access) {
	hold, fromPort := budget.Lookup(ctx)
	c.hold = hold
	c.own.Verb = verb
	c.own.Port = monitor.Embedded
	if !fromPort && s.recorder != nil {
		c.own.Counters = s.recorder.monitor.Counters
		s.meter.Begin(&c.reading, access)
	}
}

// beginRead begins a call that changes nothing.
func (s *Store) beginRead(ctx context.Context, c *call, verb rpc.Verb) {
	s.begin(ctx, c, verb, monitor.Reads)
	if c.embedded() {
		c.own.Begin(ctx, s.recorder.observer, 0)
	}
}

// beginWrite begins a call that proposes entries. A write that a port makes on its own, as when it
// recovers an administrator, has no request to belong to, and so is traced and audited by itself.
func (s *Store) beginWrite(ctx context.Context, c *call, verb rpc.Verb) {
	s.begin(ctx, c, verb, monitor.Writes)
	c.session = session.Of(ctx)
	if s.recorder == nil {
		return
	}
	if !c.embedded() {
		c.port = observe.From(ctx)
	}
	if c.port == nil {
		c.own.Begin(ctx, s.recorder.observer, 0)
	}
}

// beginChange is beginWrite for a call that the audit log records. It returns the Effects to fill
// in, or nil.
func (s *Store) beginChange(ctx context.Context, c *call, verb rpc.Verb) *observe.Effects {
	s.beginWrite(ctx, c, verb)
	c.record().Audit()
	return c.record().Effects()
}

// end ends a call. key is its first key, or nil.
func (s *Store) end(c *call, key []byte, err *error) {
	switch {
	case c.reading.Untimed() && *err == nil && !c.own.Waits && !c.own.Reports(): // Most calls of a busy store.
		c.own.Counters.Served(c.own.Verb, &c.reading)
	case c.own.Recording():
		code := endCall(&c.own, s.group.Name(), key, err)
		s.meter.End(&c.reading, code, c.own.Waits)
	}
}

// count begins and ends a call that is not timed.
func (s *Store) count(ctx context.Context, verb rpc.Verb, err error) {
	var c call
	access := monitor.Reads
	if verb.Writes() {
		access = monitor.Writes
	}
	s.begin(ctx, &c, verb, access)
	c.own.Waits = true
	c.own.Begin(ctx, nil, 0)
	s.end(&c, nil, &err)
}

// endCall records a call of a store, a log or a host. It returns the code that it has recorded.
func endCall(c *observe.Call, group string, key []byte, err *error) rpc.Code {
	code := rpc.CodeOK
	switch {
	case *err == nil:
	case errors.Is(*err, ErrNotFound): // too common for the whole table
		code = rpc.CodeNotFound
	default:
		code = errcode.Of(*err)
	}
	return c.End(code, func() *observe.Report { return &observe.Report{Group: group, Key: string(key)} })
}

// waitForReadLevelTimed calls waitForReadLevel, and records the wait as a phase of the read.
func (s *Store) waitForReadLevelTimed(ctx context.Context, c *call, level ReadLevel) error {
	c.own.Enter(observe.Round)
	err := s.waitForReadLevel(ctx, level)
	if err == nil {
		c.own.Enter(observe.Read)
	}
	return err
}

// recorder is where the calls of a host's stores and logs are counted, timed and audited.
type recorder struct {
	observer *observe.Observer
	monitor  *monitor.Monitor
	log      *slog.Logger
	// traces is set if the host has a Tracer.
	traces bool
}

// administer runs and records an administrative change that the embedding program makes, other than
// a store's entry. r may be nil.
func (r *recorder) administer(ctx context.Context, verb rpc.Verb, group, what string, change func() error) error {
	if r == nil || observe.From(ctx) != nil {
		return change()
	}
	return r.recordChange(ctx, verb, group, what, func(c *observe.Call) error {
		if err := c.Admit(); err != nil {
			return err
		}
		return change()
	})
}

// recordChange is administer for a change that decides itself whether a full audit log refuses it.
func (r *recorder) recordChange(
	ctx context.Context, verb rpc.Verb, group, what string, change func(*observe.Call) error,
) error {
	c := observe.Call{Port: monitor.Embedded, Verb: verb, Waits: true}
	c.Begin(ctx, r.observer, 0)
	c.Audit()
	c.Enter(observe.Serve)
	err := change(&c)
	if e := c.Effects(); e.Note(0, err) {
		e.What = what
	}
	endCall(&c, group, nil, &err)
	return err
}
