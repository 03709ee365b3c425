package sim

import (
	"math/rand/v2"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/base/clock"
	"github.com/ledgerkv/ledgerkv/raft"
)

// hostClock is the clock of a node's machine: it goes a little faster or slower than true time, its
// time of day may jump, and the machine may be suspended. The node reads it as it does the
// operating system's (package internal/base/clock).
type hostClock struct {
	*clock.Clock
	world *virtualClock
	skew  int // parts per million
	jump  time.Duration
	// slept is the total time of all suspends before the last one. The last one began at fell and
	// ends at rise, in true time.
	slept, fell, rise time.Duration
}

func newHostClock(world *virtualClock, skew int) *hostClock {
	c := &hostClock{world: world, skew: skew}
	c.Clock = clock.New(systemOf{c})
	return c
}

// Monotonic is the time since the run began, as this node sees it.
func (c *hostClock) Monotonic() raft.Monotonic { return raft.Monotonic(c.Clock.Now()) }

// Wall returns the time of day, in nanoseconds since the Unix epoch.
func (c *hostClock) Wall() int64 { return epoch + int64(c.scaled(c.world.now)+c.jump) }

func (c *hostClock) scaled(d time.Duration) time.Duration {
	return d + d*time.Duration(c.skew)/1_000_000
}

// suspend stops the machine until a time.
func (c *hostClock) suspend(until time.Duration) {
	if c.world.now >= c.rise {
		c.slept, c.fell = c.asleep(), c.world.now
	}
	c.rise = max(c.rise, until)
}

// wake ends a suspend early.
func (c *hostClock) wake() { c.rise = min(c.rise, c.world.now) }

// asleep is for how long the machine has been suspended by now.
func (c *hostClock) asleep() time.Duration { return c.slept + min(c.world.now, c.rise) - c.fell }

// systemOf is a machine's operating system as a clock.Source.
type systemOf struct{ c *hostClock }

// Now returns a clock reading that stops during a suspend, and the time of day.
func (s systemOf) Now() (awake, wall time.Duration) {
	now := s.c.world.now
	return s.c.scaled(now - s.c.asleep()), s.c.scaled(now) + s.c.jump
}

// Elapsed returns a clock reading that keeps running during a suspend.
func (s systemOf) Elapsed() (time.Duration, error) { return s.c.scaled(s.c.world.now), nil }

// drawSuspends adds machine suspends to a quarter of the plans.
func (p *Plan) drawSuspends(r *rand.Rand) {
	if r.IntN(4) == 0 {
		p.drawThroughout(Suspend, r)
	}
}
