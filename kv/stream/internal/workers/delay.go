package workers

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/consumerkeys"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// dueTime returns the first Unix microsecond in which a message may run, or 0 if it has no delay.
func dueTime(m *model.Message) (int64, error) {
	due := m.Time
	for _, h := range m.Headers {
		var at time.Time
		var err error
		switch h.Name {
		case consumerkeys.AfterHeader:
			var delay time.Duration
			delay, err = time.ParseDuration(h.Value)
			at = m.Time.Add(delay)
		case consumerkeys.AtHeader:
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

// removeDelay removes the headers of a delay that is over. In a copy of the message they would start a new delay,
// which holds back the retention of the copy's stream.
func removeDelay(m *model.Message) {
	m.Headers = slices.DeleteFunc(m.Headers, func(h model.Header) bool {
		return h.Name == consumerkeys.AfterHeader || h.Name == consumerkeys.AtHeader
	})
}

// storeClock estimates the clock that stamps the messages, so that a fast local clock ends no delay.
type storeClock struct {
	// The store's clock had reached stamp at the local time readAt.
	stamp, readAt time.Time
	// tight is set once a message was read as soon as it was appended. Until then, an old stamp says
	// nothing about the clocks.
	tight bool
	// refusedAt is when the store last refused to be asked.
	refusedAt time.Time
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

// askClock makes the clock tight, by having a message stamped in a temporary stream. If a quota or the
// length of the name rules that out, the local clock has to do: delayed messages may be what fills the quota.
func (t *term) askClock(ctx context.Context) error {
	if t.clock.tight || time.Since(t.clock.refusedAt) < longestSleep {
		return nil
	}
	name := string(t.Keys.key(clockName))
	r, err := t.DB.Txn(ctx, model.If(t.elected).Then(model.Append(name, nil)))
	stampedBy := time.Now()
	switch {
	case errors.Is(err, model.ErrQuota), errors.Is(err, model.ErrTooLarge):
		t.clock.refusedAt = stampedBy
		t.Log.Warn("the store's clock can't be read, so delays end by the local clock", "err", err)
		return nil
	case err != nil:
		return err
	case !r.Succeeded:
		return errStale
	}
	page, err := t.DB.ReadStream(ctx, name, model.StreamReadOptions{Offset: r.Results[0].Offset, SkipRemoved: true})
	if err == nil {
		_, err = t.DB.Txn(ctx, model.If(t.elected).Then(model.DeleteStream(name)))
	}
	if err != nil && !errors.Is(err, model.ErrNoStream) {
		return err
	}
	if len(page.Messages) == 0 {
		return errStale
	}
	t.clock.observe(page.Messages[0].Time, stampedBy, true)
	return nil
}
