package server

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/ledgerkv/ledgerkv/examples/broker/internal/acl"
	"github.com/ledgerkv/ledgerkv/examples/broker/internal/names"
	"github.com/ledgerkv/ledgerkv/examples/broker/message"
	"github.com/ledgerkv/ledgerkv/examples/broker/namesrv"
	"github.com/ledgerkv/ledgerkv/examples/broker/remoting"
)

const (
	sendReply   remoting.Code = 324
	sendReplyV2 remoting.Code = 325
	pushReply   remoting.Code = 326
)

const (
	// clusterProperty tells the consumer of a request which reply topic to use.
	clusterProperty  = "CLUSTER"
	pushTimeProperty = "PUSH_REPLY_TIME"
	// pushTimeout is how long a requester has to confirm a reply. The replier waits for 3 s.
	pushTimeout = 2500 * time.Millisecond
)

// replyTopic returns the default settings of the topic to which clients send replies. It always has
// a route, and is stored with the first reply.
func (b *Broker) replyTopic() namesrv.Topic {
	return namesrv.Topic{Name: b.config.Cluster + "_REPLY_TOPIC", Read: 1, Write: 1, Perm: permRead | permWrite}
}

// addReplyRoute adds the reply topic to a registration, unless the cluster's name is unfit for a topic.
func (b *Broker) addReplyRoute(topics map[string]namesrv.Topic) {
	t := b.replyTopic()
	if _, stored := topics[t.Name]; !stored && names.Topic(t.Name) == nil {
		topics[t.Name] = t
	}
}

// noteRequest prepares for the reply to a message, if it asks for one.
func (m *master) noteRequest(r request, msg *message.Message) error {
	if !strings.Contains(string(msg.Properties), message.ReplyTo) {
		return nil
	}
	address := msg.Properties.Get(message.ReplyTo)
	if address == "" {
		return nil
	}
	client, _, bound := strings.Cut(address, accountMark)
	if err := names.Client(client); err != nil {
		return fmt.Errorf("%s: %w", message.ReplyTo, err)
	}
	msg.Properties = msg.Properties.With(clusterProperty, m.config.Cluster)
	// Replies and retries name the requester too, but come from a consumer.
	if _, retry := names.GroupOf(msg.Topic); retry || r.Code == sendReply || r.Code == sendReplyV2 {
		return nil
	}
	m.requesters.Add(client, r.from)
	if m.security.rules != nil {
		own := replyAddress(client, acl.AccessKey(r.Command))
		m.requesters.Add(own, r.from)
		if !bound && !m.security.plainReplies.Load() { // A bound request is a forwarded one.
			msg.Properties = msg.Properties.With(message.ReplyTo, own)
		}
	}
	return nil
}

// reply pushes a reply to the client that waits for it, and then stores it.
func (m *master) reply(r request) *remoting.Command {
	settings, refused := m.topicForReply(r)
	if refused != nil {
		return refused
	}
	messages, err := m.messagesOf(settings, r)
	if err != nil {
		return refusal(err)
	}
	msg := messages[0]
	client := msg.Properties.Get(message.ReplyTo)
	if client == "" || len(messages) > 1 {
		return illegal(fmt.Errorf("a reply is a single message with the property %s", message.ReplyTo))
	}
	if err := m.pushToRequester(r, client, msg); err != nil {
		return refusal(err)
	}
	// The requester has the reply, so a failure to store it must not make the replier send it again.
	unstored := done().Set("msgId", "0").Set("queueId", int(msg.Queue)).Set("queueOffset", 0).
		Set(message.Region, region).Set(message.TraceOn, "true")
	if m.config.DiscardReplies {
		return unstored
	}
	answered := make(chan *remoting.Command, 1)
	m.storeSend(r, messages, func(answer *remoting.Command) { answered <- answer })
	if answer := <-answered; answer.Code == remoting.Success {
		return answer
	}
	return unstored
}

