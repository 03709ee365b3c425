package observe

import (
	"context"
	"errors"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/internal/node/request"
	"github.com/ledgerkv/ledgerkv/internal/serve/monitor"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// Phase is a part of a request. Those that a request has follow each other in this order.
type Phase uint8

// The phases; see docs/operations/logging.md. Package node divides Write further.
const (
	Memory Phase = iota
	Earlier
	Rights
	Leader
	Round
	Read
	Serve
	Write
	phases
)

var phaseNames = [phases]string{"memory", "earlier", "rights", "leader", "round", "read", "serve", "serve"}

// Call is the record of one request. It belongs to the request's goroutine. The zero value records
// nothing.
type Call struct {
	// Counters, if not nil, count the request.
	Counters *monitor.Counters
	// Port is where the request arrived, and Verb is its operation.
	Port monitor.Port
	Verb rpc.Verb
	// Waits is set for a request that is expected to take long. It is never logged as slow.
	Waits bool
	// Lasts is set for a step of a request that goes on until its caller ends it, if Verb.Lasts doesn't say so.
	Lasts bool

	// ctx is the request's context, or nil if Begin was not called.
	ctx context.Context
	// exact: times are not taken from the coarse clock.
	exact bool
	// admitted: the audit log waits for the call to end.
	admitted bool
	observer *Observer
	// start and begins are readings of the observer's clock. A phase that has not begun has 0.
	start  time.Duration
	begins [phases]time.Duration
	timing request.Timing
	// endTrace is set if the call is traced, and effects if it is audited.
	endTrace func(*Report)
	effects  *Effects
}

// Key is the context key whose value is the *Call of a port's write.
// It crosses the public methods of kv.Store and kv.Host, which the ports call.
type Key struct{}

// From returns the call of the port's write that ctx belongs to, or nil.
func From(ctx context.Context) *Call {
	c, _ := ctx.Value(Key{}).(*Call)
	return c
}

// Begin starts to time a call, which is otherwise only counted. queued is how long the request has
// already waited for memory. If o is nil, the call is not timed.
func (c *Call) Begin(ctx context.Context, o *Observer, queued time.Duration) {
	c.ctx = ctx
	if o == nil {
		return
	}
	c.observer, c.exact = o, o.exact
	if trace := o.opts.Trace; trace != nil {
		start := time.Now().Add(-queued)
		if c.endTrace = trace(ctx, monitor.VerbName(c.Verb), start); c.endTrace != nil {
			c.exact, c.start = true, start.Sub(o.clock.origin)
		}
	}
	if c.endTrace == nil {
		c.start = c.now() - queued
	}
	if queued > 0 {
		c.begins[Memory] = c.start
	}
}

func (c *Call) now() time.Duration {
	if c.exact {
		return time.Since(c.observer.clock.origin)
	}
	return c.observer.clock.now()
}

// Enter notes that a phase begins. If it has begun before, the request is making another attempt or
// step, and all that it has done so far becomes the phase Earlier.
func (c *Call) Enter(p Phase) {
	if c.observer != nil { // This check is inlined, for a local get.
		c.enter(p)
	}
}

func (c *Call) enter(p Phase) {
	if c.begins[p] != 0 {
		for q := Earlier; c.begins[Earlier] == 0; q++ {
			c.begins[Earlier] = c.begins[q]
		}
		clear(c.begins[Earlier+1:])
	}
	c.begins[p] = c.now()
}

// BeginWrite enters the phase Write. The caller stores the timing of its append in the result.
func (c *Call) BeginWrite() *request.Timing {
	c.Enter(Write)
	c.timing = request.Timing{}
	return &c.timing
}

// Audit makes the call one that the audit log records, if there is such a log.
func (c *Call) Audit() {
	if c.effects == nil && c.observer != nil && c.observer.opts.Audit != nil {
		c.effects = new(Effects)
	}
}

// Effects returns where to note what the call has changed, or nil if it is not audited.
func (c *Call) Effects() *Effects { return c.effects }

// Admit must succeed before an audited call changes anything. It fails with an error that wraps
// node.ErrBusy while the audit log is too far behind, and with node.ErrClosed once that is closed.
func (c *Call) Admit() error {
	if c.effects == nil || c.admitted {
		return nil
	}
	limit := maxBacklog
	switch c.Verb {
	case rpc.VerbDelete, rpc.VerbRevoke, rpc.VerbCompact, rpc.VerbTrim, rpc.VerbDropGroup, rpc.VerbRecoverGroup:
		limit = maxDeleteBacklog
	case rpc.VerbTxn: // The store calls CheckTxn too.
		limit = maxDeleteBacklog
	}
	err := c.observer.opts.Audit.admit(limit)
	c.admitted = err == nil
	return err
}

// CheckTxn refuses a transaction that adds data, while the audit log has space only for deletes.
func (c *Call) CheckTxn(txn *model.Txn) error {
	if c.effects != nil && c.observer.opts.Audit.isBehind() && (addsData(txn.Success) || addsData(txn.Failure)) {
		return errAuditBehind
	}
	return nil
}

func addsData(ops []model.Op) bool {
	for i := range ops {
		switch op := &ops[i]; op.Kind {
		case model.OpPut, model.OpAdd, model.OpAppend:
			return true
		case model.OpTxn:
			if addsData(op.Txn.Success) || addsData(op.Txn.Failure) {
				return true
			}
		}
	}
	return false
}

// Recording reports whether End has anything to do.
func (c *Call) Recording() bool { return c.Counters != nil || c.observer != nil }

// Reports reports whether the audit log, the slow log or the tracer wants the request.
func (c *Call) Reports() bool { return c.observer != nil && c.wanted() }

func (c *Call) wanted() bool { return c.endTrace != nil || c.effects != nil || c.slow() }

// End counts a request, and passes it to the audit log, the slow log and the tracer. It calls describe
// only if one of these three wants the request. It returns the code that it has recorded.
func (c *Call) End(code rpc.Code, describe func() *Report) rpc.Code {
	code = c.outcome(code)
	if c.Counters != nil {
		c.Counters.Request(c.Port, c.Verb, code)
	}
	if c.Reports() {
		c.report(code, describe())
	}
	return code
}

// outcome returns the code to record. The normal end of a long request is no error.
func (c *Call) outcome(code rpc.Code) rpc.Code {
	if code.Interrupted() && (c.Lasts || c.Verb.Lasts()) && c.canceled() {
		return rpc.CodeOK
	}
	return code
}

// deadlineMargin is how long before a request's deadline a cancellation counts as a timeout. A gRPC
// client cancels at its own deadline, and that can arrive before the node's timer fires.
const deadlineMargin = 100 * time.Millisecond

// canceled reports whether the caller has ended the request before its deadline.
func (c *Call) canceled() bool {
	if c.ctx == nil || !errors.Is(c.ctx.Err(), context.Canceled) {
		return false
	}
	if deadline, ok := c.ctx.Deadline(); ok && time.Until(deadline) < deadlineMargin {
		return false
	}
	// A port gives a cause if it ends a request itself, as when the replica is behind.
	return c.Port == monitor.Embedded || errors.Is(context.Cause(c.ctx), context.Canceled)
}

func (c *Call) slow() bool {
	threshold := c.observer.opts.Slow
	return threshold > 0 && c.now()-c.start >= threshold && !c.Waits
}

// Report describes a request that has ended.
type Report struct {
	// The caller of Call.End sets these. Key is the first key of the request, as it is.
	Group, User, Address, Key string

	Code              rpc.Code
	Port, Op, Outcome string
	Start, End        time.Time
	// Phases cover the time from Start to End.
	Phases []Span
}

// Span is the time of one phase.
type Span struct {
	Name       string
	Start, End time.Time
}

// report completes r, and passes it to the audit log, the slow log and the tracer.
func (c *Call) report(code rpc.Code, r *Report) {
	o := c.observer
	r.Code = code
	r.Port = c.Port.String()
	r.Op, r.Outcome, r.Start, r.End = monitor.VerbName(c.Verb), r.Code.String(), o.clock.origin.Add(c.start), time.Now()
	// A refused request may name any group, and invalid UTF-8 fails the export of a whole batch of spans.
	r.Group = printable(truncate(r.Group))
	if c.effects != nil {
		o.showKeys(c.effects)
		o.opts.Audit.record(r, c.effects, c.admitted)
	}
	slow := c.slow()
	if slow || c.endTrace != nil {
		c.addPhases(r)
	}
	if slow {
		o.logSlow(r)
	}
	if c.endTrace != nil {
		c.endTrace(r)
	}
}

// addPhases sets r.Phases. The times come from several clocks, so it forces them into order.
func (c *Call) addPhases(r *Report) {
	begin := func(name string, at time.Time) {
		n := len(r.Phases)
		if n == 0 {
			r.Phases = append(r.Phases, Span{name, r.Start, r.End})
			return
		}
		if last := &r.Phases[n-1]; last.Name != name {
			last.End = last.Start.Add(max(0, min(at.Sub(last.Start), r.End.Sub(last.Start))))
			r.Phases = append(r.Phases, Span{name, last.End, r.End})
		}
	}
	for p, since := range c.begins {
		if since == 0 {
			continue
		}
		at := c.observer.clock.origin.Add(since)
		if Phase(p) != Write || c.timing == (request.Timing{}) {
			begin(phaseNames[p], at)
			continue
		}
		for name, ago := range c.timing.Phases() {
			begin(name, at)
			at = r.End.Add(-ago)
		}
	}
	// A port waits for a leader before the store may do so again.
	for i := 0; i+2 < len(r.Phases); i++ {
		if first, again := &r.Phases[i], r.Phases[i+2]; first.Name == again.Name {
			first.End = again.End
			r.Phases = append(r.Phases[:i+1], r.Phases[i+3:]...)
		}
	}
}
