package clock

import (
	"sync"
	"sync/atomic"
	"time"
)

// Source is what a system tells of the time. Its methods may be called from any goroutine.
type Source interface {
	// Now gives the time since some moment by a clock that may stand still during a suspend, and the
	// time of day. It costs little.
	Now() (awake, wall time.Duration)
	// Elapsed gives the time since some moment by a clock that counts suspends, or why there is none.
	// It may take a system call.
	Elapsed() (time.Duration, error)
}

// Clock counts the time from its making on. Its methods may be called from any goroutine.
//
// Asking the system for the right time costs ten times as much as Go's clock, and a read by a lease
// little else. So Now adds to Go's clock for how long the machine has slept, and asks the system
// only where that may have changed. That is right, since
//   - a suspend sets the time of day forward against Go's clock by as long as it took, before any
//     process runs again. So the first reading after it finds the difference between the two
//     changed, and asks;
//   - whatever else changes the difference, as a time server does, costs a question and nothing
//     more: the answer is the same as before;
//   - a step back of the time of day that undoes a suspend to the millisecond, before anybody reads
//     the clock, hides it for recheck at most.
type Clock struct {
	source Source
	// origin is Elapsed's reading less Now's when the clock was made, and missing why there is none.
	origin  time.Duration
	missing error
	began   time.Duration

	mu   sync.Mutex
	seen atomic.Pointer[look] // replaced as a whole under mu
}

// look is what was found when the system was asked last.
type look struct {
	// at is when, by the clock that stands still, and apart the time of day less that.
	at, apart time.Duration
	// slept is for how long the machine has been suspended since the clock was made. It never falls.
	slept time.Duration
}

const (
	// tolerance is by how much the difference of the two clocks may change before the system is asked.
	tolerance = time.Millisecond
	// recheck is after what time it is asked anyway.
	recheck = 10 * time.Millisecond
	// An answer is exact if it took no longer than this. A busy machine may take longer each time: the
	// best of a few has to do.
	exact, questions = 20 * time.Microsecond, 5
)

// New makes a clock over a source.
func New(s Source) *Clock {
	c := &Clock{source: s}
	c.began, _ = s.Now()
	c.seen.Store(&look{})
	if c.origin, _, c.missing = c.ask(); c.missing == nil {
		c.look(c.seen.Load())
	}
	return c
}

// Now is the time since the clock was made. It never goes back.
func (c *Clock) Now() time.Duration {
	awake, wall := c.source.Now()
	// A reading from before the clock was made is the virtual time of testing/synctest. Compared with
	// the system's clock it would count as a suspend of decades, for the whole process.
	if c.missing != nil || awake < c.began {
		return awake - c.began
	}
	seen := c.seen.Load()
	if !seen.fits(awake, wall) {
		awake, seen = c.look(seen)
	}
	return awake - c.began + seen.slept
}

// fits says that nothing shows a suspend since the system was asked.
func (l *look) fits(awake, wall time.Duration) bool {
	off := wall - awake - l.apart
	return off <= tolerance && off >= -tolerance && awake-l.at <= recheck
}

// Missing says why suspends are not counted, nil where they are.
func (c *Clock) Missing() error { return c.missing }

// look asks the system for how long the machine has slept, unless somebody else just has: old is
// what was found before.
func (c *Clock) look(old *look) (awake time.Duration, now *look) {
	c.mu.Lock()
	defer c.mu.Unlock()
	seen := c.seen.Load()
	if awake, wall := c.source.Now(); seen != old && seen.fits(awake, wall) {
		return awake, seen
	}
	slept, apart, err := c.ask()
	if err == nil {
		slept = max(slept-c.origin, seen.slept)
	} else {
		slept = seen.slept // it was there before, and will be
	}
	awake, _ = c.source.Now()
	now = &look{at: awake, apart: apart, slept: slept}
	c.seen.Store(now)
	return awake, now
}

// ask gives Elapsed's reading less Now's, never too much, and the time of day less Now's as it was
// before: a suspend in between shows at the next reading.
func (c *Clock) ask() (ahead, apart time.Duration, err error) {
	best := time.Duration(-1)
	for range questions {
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
