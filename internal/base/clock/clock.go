package clock

import (
	"sync"
	"sync/atomic"
	"time"
)

// Source provides a system's clocks. Its methods may be called from any goroutine.
type Source interface {
	// Now returns the time since an arbitrary origin on a clock that may stop during a suspend, and
	// the time of day. It is cheap.
	Now() (awake, wall time.Duration)
	// Elapsed returns the time since an arbitrary origin on a clock that counts suspends, or an
	// error if there is no such clock. It may make a system call.
	Elapsed() (time.Duration, error)
}

// Clock measures the time since its creation, including suspends. Its methods may be called from
// any goroutine.
//
// Source.Elapsed costs ten times as much as Go's clock, and would dominate the cost of a lease
// read. So Now adds the time that the machine has been suspended to Go's clock, and calls Elapsed
// only if that time may have changed. This is correct because:
//   - A suspend advances the time of day relative to Go's clock by its duration, before any process
//     runs again. So the first reading afterwards sees that the difference between the two has
//     changed, and calls Elapsed.
//   - Any other change of the difference, such as by a time server, costs only a call of Elapsed,
//     which yields the same suspended time as before.
//   - If the time of day is stepped back by the length of a suspend, to the millisecond, before the
//     clock is read, the suspend is hidden for at most recheck.
type Clock struct {
	source Source
	// origin is Elapsed's reading minus Now's when the clock was created. missing is the error of
	// Elapsed, if it failed.
	origin  time.Duration
	missing error
	began   time.Duration

	mu   sync.Mutex
	seen atomic.Pointer[measurement] // replaced as a whole under mu
}

// measurement is the result of the last measurement with Source.Elapsed.
type measurement struct {
	// at is its time on the clock that stops during a suspend, and wallOffset is the time of day minus at.
	at, wallOffset time.Duration
	// slept is how long the machine has been suspended since the clock was created. It never decreases.
	slept time.Duration
}

const (
	// tolerance is how much the difference between the two clocks may change without a new measurement.
	tolerance = time.Millisecond
	// recheck is the longest time between two measurements.
	recheck = 10 * time.Millisecond
	// A measurement is exact if it took no longer than exact. On a busy machine every attempt may
	// take longer; the fastest of a few is then used.
	exact, maxAttempts = 20 * time.Microsecond, 5
)

// New returns a clock that reads s.
func New(s Source) *Clock {
	c := &Clock{source: s}
	c.began, _ = s.Now()
	c.seen.Store(&measurement{})
	if c.origin, _, c.missing = c.readOffset(); c.missing == nil {
		c.measure(c.seen.Load())
	}
	return c
}

// Now returns the time since the clock was created. It never decreases.
func (c *Clock) Now() time.Duration {
	awake, wall := c.source.Now()
	// A reading from before the clock was made is the virtual time of testing/synctest. Compared with
	// the system's clock it would count as a suspend of decades, for the whole process.
	if c.missing != nil || awake < c.began {
		return awake - c.began
	}
	seen := c.seen.Load()
	if !seen.isCurrent(awake, wall) {
		awake, seen = c.measure(seen)
	}
	return awake - c.began + seen.slept
}

// isCurrent reports whether the readings show no sign of a suspend since this measurement.
func (l *measurement) isCurrent(awake, wall time.Duration) bool {
	off := wall - awake - l.wallOffset
	return off <= tolerance && off >= -tolerance && awake-l.at <= recheck
}

// Missing returns why suspends are not counted, or nil if they are.
func (c *Clock) Missing() error { return c.missing }

// measure measures how long the machine has been suspended, unless another goroutine just has. old is
// the previous measurement.
func (c *Clock) measure(old *measurement) (awake time.Duration, now *measurement) {
	c.mu.Lock()
	defer c.mu.Unlock()
	seen := c.seen.Load()
	if awake, wall := c.source.Now(); seen != old && seen.isCurrent(awake, wall) {
		return awake, seen
	}
	slept, apart, err := c.readOffset()
	if err == nil {
		slept = max(slept-c.origin, seen.slept)
	} else {
		slept = seen.slept // Elapsed has worked before, so the failure is temporary
	}
	awake, _ = c.source.Now()
	now = &measurement{at: awake, wallOffset: apart, slept: slept}
	c.seen.Store(now)
	return awake, now
}

// readOffset returns Elapsed's reading minus Now's, which it never overestimates. It also returns the time
// of day minus Now's from before that reading, so that a suspend in between is detected at the next
// one.
func (c *Clock) readOffset() (ahead, apart time.Duration, err error) {
	best := time.Duration(-1)
	for range maxAttempts {
		before, wall := c.source.Now()
		elapsed, err := c.source.Elapsed()
		if err != nil {
			return 0, 0, err
		}
		after, _ := c.source.Now()
		if took := after - before; best < 0 || took < best {
			best, ahead, apart = took, elapsed-after, wall-before
		}
		if best <= exact {
			break
		}
	}
	return ahead, apart, nil
}
