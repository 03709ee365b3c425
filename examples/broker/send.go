package main

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net"
	"net/netip"
	"strconv"
	"strings"
	"time"

	"github.com/ledgerkv/ledgerkv/examples/broker/message"
	"github.com/ledgerkv/ledgerkv/examples/broker/namesrv"
	"github.com/ledgerkv/ledgerkv/examples/broker/remoting"
	"github.com/ledgerkv/ledgerkv/node"
)

// inTransaction are the bits of a message's system flag that say what it is in a transaction.
const inTransaction = 4 | 8

// startSend takes a send to a topic that is there. That is most requests, so they get no goroutine,
// and the messages of a connection are stored in the order in which they came.
func (b *Broker) startSend(from *remoting.Conn, c *remoting.Command) (taken bool) {
	m := b.master.Load()
	if m == nil || c.Code != remoting.SendMessage && c.Code != remoting.SendMessageV2 && c.Code != remoting.SendBatchMessage {
		return false
	}
	settings, known := m.settings.topic(c.Get("topic", "b"))
	if known {
		m.sendTo(settings, request{Command: c, from: from}, func(answer *remoting.Command) { from.Finish(c, answer) })
	}
	return known
}

// send is for the first message of a topic, which has to wait until the topic is made.
func (m *master) send(r request) *remoting.Command {
	settings, refused := m.topicFor(r.ctx, r.Get("topic", "b"), int(r.Int("defaultTopicQueueNums", "d")))
	if refused != nil {
		return refused
	}
	answered := make(chan *remoting.Command, 1)
	m.sendTo(settings, r, func(answer *remoting.Command) { answered <- answer })
	return <-answered
}

// sendTo has a message stored, or a batch of them, and does not block. reply is called once.
func (m *master) sendTo(topic namesrv.Topic, r request, reply func(*remoting.Command)) {
	messages, refused := m.messagesOf(topic, r)
	if refused != nil {
		reply(refused)
		return
	}
	ack, queue := m.ack, messages[0].Queue
	if message.Properties(r.Get("properties", "i")).Get(message.Wait) == "false" {
		ack = node.AckLeader // the producer would rather lose a message than wait
	}
	for _, msg := range messages {
		if group, ok := strings.CutPrefix(topic.Name, retryPrefix); ok && int64(msg.Reconsumed) >= maxReconsumed(r) {
			msg.Topic, msg.Queue, msg.Properties = dlqPrefix+group, 0, msg.Properties.With(message.DelayLevel, "")
		}
		postpone(msg)
	}
	m.appendAsync(ack, messages, func(err error) {
		if err != nil {
			reply(refusal(err))
			return
		}
		ids := make([]string, len(messages))
		for i, msg := range messages {
			ids[i] = message.ID(m.host, msg.Position)
		}
		reply(done().Set("msgId", strings.Join(ids, ",")).Set("queueId", int(queue)).Set("queueOffset", messages[0].Offset))
	})
}

// messagesOf reads the messages of a send. The fields have letters for names in newer requests.
func (m *master) messagesOf(settings namesrv.Topic, r request) ([]*message.Message, *remoting.Command) {
	topic := settings.Name
	if settings.Perm&permWrite == 0 {
		return nil, remoting.Answer(remoting.NoPermission, "topic "+topic+" takes no messages")
	}
	queue := r.Int("queueId", "e")
	if queue < 0 {
		queue = rand.Int64N(int64(settings.Write))
	}
	if queue >= int64(settings.Write) {
		return nil, remoting.Answer(remoting.Illegal, fmt.Sprintf("topic %s has %d queues, and no queue %d", topic, settings.Write, queue))
	}
	first := message.Message{
		Topic: topic, Queue: int32(queue), Flag: int32(r.Int("flag", "h")), SysFlag: int32(r.Int("sysFlag", "f")), Born: time.UnixMilli(r.Int("bornTimestamp", "g")),
		BornHost: addrPort(r.from.Remote()), Reconsumed: int32(r.Int("reconsumeTimes", "j")), Body: r.Body, Properties: message.Properties(r.Get("properties", "i")),
	}
	messages := []*message.Message{&first}
	if r.Code == remoting.SendBatchMessage || r.Get("batch", "m") == "true" {
		var err error
		if messages, err = splitBatch(first); err != nil {
			return nil, remoting.Answer(remoting.Illegal, err.Error())
		}
	}
	for _, msg := range messages {
		if refused := m.refuses(msg); refused != nil {
			return nil, refused
		}
	}
	return messages, nil
}

