package server

import (
	"cmp"
	"fmt"
	"math"
	"strconv"
	"strings"

	"github.com/ledgerkv/ledgerkv/examples/broker/internal/names"
	"github.com/ledgerkv/ledgerkv/examples/broker/internal/subgroups"
	"github.com/ledgerkv/ledgerkv/examples/broker/message"
	"github.com/ledgerkv/ledgerkv/examples/broker/remoting"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/raft"
)

// firstRetryLevel is the delay of the first retry, 10 s by default. Each further one is a level higher.
const firstRetryLevel = 3

// maxReconsumed returns how many times a group retries a message before it becomes a dead letter.
func maxReconsumed(fields *numbers, g subgroups.Group) int32 {
	requested := fields.get(subgroups.DefaultRetries, math.MinInt32, math.MaxInt32, "maxReconsumeTimes", "l")
	return g.RetryLimit(int32(requested))
}

// routeForGroup prepares a message that a client sends to a retry or dead-letter topic. Orderly
// consumers send to the retry topic when they give up, and others when sendBack has failed. As in
// RocketMQ, the message is a dead letter if it is past its retries or its group holds a queue lock.
func (m *master) routeForGroup(r request, msg *message.Message) error {
	clearTransaction(msg)
	if group, ok := strings.CutPrefix(msg.Topic, retryPrefix); ok {
		fields := numbers{of: r.Command}
		settings, _ := m.subgroups.Find(group)
		limit := maxReconsumed(&fields, settings)
		if fields.err != nil {
			return fields.err
		}
		locked, err := m.store.Range(r.ctx, kv.RangeOptions{Prefix: []byte(lockKeys + group + "/"), Limit: 1})
		if err != nil {
			return err
		}
		if msg.Reconsumed > limit || len(locked.Items) > 0 {
			msg.Topic, msg.Queue, msg.Properties = dlqPrefix+group, 0, withoutDelay(msg.Properties)
		}
	}
	return m.settings.createForGroup(r.ctx, msg.Topic)
}

// sendBack takes a message that a consumer could not process. The group receives it again later,
// from its retry topic. After too many retries it goes to the group's dead-letter topic.
func (m *master) sendBack(r request) *remoting.Command {
	group, fields := r.Get("group"), numbers{of: r.Command}
	position, level := fields.get(0, 0, math.MaxInt64, "offset"), fields.int32("delayLevel")
	settings, _ := m.subgroups.Find(group)
	limit := maxReconsumed(&fields, settings)
	if err := cmp.Or(names.Group(group), fields.err); err != nil {
		return refusal(err)
	}
	if !r.from.Reserve(r.Command) { // a small request makes the broker read a large message
		return refusal(remoting.ErrDisconnected)
	}
	failed, _, err := m.findMessage(position)
	if err != nil {
		return refusal(err)
	}
	defer r.from.Hold(len(failed.Body) + len(failed.Properties))()
	r.from.Release(r.Command)
	queue, err := m.retryQueue(r.ctx, settings)
	if err != nil {
		return refusal(err)
	}
	msg, topic, unfit := nextAttempt(failed, group, queue, level, limit)
	if err := m.settings.createForGroup(r.ctx, topic); err != nil {
		return refusal(err)
	}
	if t, _ := m.settings.topic(topic); t.Perm&permWrite == 0 && topic == retryPrefix+group {
		return refusal(fmt.Errorf("%w: topic %s takes no messages", errForbidden, topic))
	}
	if err := m.storeDelayed(r, &msg); err != nil {
		return refusal(err)
	}
	m.countSentBack(&failed, group)
	if unfit != nil {
		m.reportSetAside(&failed, topic, unfit)
	}
	return done()
}

// nextAttempt returns the copy to store of a message that a group has failed to process, and the
// topic in which the group will find it. If a retry would not fit a record, the copy is a dead
// letter, and unfit is the reason: otherwise the consumer could never get past the message.
func nextAttempt(
	failed message.Message, group string, retryQueue, level, limit int32,
) (next message.Message, topic string, unfit error) {
	retries := int64(max(failed.Reconsumed, 0))
	dead := failed
	dead.Topic, dead.Queue, dead.Reconsumed = dlqPrefix+group, 0, int32(min(retries+1, math.MaxInt32))
	dead.Properties = dead.Properties.With(message.DelayLevel, "")
	if dead.Properties.Get(message.RetryTopic) == "" {
		dead.Properties = dead.Properties.With(message.RetryTopic, failed.Topic)
	}
	if dead.Properties.Get(message.OriginMessageID) == "" {
		dead.Properties = dead.Properties.With(message.OriginMessageID, message.ID(failed.StoreHost, failed.Position))
	}
	if level >= 0 && retries < int64(limit) {
		retry, topic := dead, retryPrefix+group
		retry.Topic, retry.Queue = topic, retryQueue
		delay := cmp.Or(int64(level), min(firstRetryLevel+retries, math.MaxInt32))
		retry.Properties = retry.Properties.With(message.DelayLevel, strconv.FormatInt(delay, 10))
		largest := retry // no other level needs more space, and neither does a timer
		largest.Properties = retry.Properties.With(message.DelayLevel, strconv.Itoa(math.MaxInt32))
		postpone(&largest)
		if unfit = cmp.Or(names.Topic(topic), largest.Check()); unfit == nil {
			return retry, topic, nil
		}
	}
	if dead.Check() != nil {
		dead.Properties = failed.Properties
	}
	return dead, dead.Topic, unfit
}

// findMessage returns the message that a client identifies by a physical offset, and its record.
func (b *Broker) findMessage(physicalOffset int64) (message.Message, []byte, error) {
	m, record, err := b.messageAt(message.LogPosition(physicalOffset))
	if err == nil && m.Position != physicalOffset {
		return message.Message{}, nil, fmt.Errorf("the message at %d was lost with an earlier master", physicalOffset)
	}
	return m, record, err
}

// messageAt returns the message that starts at a position in the log, and its record.
func (b *Broker) messageAt(position int64) (message.Message, []byte, error) {
	entry, err := b.entryAt(position)
	if err != nil {
		return message.Message{}, nil, err
	}
	m, _, err := message.Decode(entry.Body)
	if err != nil {
		return message.Message{}, nil, err
	}
	m.Position = message.PhysicalOffset(entry.Body, position)
	return m, entry.Body, nil
}

// entryAt reads the log entry whose body starts at a position.
func (b *Broker) entryAt(position int64) (ledger.Record, error) {
	if position < raft.RecordHeaderSize {
		return ledger.Record{}, fmt.Errorf("there is no message at %d", position)
	}
	entry, err := b.messages.Ledger().RecordAt(node.Position(position - raft.RecordHeaderSize))
	if err != nil {
		return entry, fmt.Errorf("no message was found at %d: %w", position, err)
	}
	if entry.ID.Index > max(b.messages.Committed(), b.localLog.Applied()) {
		return entry, node.ErrNotCommitted
	}
	return entry, nil
}
