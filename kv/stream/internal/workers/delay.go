package workers

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/streams/consumerkeys"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/kv/stream/internal/workers/policy"
)

// logDelay is a delay by the log's time, in Unix microseconds.
type logDelay struct{ From, Until int64 }

// dueTime returns the first Unix microsecond in which a message may run, or 0 if it has no delay.
func dueTime(m *model.Message) (int64, error) {
	due, _, err := planDelay(m, time.Now())
	return due, err
}

// planDelay is like dueTime. A log's time can be years ahead, so a delay counts from now if it then ends before the
// message's time. In that case, planDelay also returns the delay that it has replaced.
func planDelay(m *model.Message, now time.Time) (due int64, replaced *logDelay, err error) {
	delay, at, err := parseDelay(m)
	if err != nil {
		return 0, nil, err
	}
	from := m.Time
	if now.Add(delay).Before(m.Time) {
		from = now
		if delay > 0 {
			replaced = &logDelay{From: m.Time.UnixMicro(), Until: m.Time.Add(delay).UnixMicro() + 1}
		}
	}
	end := from.Add(delay)
	if at.After(end) {
		end = at
	}
	if end.Equal(from) {
		return 0, nil, nil
	}
	return end.UnixMicro() + 1, replaced, nil
}

// HasDelay reports whether a message was appended for a later time, or has an invalid delay. It reads no clock, so the
// answer does not depend on how late the message is read.
func HasDelay(m model.Message) bool {
	delay, at, err := parseDelay(&m)
	return err != nil || delay > 0 || at.After(m.Time)
}

// parseDelay returns the longest delay and the latest due time in a message's headers.
func parseDelay(m *model.Message) (longest time.Duration, latest time.Time, err error) {
	for _, h := range m.Headers {
		var delay time.Duration
		var at time.Time
		switch h.Name {
		case consumerkeys.AfterHeader:
			delay, err = time.ParseDuration(h.Value)
		case consumerkeys.AtHeader:
			at, err = time.Parse(time.RFC3339Nano, h.Value)
		}
		if err != nil {
			return 0, time.Time{}, &model.InvalidError{Field: "header " + h.Name, Problem: err.Error()}
		}
		longest = max(longest, delay)
		if at.After(latest) {
			latest = at
		}
	}
	return longest, latest, nil
}

// minLead is how far in the future a message's time must be before the store is asked about it.
const minLead = time.Second

// discountLead makes the delays that planDelay has left count from now, if the log's time is ahead. The proof is that
// another message has the same time: a log's time stands still only while it is ahead of the store's clock.
func (t *term) discountLead(ctx context.Context, jobs []*job) error {
	for _, j := range jobs {
		m := j.message
		if m == nil || j.Due == 0 || j.Replaced != nil || time.Until(m.Time) < minLead {
			continue
		}
		if t.clock.answer.Before(m.Time) && time.Since(t.clock.askedAt) >= longestSleep {
			if err := t.readClock(ctx); err != nil {
				return err
			}
		}
		if t.clock.answer.Equal(m.Time) {
			delay, at, _ := parseDelay(m) // It has a due time, so its headers are valid.
			j.Due = max(time.Now().Add(delay).UnixMicro(), at.UnixMicro()) + 1
		}
	}
	return nil
}

// isPremature reports whether a job may be due only because a slow clock has planned its delay. The sign is that its
// message's time, which was to be in the future still, has passed.
func (t *ticket) isPremature(now int64) bool {
	return t.Status == delayed && t.Replaced != nil && t.Replaced.From <= now && now < t.Replaced.Until
}

// restoreDelays makes premature jobs wait by the log's time. It commits, because takeOrders reads stored tickets.
func (s *scheduler) restoreDelays(ctx context.Context, jobs []*job) error {
	for i, j := range jobs {
		s.round.write(model.Delete(s.Keys.due(j.Due, j.ID)))
		j.Due = j.Replaced.Until
		j.Replaced = nil
		s.putDue(j)
		if s.roundFull() || i == len(jobs)-1 {
			if err := s.commit(ctx); err != nil {
				return err
			}
		}
	}
	return nil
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
	// answer is the stamp that the store gave when it was last asked, at the local time askedAt.
	answer, askedAt time.Time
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
	if t.clock.tight {
		return nil
	}
	return t.readClock(ctx)
}

// recheckClock reads the store's clock again if the estimate is far behind the local clock, and a job depends on it.
// The estimate advances by the monotonic clock, so it misses a suspend and a step of the store's clock. The local clock
// can't replace it, because that may be the wrong one.
func (s *scheduler) recheckClock(ctx context.Context) error {
	local, estimate := time.Now().UnixMicro(), s.clock.now()
	heldBack := estimate < s.due.next && s.due.next <= local
	age := time.Since(s.clock.askedAt)
	switch {
	case local-estimate <= longestSleep.Microseconds():
		return nil // Ordinary differences between clocks must cause no writes.
	case heldBack && age >= longestSleep:
		return s.readClock(ctx)
	case age >= minLead && s.mayPlanPause():
		return s.readClock(ctx) // A pause that counted from an outdated estimate would end with the next reading.
	default:
		return nil
	}
}

// mayPlanPause reports whether a claim has ended without success, so that settle may give its job a due time.
func (s *scheduler) mayPlanPause() bool {
	for _, m := range s.members {
		for _, j := range m.jobs {
			if o, _, ended := s.outcomeOf(m, j); ended && o.Result != policy.Succeeded {
				return true
			}
		}
	}
	return false
}

// readClock is like askClock, even if the clock is tight.
func (t *term) readClock(ctx context.Context) error {
	if time.Since(t.clock.refusedAt) < longestSleep {
		return nil
	}
	name := string(t.Keys.key(clockName))
	r, err := t.DB.Txn(ctx, model.If(t.elected).Then(model.Append(name, nil)))
	stampedBy := time.Now()
	switch {
	case errors.Is(err, model.ErrQuota), errors.Is(err, model.ErrTooLarge):
		t.clock.refusedAt = stampedBy
		t.Log.Warn("the store's clock can't be read, so delays end by the local clock or an estimate", "err", err)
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
	t.clock.answer = page.Messages[0].Time
	t.clock.askedAt = stampedBy
	return nil
}
