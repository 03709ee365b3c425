package server

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"math/rand/v2"
	"net"
	"net/netip"
	"strings"
	"time"

	"github.com/ledgerkv/ledgerkv/examples/broker/internal/names"
	"github.com/ledgerkv/ledgerkv/examples/broker/message"
	"github.com/ledgerkv/ledgerkv/examples/broker/namesrv"
	"github.com/ledgerkv/ledgerkv/examples/broker/remoting"
	"github.com/ledgerkv/ledgerkv/node"
)

// startSend handles a send to an existing topic. Most requests are of this kind, so they get no
// goroutine, and the messages of a connection are stored in the order in which they arrived. While
// the connection has its share of the append queue, startSend blocks, so no more requests are read.
func (b *Broker) startSend(from *remoting.Conn, c *remoting.Command) (taken bool) {
	if !isSend(c.Code) {
		return false
	}
	if b.forwards(from, c.Code) {
		t := b.forwarding.enqueue(from)
		go func() {
			ctx, cancel := context.WithTimeout(b.open, masterWait+forwardTimeout)
			defer cancel()
			from.Finish(c, b.forward(request{c, from, ctx}, t))
		}()
		return true
	}
	m := b.master.Load()
	reply := func(answer *remoting.Command) { from.Finish(c, answer) }
	return m != nil && m.startKnownSend(request{Command: c, from: from}, reply)
}

func isSend(code remoting.Code) bool {
	return code == remoting.SendMessage || code == remoting.SendMessageV2 || code == remoting.SendBatchMessage
}

// startKnownSend takes a send if it needs nothing from the store, and then calls reply once.
func (m *master) startKnownSend(r request, reply func(*remoting.Command)) (taken bool) {
	name := r.Get("topic", "b")
	if _, ok := names.GroupOf(name); ok {
		return false // send has to read the store for these
	}
	settings, known := m.settings.stored(name)
	if known {
		if messages, err := m.messagesOf(settings, r); err != nil {
			reply(refusal(err))
		} else {
			m.storeSend(r, messages, reply)
		}
	}
	return known
}

// send handles the sends that may have to wait for the store: the first message of a topic, and
// those to retry and dead-letter topics.
func (m *master) send(r request) *remoting.Command {
	settings, refused := m.topicFor(r.ctx, r.Get("topic", "b"), r.Int("defaultTopicQueueNums", "d"))
	if refused != nil {
		return refused
	}
	messages, err := m.messagesOf(settings, r)
	if _, ok := names.GroupOf(settings.Name); ok && err == nil {
		err = m.routeForGroup(r, messages[0])
	}
	if err != nil {
		return refusal(err)
	}
	answered := make(chan *remoting.Command, 1)
	m.storeSend(r, messages, func(answer *remoting.Command) { answered <- answer })
	return <-answered
}

// storeSend stores the messages of a send. It blocks only as appendAsync does. reply is called once.
func (m *master) storeSend(r request, messages []*message.Message, reply func(*remoting.Command)) {
	ack, queue := m.ack, messages[0].Queue
	if message.Properties(r.Get("properties", "i")).Get(message.Wait) == "false" {
		ack = node.AckLeader // the producer would rather lose a message than wait
	}
	if m.startPending(r.Command, ack, messages, reply) {
		return
	}
	for _, msg := range messages {
		postpone(msg)
	}
	m.appendAsync(r.from, ack, messages, func(err error) {
		if err != nil {
			reply(refusal(err))
			return
		}
		ids := make([]string, len(messages))
		for i, msg := range messages {
			ids[i] = message.ID(msg.StoreHost, msg.Position)
		}
		reply(sendResult(strings.Join(ids, ","), queue, messages[0].Offset))
	})
}

// sendResult is the answer to a send that has succeeded.
func sendResult(ids string, queue int32, offset int64) *remoting.Command {
	return done().Set("msgId", ids).Set("queueId", int(queue)).Set("queueOffset", offset).
		Set(message.Region, region).Set(message.TraceOn, "true")
}

func isBatch(c *remoting.Command) bool {
	return c.Code == remoting.SendBatchMessage || c.Get("batch", "m") == "true"
}

