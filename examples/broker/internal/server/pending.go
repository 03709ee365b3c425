package server

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/ledgerkv/ledgerkv/examples/broker/internal/pending"
	"github.com/ledgerkv/ledgerkv/examples/broker/message"
	"github.com/ledgerkv/ledgerkv/examples/broker/namesrv"
	"github.com/ledgerkv/ledgerkv/examples/broker/remoting"
	"github.com/ledgerkv/ledgerkv/node"
)

// pendingTimeout is how long a write of a pending message, or of a decision, may take.
const pendingTimeout = 10 * time.Second

func newScheduler(m *master) *pending.Scheduler {
	c := m.config.Pending
	return pending.NewScheduler(pending.Options{
		Store: m.store, Log: m.log, MaxBytes: int64(c.Megabytes) << 20,
		CheckInterval: c.CheckInterval, CheckMax: c.CheckMax,
		Deliver: m.deliverPending, Producer: m.producerToCheck,
	})
}

// mayBePending is a fast test that is true for every timer and transactional message.
func mayBePending(msg *message.Message) bool {
	p := string(msg.Properties)
	return msg.SysFlag&inTransaction != 0 ||
		strings.Contains(p, "TIMER_DEL") || strings.Contains(p, message.TransactionFirst)
}

// startPending handles a send if it is a timer or a half message, or an invalid attempt at one. It
// does not block, and calls reply once if it handles the send.
func (m *master) startPending(
	c *remoting.Command, ack node.Ack, messages []*message.Message, reply func(*remoting.Command),
) (taken bool) {
	msg := messages[0]
	var h pending.Header
	var due time.Time
	batch := isBatch(c)
	timer, err := delayLevels(m.config.DelayLevels).translateSend(messages, batch)
	switch {
	case err != nil:
	case batch:
		err = checkNonePending(c, messages)
	case mayBePending(msg):
		h, due, err = m.pendingOf(c, msg, time.Now())
	}
	if err != nil {
		reply(refusal(err))
		return true
	}
	if timer > 0 {
		h, due = pending.Header{Topic: msg.Topic}, time.Now().Add(timer)
	}
	if due.IsZero() {
		return false
	}
	go func(h pending.Header, due time.Time) {
		id, err := m.storePending(context.Background(), ack, h, msg, due)
		if err != nil {
			reply(refusal(err))
			return
		}
		answer := sendResult(message.ID(m.host, id), msg.Queue, 0)
		if h.Transaction != "" {
			answer.Set("transactionId", h.Transaction)
		}
		reply(answer)
	}(h, due)
	return true
}

// checkNonePending refuses a batch with a message that would be delivered too early.
func checkNonePending(c *remoting.Command, batch []*message.Message) error {
	waits := func(msg *message.Message) bool {
		return mayBePending(msg) && (isHalf(msg) || msg.SysFlag&inTransaction != 0 || hasTimer(msg.Properties))
	}
	found := waits(&message.Message{Properties: message.Properties(c.Get("properties", "i"))})
	for _, msg := range batch {
		found = found || waits(msg)
	}
	if found {
		return fmt.Errorf("%w: a batch cannot have timer messages or transactions; send them one by one", errIllegal)
	}
	return nil
}

// pendingOf returns the header of a message and when it is due, or the zero time for a plain message.
func (m *master) pendingOf(
	c *remoting.Command, msg *message.Message, now time.Time,
) (pending.Header, time.Time, error) {
	if isHalf(msg) {
		return halfOf(m.config.Pending, c, msg, now)
	}
	if msg.SysFlag&inTransaction != 0 {
		return pending.Header{}, time.Time{}, errTransactionFlag
	}
	due, err := timerOf(m.config.Pending, msg.Properties, now)
	return pending.Header{Topic: msg.Topic}, due, err
}

// deliverAt stores a message as a timer, and returns its ID.
func (m *master) deliverAt(ctx context.Context, ack node.Ack, msg *message.Message, due time.Time) (int64, error) {
	return m.storePending(ctx, ack, pending.Header{Topic: msg.Topic}, msg, due)
}

// storePending stores a pending message. It returns once the message is replicated in the store as
// ack requires for the log.
func (m *master) storePending(
	ctx context.Context, ack node.Ack, h pending.Header, msg *message.Message, due time.Time,
) (id int64, err error) {
	if ack != node.AckLeader && m.slaves.missing() {
		return 0, errNoSlave
	}
	aside := *msg
	divert(&aside, setAsideTopic)
	if aside.Check() != nil {
		return 0, fmt.Errorf("no room is left for the broker's properties: %w", aside.Check())
	}
	// A message from before Since is dropped, and an earlier master's clock can have been ahead.
	since := m.settings.entry(msg.Topic).Since
	msg.Stored, msg.StoreHost = time.Unix(0, max(time.Now().UnixNano(), since)), m.host
	record, err := msg.Append(nil)
	if err != nil {
		return 0, err
	}
	ctx, cancel := context.WithTimeout(ctx, pendingTimeout)
	defer cancel()
	if id, err = m.pending.Add(ctx, h, due, record); err != nil {
		return 0, err
	}
	if ack != node.AckLeader && !m.slaves.awaitStore(ctx) {
		return 0, errNotCopied
	}
	return id, nil
}