// topicForReply is topicFor, but it creates the reply topic even if autoCreateTopicEnable is false.
func (m *master) topicForReply(r request) (namesrv.Topic, *remoting.Command) {
	name := r.Get("topic", "b")
	if _, stored := m.settings.stored(name); !stored && name == m.replyTopic().Name && names.Topic(name) == nil {
		if err := m.settings.create(r.ctx, m.replyTopic()); err != nil {
			return namesrv.Topic{}, refusal(err)
		}
	}
	return m.topicFor(r.ctx, name, r.Int("defaultTopicQueueNums", "d"))
}

// pushToRequester returns nil once a client has confirmed a reply.
func (m *master) pushToRequester(r request, client string, msg *message.Message) error {
	conns := m.replyConns(client)
	ctx, cancel := context.WithTimeout(r.ctx, pushTimeout)
	defer cancel()
	results := make(chan error, len(conns))
	for _, conn := range conns {
		push := m.pushOf(r, msg)
		go func() {
			answer, err := conn.Call(ctx, push)
			if err == nil && answer.Code != remoting.Success {
				err = fmt.Errorf("it answered %d: %.200q", answer.Code, answer.Remark)
			}
			results <- err
		}()
	}
	failure := errors.New("it is not connected to this broker")
	for range conns {
		if failure = <-results; failure == nil {
			return nil
		}
	}
	return fmt.Errorf("client %s did not get the reply: %w", client, failure)
}

// accountMark separates the client's ID from its account in a reply address.
const accountMark = "#account:"

// replyAddress binds a client's ID, which anyone can claim, to an account. Consumers copy the address
// from the request, so it reaches whichever broker gets the reply. It has a hash of the access key,
// because on an account's white list the key is all that a client needs.
func replyAddress(client, accessKey string) string {
	sum := sha256.Sum256([]byte(accessKey))
	return fmt.Sprintf("%s%s%x", client, accountMark, sum[:12])
}

// replyConns returns the connections that get a reply: that of the client's heartbeat, or else all
// that have sent a request with this address. Clients drop a reply that they do not expect.
func (b *Broker) replyConns(address string) []*remoting.Conn {
	client, _, bound := strings.Cut(address, accountMark)
	producer := b.groups.producers.Client(client)
	if b.security.rules == nil {
		if producer != nil {
			return []*remoting.Conn{producer}
		}
		return b.requesters.Conns(client)
	}
	// An older broker's request names no account. It gets a reply only if the ID is undisputed.
	askers := b.requesters.Conns(address)
	if owner := b.security.ownerOf(producer); owner != nil {
		own := replyAddress(client, owner.String())
		undisputed := !bound && len(b.requesters.Conns(own)) == len(askers)
		if own == address || undisputed || (owner.IsAdmin() && len(askers) == 0) {
			return []*remoting.Conn{producer}
		}
	}
	if bound || (producer == nil && len(askers) == 1) {
		return askers
	}
	return nil
}

// pushOf returns the request that carries a reply. The Java client needs all of these fields.
func (m *master) pushOf(r request, msg *message.Message) *remoting.Command {
	now := time.Now().UnixMilli()
	return (&remoting.Command{Code: pushReply, Body: msg.Body}).
		Set("producerGroup", r.Get("producerGroup", "a")).Set("topic", msg.Topic).Set("queueId", msg.Queue).
		Set("defaultTopic", inheritedTopic).Set("defaultTopicQueueNums", m.config.TopicQueues).
		Set("sysFlag", msg.SysFlag).Set("flag", msg.Flag).Set("reconsumeTimes", msg.Reconsumed).
		Set("properties", string(msg.Properties.With(pushTimeProperty, strconv.FormatInt(now, 10)))).
		Set("bornTimestamp", msg.Born.UnixMilli()).Set("bornHost", msg.BornHost).
		Set("storeTimestamp", now).Set("storeHost", m.host).Set("unitMode", false)
}