// messagesOf reads and checks the messages of a send. In newer requests the fields are named by
// letters.
func (m *master) messagesOf(settings namesrv.Topic, r request) ([]*message.Message, error) {
	topic := settings.Name
	if err := checkNotReserved(topic); err != nil { // older stores can have settings for such a topic
		return nil, err
	}
	if settings.Perm&permWrite == 0 {
		return nil, fmt.Errorf("%w: topic %s takes no messages", errForbidden, topic)
	}
	if m.current().NoWrite {
		if _, ofGroup := names.GroupOf(topic); !ofGroup { // consumers must be able to drain the broker
			return nil, fmt.Errorf("%w: brokerPermission forbids sends to %s", errForbidden, m.config.Name)
		}
	}
	fields := numbers{of: r.Command}
	first := message.Message{
		Topic: topic, Queue: fields.int32("queueId", "e"),
		Flag: fields.int32("flag", "h"), SysFlag: fields.int32("sysFlag", "f"),
		Born:       time.UnixMilli(fields.get(0, math.MinInt64, math.MaxInt64, "bornTimestamp", "g")),
		Reconsumed: int32(fields.get(0, 0, math.MaxInt32, "reconsumeTimes", "j")),
		BornHost:   m.originOf(r.from).address, Body: r.Body,
		Properties: message.Properties(r.Get("properties", "i")),
	}
	if fields.err != nil {
		return nil, fields.err
	}
	if first.Queue < 0 {
		first.Queue = rand.Int32N(int32(settings.Write))
	}
	// Producers keep an old route for up to 30 s. A queue that is still read accepts their messages,
	// and the error for any other queue is one that they retry.
	if queues := max(settings.Read, settings.Write); int(first.Queue) >= queues {
		return nil, fmt.Errorf("topic %s has %d queues, and no queue %d", topic, queues, first.Queue)
	}
	messages := []*message.Message{&first}
	if isBatch(r.Command) {
		if strings.HasPrefix(topic, retryPrefix) {
			return nil, fmt.Errorf("%w: a retry topic takes no batches", errIllegal)
		}
		var err error
		if messages, err = splitBatch(first); err != nil {
			return nil, fmt.Errorf("%w: %w", errIllegal, err)
		}
	}
	for _, msg := range messages {
		if err := m.noteRequest(r, msg); err != nil {
			return nil, err
		}
		if err := checkMessage(msg, m.current().MaxMessageBytes); err != nil {
			return nil, err
		}
		msg.Properties = withTrace(msg.Properties)
	}
	return messages, nil
}

// region is RocketMQ's default regionId.
const region = "DefaultRegion"

// withTrace sets the properties without which clients do not trace the consumption of a message.
func withTrace(p message.Properties) message.Properties {
	const trace = message.Region + message.NameEnd + region + message.ValueEnd +
		message.TraceOn + message.NameEnd + "true" + message.ValueEnd
	if strings.Contains(string(p), message.Region) || strings.Contains(string(p), message.TraceOn) {
		p = p.With(message.Region, "").With(message.TraceOn, "")
	}
	if p != "" && !strings.HasSuffix(string(p), message.ValueEnd) {
		return p + message.ValueEnd + trace
	}
	return p + trace
}

// splitBatch returns the messages of a batch. Each has its own body, flag and properties.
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

// topicFor returns the settings of the topic of a send. It creates a missing topic if that is allowed.
func (m *master) topicFor(ctx context.Context, name string, queues int64) (namesrv.Topic, *remoting.Command) {
	if err := cmp.Or(names.Topic(name), checkNotReserved(name)); err != nil {
		return namesrv.Topic{}, refusal(err)
	}
	t, ok := m.settings.topic(name)
	if !ok && m.current().NoWrite {
		return t, refusal(fmt.Errorf("%w: brokerPermission forbids sends to %s", errForbidden, m.config.Name))
	}
	if !ok && m.current().AutoCreateTopics {
		n := int(max(1, min(queues, int64(m.current().TopicQueues))))
		err := m.settings.create(ctx, namesrv.Topic{Name: name, Read: n, Write: n, Perm: permRead | permWrite})
		if err != nil {
			return t, refusal(err)
		}
		m.log.Info("a topic was created by its first message", "topic", name, "queues", n)
		t, ok = m.settings.topic(name)
	}
	if !ok {
		return t, remoting.Answer(remoting.TopicNotExist, "there is no topic "+name+", and autoCreateTopicEnable=false")
	}
	return t, nil
}

func addrPort(a net.Addr) netip.AddrPort {
	if tcp, ok := a.(*net.TCPAddr); ok {
		return tcp.AddrPort()
	}
	return netip.AddrPort{}
}