// splitBatch gives the messages of a batch: each has a body, a flag and properties of its own.
func splitBatch(batch message.Message) ([]*message.Message, error) {
	parts, err := message.SplitBatch(batch.Body)
	if err != nil {
		return nil, err
	}
	var all []*message.Message
	for _, part := range parts {
		msg := batch
		msg.Flag, msg.Body, msg.Properties = part.Flag, part.Body, part.Properties
		all = append(all, &msg)
	}
	return all, nil
}

// refuses says why a message is not taken: it asks for something that is not there, and would
// otherwise be delivered as if it had not.
func (m *master) refuses(msg *message.Message) *remoting.Command {
	switch {
	case len(msg.Body) > m.config.MaxMessageBytes:
		return remoting.Answer(remoting.Illegal, fmt.Sprintf("the message has %d bytes, and maxMessageSize is %d", len(msg.Body), m.config.MaxMessageBytes))
	case msg.Properties.Get(message.TransactionFirst) == "true" || msg.SysFlag&inTransaction != 0:
		return remoting.Answer(remoting.NoPermission, "this broker has no transactions")
	}
	for _, timer := range []string{"TIMER_DELAY_SEC", "TIMER_DELAY_MS", "TIMER_DELIVER_MS"} {
		if msg.Properties.Get(timer) != "" {
			return remoting.Answer(remoting.Illegal, "this broker has no timers; use one of the 18 delay levels")
		}
	}
	return nil
}

// topicFor gives a topic's settings. A topic that is not there is made, if that is allowed.
func (m *master) topicFor(ctx context.Context, name string, queues int) (namesrv.Topic, *remoting.Command) {
	t, ok := m.settings.topic(name)
	if !ok {
		if !m.config.AutoCreateTopics {
			return t, remoting.Answer(remoting.TopicNotExist, "there is no topic "+name+", and autoCreateTopicEnable=false")
		}
		if !validName.MatchString(name) {
			return t, remoting.Answer(remoting.Illegal, fmt.Sprintf("%q is no name for a topic: expected 1 to 127 letters, digits, _, -, %% and |", name))
		}
		n := max(1, min(queues, m.config.TopicQueues))
		t = namesrv.Topic{Name: name, Read: n, Write: n, Perm: permRead | permWrite}
		if err := m.settings.put(ctx, t); err != nil {
			return t, refusal(err)
		}
		m.log.Info("a topic was made by its first message", "topic", name, "queues", n)
	}
	return t, nil
}

// createTopic makes a topic, or changes its settings.
func (m *master) createTopic(r request) *remoting.Command {
	number := func(name string, otherwise int) int {
		if n, err := strconv.Atoi(r.Get(name)); err == nil {
			return n
		}
		return otherwise
	}
	t := namesrv.Topic{
		Name: r.Get("topic"), Read: number("readQueueNums", m.config.TopicQueues), Write: number("writeQueueNums", m.config.TopicQueues),
		Perm: number("perm", permRead|permWrite),
	}
	if !validName.MatchString(t.Name) || t.Read < 1 || t.Write < 1 || t.Read > maxQueues || t.Write > maxQueues {
		return remoting.Answer(remoting.Illegal, fmt.Sprintf("%+v: expected a name of 1 to 127 letters, digits, _, -, %% and |, and 1 to %d queues", t, maxQueues))
	}
	if err := m.settings.put(r.ctx, t); err != nil {
		return refusal(err)
	}
	return done()
}

// maxQueues bounds a topic's queues on one broker.
const maxQueues = 1024

func addrPort(a net.Addr) netip.AddrPort {
	if tcp, ok := a.(*net.TCPAddr); ok {
		return tcp.AddrPort()
	}
	return netip.AddrPort{}
}
