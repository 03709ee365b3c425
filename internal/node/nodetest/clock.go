package nodetest

import (
	"time"

	"github.com/ledgerkv/ledgerkv/raft"
)

// Clock is time that a test moves.
type Clock struct {
	// Now is the monotonic time, and Ahead is by how much the time of day is wrong.
	Now, Ahead time.Duration
	// OnWall, if set, is called once, at the next reading of the time of day. A leader reads it for each batch
	// that it appends: in the middle of a Raft loop's turn.
	OnWall func()
}

// Monotonic returns Now.
func (c *Clock) Monotonic() raft.Monotonic { return raft.Monotonic(c.Now) }

// Wall returns the time of day.
func (c *Clock) Wall() int64 {
	if f := c.OnWall; f != nil {
		c.OnWall = nil
		f()
	}
	return int64(c.Now + c.Ahead)
}

// BubbleClock is the virtual time of testing/synctest.
type BubbleClock struct{}

// Monotonic returns the bubble's time.
func (BubbleClock) Monotonic() raft.Monotonic { return raft.Monotonic(time.Now().UnixNano()) }

// Wall returns the bubble's time.
func (BubbleClock) Wall() int64 { return time.Now().UnixNano() }
