package server

import (
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/ledgerkv/ledgerkv/examples/broker/message"
)

// delayLevels is the table of messageDelayLevel, from level 1 on, or nil for the default one.
//
// The table is used only when a message is accepted. The queues of the delay topic always have the
// default delays, and any other delay becomes a timer. A waiting message is therefore independent of
// the next master's table and version, and a long delay is independent of the log's retention.
type delayLevels []time.Duration

// translate replaces a message's level by the default level with the same delay. If there is none, it
// removes the level and returns the delay, for which the caller must set a timer.
func (levels delayLevels) translate(msg *message.Message) (timer time.Duration) {
	if levels == nil {
		return 0
	}
	level := delayLevelOf(msg.Properties)
	if level <= 0 {
		return 0
	}
	delay := levels[min(level, len(levels))-1]
	msg.Properties = withoutDelay(msg.Properties)
	if queue := slices.Index(delays[:], delay); queue >= 0 {
		msg.Properties = msg.Properties.With(message.DelayLevel, strconv.Itoa(queue+1))
		return 0
	}
	return delay
}

// translateSend is translate for the messages of a send. It refuses those that cannot have a timer.
func (levels delayLevels) translateSend(messages []*message.Message, batch bool) (timer time.Duration, err error) {
	for _, msg := range messages {
		if timer = levels.translate(msg); timer > 0 && (batch || isHalf(msg)) {
			return 0, fmt.Errorf("%w: a batch or a transaction can have only one of RocketMQ's 18 default delays, "+
				"and messageDelayLevel sets %s for its level", errIllegal, timer)
		}
	}
	return timer, nil
}

// storeDelayed stores a message, which waits if it has a delay level.
func (m *master) storeDelayed(r request, msg *message.Message) error {
	if timer := delayLevels(m.config.DelayLevels).translate(msg); timer > 0 {
		_, err := m.deliverAt(r.ctx, m.ack, msg, time.Now().Add(timer))
		return err
	}
	postpone(msg)
	return m.appendFrom(r.ctx, r.from, m.ack, msg)
}
