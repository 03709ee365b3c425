package observe

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"
)

// Options are the settings of an Observer.
type Options struct {
	// Slow is the threshold of the slow log. 0 disables it.
	Slow time.Duration
	// Trace, if set, is called when a request begins. It returns nil if the request is not sampled.
	Trace func(ctx context.Context, op string, start time.Time) func(*Report)
	// Audit is nil without an audit log.
	Audit  *AuditLog
	Logger *slog.Logger
	// FullKeys shows whole keys in the logs, instead of their prefixes.
	FullKeys bool
}

// Observer is shared by the requests of a host. It is safe for concurrent use. A nil Observer
// observes nothing.
type Observer struct {
	opts  Options
	clock coarseClock
	// exact: the threshold is too low for the coarse clock.
	exact bool

	mu        sync.Mutex
	slowLines window
}

// New returns an Observer.
func New(opts Options) *Observer {
	o := &Observer{opts: opts, exact: opts.Slow > 0 && opts.Slow < 10*resolution}
	o.slowLines.limit = maxSlowLines
	o.clock.origin = time.Now().Add(-1) // so that no reading is 0
	return o
}

// FullKeys reports whether logs may show whole keys.
func (o *Observer) FullKeys() bool { return o != nil && o.opts.FullKeys }

// resolution is how far the coarse clock lags, unless the process is starved.
const resolution = 10 * time.Millisecond

// coarseClock tells the time since origin with one atomic load. It keeps a reading until a timer
// discards it, so an idle clock costs nothing.
type coarseClock struct {
	origin time.Time
	// reading is 0 if there is none.
	reading atomic.Int64

	mu    sync.Mutex
	timer *time.Timer
}

func (c *coarseClock) now() time.Duration {
	if t := c.reading.Load(); t != 0 {
		return time.Duration(t)
	}
	return c.renew()
}

func (c *coarseClock) renew() time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	if t := c.reading.Load(); t != 0 {
		return time.Duration(t)
	}
	now := time.Since(c.origin)
	c.reading.Store(int64(now))
	if c.timer == nil {
		c.timer = time.AfterFunc(resolution, func() { c.reading.Store(0) })
	} else {
		c.timer.Reset(resolution)
	}
	return now
}

// windowLength is the period of the rate limits of slow requests and of audited denials.
const windowLength = 10 * time.Second

// window admits up to limit events in each windowLength, and counts the others.
type window struct {
	limit, used, omitted int
	since                time.Time
}

func (w *window) admit(now time.Time) bool {
	if now.Sub(w.since) >= windowLength {
		w.since, w.used = now, 0
	}
	if w.used == w.limit {
		w.omitted++
		return false
	}
	w.used++
	return true
}

// takeOmitted returns the number of events that were not admitted since its last call.
func (w *window) takeOmitted() int {
	n := w.omitted
	w.omitted = 0
	return n
}

// maxSlowLines is the number of slow requests that are logged in one window.
const maxSlowLines = 10

func (o *Observer) logSlow(r *Report) {
	o.mu.Lock()
	admitted, omitted := o.slowLines.admit(r.End), 0
	if admitted {
		omitted = o.slowLines.takeOmitted()
	}
	o.mu.Unlock()
	if !admitted {
		return
	}
	attrs := []any{"op", r.Op, "port", r.Port, "group", r.Group}
	for _, a := range [...][2]string{{"user", printable(r.User)}, {"address", r.Address}, {"key", o.show(r.Key, maxShort)}} {
		if a[1] != "" {
			attrs = append(attrs, a[0], a[1])
		}
	}
	attrs = append(attrs, "outcome", r.Outcome, "total_ms", milliseconds(r.End.Sub(r.Start)))
	for _, p := range r.Phases {
		if ms := milliseconds(p.End.Sub(p.Start)); ms > 0 {
			attrs = append(attrs, p.Name+"_ms", ms)
		}
	}
	if omitted > 0 {
		attrs = append(attrs, "omitted", omitted)
	}
	o.opts.Logger.Info("slow request", attrs...)
}

func milliseconds(d time.Duration) float64 {
	return float64(d.Round(100*time.Microsecond)) / float64(time.Millisecond)
}
