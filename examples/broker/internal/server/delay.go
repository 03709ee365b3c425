package server

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/ledgerkv/ledgerkv/examples/broker/internal/arrivals"
	"github.com/ledgerkv/ledgerkv/examples/broker/internal/names"
	"github.com/ledgerkv/ledgerkv/examples/broker/internal/sleep"
	"github.com/ledgerkv/ledgerkv/examples/broker/message"
	"github.com/ledgerkv/ledgerkv/ledger/topics"
	"github.com/ledgerkv/ledgerkv/node"
)

// delayTopic holds the delayed messages. Each level has its own queue, so the first message of a
// queue is always the next one due.
const delayTopic = "SCHEDULE_TOPIC_XXXX"

// setAsideTopic receives the delayed messages that have no valid destination.
const setAsideTopic = dlqPrefix + delayTopic

// delays are the default levels, starting at 1. The queues use them even with a custom table: see
// delayLevels.
var delays = [...]time.Duration{
	time.Second, 5 * time.Second, 10 * time.Second, 30 * time.Second,
	time.Minute, 2 * time.Minute, 3 * time.Minute, 4 * time.Minute, 5 * time.Minute,
	6 * time.Minute, 7 * time.Minute, 8 * time.Minute, 9 * time.Minute, 10 * time.Minute,
	20 * time.Minute, 30 * time.Minute, time.Hour, 2 * time.Hour,
}

// deliveredAtOnce is the maximum number of delayed messages of a level that are appended at a time.
const deliveredAtOnce = 64

// maxDelaySleep bounds how long a suspend or a step of the clock goes unnoticed. A timer counts neither.
const maxDelaySleep = time.Second

// delayLevelOf returns the delay level in a message's properties, or 0 if there is none.
func delayLevelOf(p message.Properties) int {
	text := p.Get(message.DelayLevel)
	if text == "" { // the usual case, for which Atoi would allocate an error
		return 0
	}
	level, _ := strconv.Atoi(text)
	return level
}

// postpone moves a message with a delay level to the delay topic, and records its destination in
// its properties.
func postpone(m *message.Message) {
	level := delayLevelOf(m.Properties)
	if level <= 0 {
		return
	}
	m.Properties = m.Properties.With(message.RealTopic, m.Topic).With(message.RealQueue, strconv.Itoa(int(m.Queue)))
	m.Topic, m.Queue = delayTopic, int32(min(level, len(delays))-1)
}

// resume reverses postpone. It leaves a message without a valid destination unchanged. Older
// brokers stored such messages, because they accepted sends to the delay topic.
func resume(m *message.Message) error {
	topic, text := m.Properties.Get(message.RealTopic), m.Properties.Get(message.RealQueue)
	if err := names.Topic(topic); err != nil {
		return fmt.Errorf("%s: %w", message.RealTopic, err)
	}
	queue, err := strconv.Atoi(cmp.Or(text, "0"))
	if err != nil || queue < 0 || queue >= maxQueues || topic == delayTopic {
		return fmt.Errorf("queue %.40q of topic %s is not a valid destination for a delayed message", text, topic)
	}
	m.Topic, m.Queue = topic, int32(queue)
	m.Properties = m.Properties.With(message.DelayLevel, "").With(message.RealTopic, "").With(message.RealQueue, "")
	return nil
}

// reportSetAside logs that a message goes to a dead-letter topic because it cannot be processed.
func (m *master) reportSetAside(msg *message.Message, topic string, reason error) {
	m.log.Warn("a message cannot be processed and is set aside",
		"id", message.ID(msg.StoreHost, msg.Position), "topic", topic, "reason", reason)
}

// deliver moves the messages of a delay level to their destinations as they become due, until ctx
// is done. level counts from 0 here.
func (m *master) deliver(ctx context.Context, level int) {
	queue, key := topics.Queue{Topic: delayTopic, ID: int32(level)}, fmt.Sprintf("%s%d", delayKeys, level+1)
	for ctx.Err() == nil {
		err := m.deliverDue(ctx, queue, key)
		if err != nil && ctx.Err() == nil {
			m.log.Warn("delayed messages have to wait", "level", level+1, "err", err)
			sleep.For(ctx, time.Second)
		}
	}
}

// deliverDue waits until messages are due, and delivers them.
func (m *master) deliverDue(ctx context.Context, queue topics.Queue, key string) error {
	offset, err := m.progress.get(ctx, key)
	if err != nil && !isNotFound(err) {
		return err
	}
	places, err := m.index.From(queue, offset, deliveredAtOnce, nil)
	if err != nil {
		return err
	}
	if len(places) == 0 {
		return m.index.WaitMessage(ctx, queue, offset)
	}
	delay := delays[queue.ID]
	found := time.Now() // The messages are no newer than this, even if the log's time is ahead.
	left := func(p topics.Place) time.Duration {
		return min(p.Time.Add(delay).Sub(m.wall()), delay-time.Since(found))
	}
	end := time.Now().Add(left(places[0])) // A clock that is set back does not prolong the wait.
	for ctx.Err() == nil && time.Now().Before(end) && left(places[0]) > 0 {
		sleep.For(ctx, min(time.Until(end), maxDelaySleep))
	}
	if ctx.Err() != nil {
		return ctx.Err()
	}
	var due []*message.Message
	bytes := 0
	for i, p := range places {
		// The first is due even if the clock was set back meanwhile.
		if bytes += p.Length; i > 0 && (bytes > arrivals.BatchBytes || left(p) > 0) {
			break
		}
		offset = p.Offset + 1
		msg, _, err := m.messageAt(int64(p.Position))
		if err != nil {
			return err
		}
		if err := resume(&msg); err != nil {
			m.reportSetAside(&msg, setAsideTopic, err)
			msg.Topic, msg.Queue = setAsideTopic, 0
			// Only the registration depends on this, and the next takeover tries again.
			if err := m.settings.createForGroup(ctx, setAsideTopic); err != nil {
				m.log.Warn("a dead-letter topic is not registered", "topic", setAsideTopic, "err", err)
			}
		}
		if settings, known := m.settings.topic(msg.Topic); known {
			msg.Queue %= int32(max(settings.Read, 1)) // the topic may have fewer queues by now
		}
		if !m.settings.outlived(msg.Topic, p.Time) {
			due = append(due, &msg)
		}
	}
	if len(due) > 0 {
		err = m.append(ctx, node.AckQuorum, due...)
	}
	if errors.Is(err, errNotCopied) { // consumers already see them, and a retry would add duplicates
		err = m.slaves.awaitSlave(ctx, m.messages.Committed())
	}
	if err != nil {
		return err
	}
	m.progress.set(key, offset)
	return nil
}