// divert sends a message to another topic, and records its destination in its properties.
func divert(msg *message.Message, topic string) {
	msg.Properties = msg.Properties.With(message.RealTopic, msg.Topic).
		With(message.RealQueue, strconv.Itoa(int(msg.Queue)))
	msg.Topic, msg.Queue = topic, 0
}

// deliverPending appends due messages to the log. They leave the store when it returns nil, so it
// waits for the slaves: one that had the deletion but not the message would lose it in a promotion.
func (m *master) deliverPending(ctx context.Context, due []pending.Message) error {
	messages, reasons, err := m.routePending(ctx, due)
	if err != nil || len(messages) == 0 {
		return err
	}
	err = m.append(ctx, node.AckQuorum, messages...)
	if errors.Is(err, errNotCopied) { // consumers already see them, and a retry would add duplicates
		err = m.slaves.awaitSlave(ctx, m.messages.Committed())
	}
	if err != nil {
		return err
	}
	for msg, reason := range reasons {
		m.reportSetAside(msg, msg.Topic, reason)
	}
	m.slaves.awaitAsyncSlaves(ctx)
	return nil
}

// routePending returns due messages as they go into the log, and the reason for each that is set
// aside. It leaves out those whose topic was deleted.
func (m *master) routePending(
	ctx context.Context, due []pending.Message,
) (messages []*message.Message, reasons map[*message.Message]error, err error) {
	reasons = map[*message.Message]error{}
	current := false
	for _, p := range due {
		msg, aside, reason := unpack(p)
		settings, known := m.settings.topic(msg.Topic)
		if !current && (!known || m.settings.outlived(msg.Topic, msg.Stored)) {
			// An earlier master may have created the topic a moment ago.
			if _, err := m.settings.all.Sync(ctx); err != nil {
				return nil, nil, err
			}
			current = true
			settings, known = m.settings.topic(msg.Topic)
		}
		if current && m.settings.outlived(msg.Topic, msg.Stored) {
			continue
		}
		if reason == nil && !known {
			reason = fmt.Errorf("there is no topic %s", msg.Topic)
		}
		messages = append(messages, msg)
		if reason != nil {
			divert(msg, aside)
			reasons[msg] = reason
			if err := m.createSetAside(ctx, aside); err != nil {
				return nil, nil, err
			}
			continue
		}
		msg.Queue %= int32(max(settings.Read, 1)) // the topic may have fewer queues by now
		if p.Group != "" {
			msg.SysFlag |= transactionCommit
			postpone(msg)
		}
	}
	if dropped := len(due) - len(messages); dropped > 0 {
		m.log.Info("due messages are dropped, because their topics were deleted", "messages", dropped)
	}
	return messages, reasons, nil
}

// unpack decodes a due message. It also returns the topic in which to set the message aside if
// necessary, and a reason if it is already certain that this is necessary.
func unpack(p pending.Message) (_ *message.Message, aside string, reason error) {
	msg, _, err := message.Decode(p.Record)
	if err != nil {
		return &message.Message{
			Topic: p.Topic, Born: time.Now(), Stored: time.Now(), Body: p.Record,
		}, setAsideTopic, err
	}
	msg.Stored = msg.Stored.Add(time.Millisecond - 1) // the record has it rounded down
	// TRAN_MSG stays, because without it clients give a consumer no transaction ID.
	msg.SysFlag &^= inTransaction
	if p.Abandoned {
		return &msg, abandonedTopic, fmt.Errorf(
			"producer group %s has not decided transaction %q in transactionCheckMax checks", p.Group, p.Transaction)
	}
	return &msg, setAsideTopic, nil
}

// createSetAside stores the settings of a topic for messages that are set aside. At the limit of
// topics it only warns: the messages can still be read by their IDs.
func (m *master) createSetAside(ctx context.Context, topic string) error {
	if _, ok := m.settings.stored(topic); ok {
		return nil
	}
	err := m.settings.create(ctx, namesrv.Topic{Name: topic, Read: 1, Write: 1, Perm: permRead | permWrite})
	if errors.Is(err, errForbidden) {
		m.log.Warn("a topic for messages that are set aside is not registered", "topic", topic, "err", err)
		return nil
	}
	return err
}
