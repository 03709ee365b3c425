package workers

import (
	"time"

	"github.com/ledgerkv/ledgerkv/kv/model"
)

// These headers delay a message: by a Go duration from its Time, or until a time in RFC 3339.
const (
	AfterHeader = "ledgerkv-after"
	AtHeader    = "ledgerkv-at"
)

// dueTime returns the first Unix microsecond in which a message may run, or 0 if it has no delay.
func dueTime(m *model.Message) (int64, error) {
	due := m.Time
	for _, h := range m.Headers {
		var at time.Time
		var err error
		switch h.Name {
		case AfterHeader:
			var delay time.Duration
			delay, err = time.ParseDuration(h.Value)
			at = m.Time.Add(delay)
		case AtHeader:
			at, err = time.Parse(time.RFC3339Nano, h.Value)
		}
		if err != nil {
			return 0, &model.InvalidError{Field: "header " + h.Name, Problem: err.Error()}
		}
		if at.After(due) {
			due = at
		}
	}
	if due.Equal(m.Time) {
		return 0, nil
	}
	return due.UnixMicro() + 1, nil
}

// storeClock estimates the clock that stamps the messages, so that a fast local clock ends no delay.
type storeClock struct {
	// The store's clock had reached stamp at the local time readAt.
	stamp, readAt time.Time
	// tight is set once a message was read as soon as it was appended. Until then, an old stamp says
	// nothing about the clocks.
	tight bool
}

func (c *storeClock) observe(stamp, readAt time.Time, fresh bool) {
	if c.readAt.IsZero() || stamp.After(c.stamp.Add(readAt.Sub(c.readAt))) {
		c.stamp = stamp
		c.readAt = readAt
	}
	c.tight = c.tight || fresh
}

// now returns the earlier of the two clocks, in Unix microseconds.
func (c *storeClock) now() int64 {
	local := time.Now()
	if !c.tight {
		return local.UnixMicro()
	}
	return min(local.UnixMicro(), c.stamp.Add(local.Sub(c.readAt)).UnixMicro())
}
