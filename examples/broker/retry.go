package main

import (
	"fmt"
	"strconv"

	"github.com/ledgerkv/ledgerkv/examples/broker/message"
	"github.com/ledgerkv/ledgerkv/examples/broker/remoting"
	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/raft"
)

const (
	// defaultReconsumed is how often a group gets a message again before it is put aside.
	defaultReconsumed = 16
	// firstRetryLevel is the delay of the first repetition: 10 s. Each further one is a level higher.
	firstRetryLevel = 3
)

func maxReconsumed(r request) int64 {
	if n, err := strconv.ParseInt(r.Get("maxReconsumeTimes", "l"), 10, 64); err == nil && n >= 0 {
		return n
	}
	return defaultReconsumed
}

// sendBack takes a message that a consumer could not process. The group gets it again later, from
// its retry topic; after too many times the message is put into the group's dead-letter topic.
func (m *master) sendBack(r request) *remoting.Command {
	msg, err := m.messageAt(r.Int("offset"))
	if err != nil {
		return refusal(err)
	}
	group, level := r.Get("group"), r.Int("delayLevel")
	if !validName.MatchString(dlqPrefix + group) {
		return remoting.Answer(remoting.Illegal, fmt.Sprintf("%q is no name for a group", group))
	}
	if msg.Properties.Get(message.RetryTopic) == "" {
		msg.Properties = msg.Properties.With(message.RetryTopic, msg.Topic)
	}
	if msg.Properties.Get(message.OriginMessageID) == "" {
		msg.Properties = msg.Properties.With(message.OriginMessageID, message.ID(msg.StoreHost, msg.Position))
	}
	msg.Queue = 0
	if level < 0 || int64(msg.Reconsumed) >= maxReconsumed(r) {
		msg.Topic = dlqPrefix + group
	} else {
		if level == 0 {
			level = firstRetryLevel + int64(msg.Reconsumed)
		}
		msg.Topic, msg.Reconsumed = retryPrefix+group, msg.Reconsumed+1
		msg.Properties = msg.Properties.With(message.DelayLevel, strconv.FormatInt(level, 10))
		postpone(&msg)
	}
	if err := m.append(r.ctx, m.ack, &msg); err != nil {
		return refusal(err)
	}
	return done()
}

// messageAt reads the message whose record stands at a position.
func (b *Broker) messageAt(position int64) (message.Message, error) {
	entry, err := b.entryAt(position)
	if err != nil {
		return message.Message{}, err
	}
	m, _, err := message.Decode(entry.Body)
	m.Position = position
	return m, err
}

// entryAt reads the log's entry whose body stands at a position.
func (b *Broker) entryAt(position int64) (ledger.Record, error) {
	if position < raft.RecordHeaderSize {
		return ledger.Record{}, fmt.Errorf("there is no message at %d", position)
	}
	entry, err := b.messages.Ledger().RecordAt(node.Position(position - raft.RecordHeaderSize))
	if err != nil {
		return entry, fmt.Errorf("no message was found at %d: %w", position, err)
	}
	if entry.ID.Index > b.messages.Committed() {
		return entry, node.ErrNotCommitted
	}
	return entry, nil
}
