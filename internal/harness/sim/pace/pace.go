package pace

import (
	"sync"
	"time"

	"github.com/ledgerkv/ledgerkv/raft"
)

// What a node with a Clock is to have as Options.ElectionTimeout and Options.HeartbeatInterval.
const (
	ElectionTimeout   = time.Minute
	HeartbeatInterval = time.Second
)

// fast makes ElectionTimeout last for half a second.
const fast = 120

// Clock is a node.Clock. All nodes of a cluster may have the same. Use New.
type Clock struct {
	mu    sync.Mutex
	since time.Time // when at was the time
	at    raft.Monotonic
	speed raft.Monotonic
}

// New gives a clock that runs fast.
func New() *Clock { return &Clock{since: time.Now(), speed: fast} }

// Monotonic is the time that has passed on this clock. It never goes back.
func (c *Clock) Monotonic() raft.Monotonic {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.at + raft.Monotonic(time.Since(c.since))*c.speed
}

// Wall is the time of day, which does not depend on the clock's speed.
func (c *Clock) Wall() int64 { return time.Now().UnixNano() }

// Hurry lets the clock run fast, so that leaders are missed and elected soon.
func (c *Clock) Hurry() { c.run(fast) }

// Settle lets the clock run like any other.
func (c *Clock) Settle() { c.run(1) }

func (c *Clock) run(speed raft.Monotonic) {
	c.mu.Lock()
	defer c.mu.Unlock()
	passed := time.Since(c.since)
	c.since = c.since.Add(passed)
	c.at += raft.Monotonic(passed) * c.speed
	c.speed = speed
}
