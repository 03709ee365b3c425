package server

import (
	"cmp"
	"context"
	"fmt"
	"math"

	"github.com/ledgerkv/ledgerkv/examples/broker/internal/acl"
	"github.com/ledgerkv/ledgerkv/examples/broker/internal/pending"
	"github.com/ledgerkv/ledgerkv/examples/broker/message"
	"github.com/ledgerkv/ledgerkv/examples/broker/remoting"
)

// accessCheck holds a request to be checked, from an account that is not an admin.
type accessCheck struct {
	request
	broker  *Broker
	account *acl.Account
}

// uncheckedError is the answer to a request that can't be checked, because it is malformed or refers
// to something that can't be read. It is not a denial.
type uncheckedError struct{ answer *remoting.Command }

func (e uncheckedError) Error() string { return e.answer.Remark }

// accessRules lists the requests that ordinary accounts may make. Every other request needs an
// admin. Each rule must read the same fields, in the same way, as the request's handler.
var accessRules = map[remoting.Code]func(accessCheck) error{
	remoting.SendMessage:             accessCheck.send,
	remoting.SendMessageV2:           accessCheck.send,
	remoting.SendBatchMessage:        accessCheck.send,
	sendReply:                        accessCheck.reply,
	sendReplyV2:                      accessCheck.reply,
	endTransaction:                   accessCheck.endTransaction,
	remoting.ConsumerSendMessageBack: accessCheck.sendBack,
	remoting.PullMessage:             accessCheck.consume,
	remoting.LitePullMessage:         accessCheck.consume,
	remoting.QueryConsumerOffset:     accessCheck.consume,
	remoting.UpdateConsumerOffset:    accessCheck.consume,
	remoting.SearchOffsetByTimestamp: accessCheck.inspectQueue,
	remoting.GetMaxOffset:            accessCheck.inspectQueue,
	remoting.GetMinOffset:            accessCheck.inspectQueue,
	getEarliestStoreTime:             accessCheck.inspectQueue,
	remoting.QueryMessage:            func(c accessCheck) error { return c.topic(c.Get("topic"), acl.Subscribe) },
	remoting.ViewMessageByID:         accessCheck.readMessage,
	remoting.Heartbeat:               accessCheck.heartbeat,
	remoting.UnregisterClient:        accessCheck.unregister,
	remoting.GetConsumerListByGroup:  func(c accessCheck) error { return c.account.CheckGroup(c.Get("consumerGroup")) },
	remoting.LockBatch:               accessCheck.locks,
	remoting.UnlockBatch:             accessCheck.locks,
	remoting.CheckClientConfig:       func(accessCheck) error { return nil }, // it only parses a filter
}

// authorize returns an error unless the sender of a request may make it. It does not block for sends.
func (b *Broker) authorize(r request) error {
	if r.Code == checkReplyAccounts || r.Code == relayFor {
		return nil
	}
	account, err := b.security.rules.Get().Authenticate(r.Command, b.originOf(r.from).listed)
	if r.Code == remoting.Heartbeat {
		b.security.noteOwner(r.from, account)
	}
	if err != nil || account.IsAdmin() {
		return err
	}
	if rule := accessRules[r.Code]; rule != nil {
		return rule(accessCheck{r, b, account})
	}
	return fmt.Errorf("request %d needs an admin account, and %s is not one", r.Code, account)
}

// topic requires permission for one of the needed operations. Reserved topics need an admin,
// because they hold messages of all other topics.
func (c accessCheck) topic(name string, needed acl.Permission) error {
	if checkNotReserved(name) != nil {
		return fmt.Errorf("topic %s needs an admin account, and %s is not one", name, c.account)
	}
	return c.account.CheckTopic(name, needed)
}

func (c accessCheck) send() error {
	topic := c.Get("topic", "b")
	if topic == "RMQ_SYS_TRACE_TOPIC" {
		return c.account.CheckSharedTopic(topic)
	}
	return c.topic(topic, acl.Publish)
}

func (c accessCheck) reply() error {
	if topic := c.Get("topic", "b"); topic == c.broker.replyTopic().Name {
		return c.account.CheckSharedTopic(topic)
	}
	return c.send()
}

// endTransaction checks the topic of the half message, and not the one that the request names.
func (c accessCheck) endTransaction() error {
	ctx, cancel := context.WithTimeout(c.broker.open, pendingTimeout)
	defer cancel()
	half, err := pending.Find(ctx, c.broker.store, c.Int("commitLogOffset"))
	if err != nil {
		return uncheckedError{refusal(err)}
	}
	return c.topic(half.Topic, acl.Publish)
}

// sendBack checks the message too, because the request copies it to a topic that the group can read.
func (c accessCheck) sendBack() error {
	if err := c.account.CheckGroup(c.Get("group")); err != nil {
		return err
	}
	return c.readMessage()
}

func (c accessCheck) consume() error {
	return cmp.Or(c.topic(c.Get("topic"), acl.Subscribe), c.groupIfNamed())
}

func (c accessCheck) inspectQueue() error { return c.topic(c.Get("topic"), acl.Publish|acl.Subscribe) }

// groupIfNamed allows a request without a group, such as a producer's or a pull that commits nothing.
func (c accessCheck) groupIfNamed() error {
	if group := c.Get("consumerGroup"); group != "" {
		return c.account.CheckGroup(group)
	}
	return nil
}

// readMessage checks the topic of the message at the request's position. The topic that the request
// names says nothing about that message.
func (c accessCheck) readMessage() error {
	fields := numbers{of: c.Command}
	position := fields.get(0, 0, math.MaxInt64, "offset")
	if !c.from.Reserve(c.Command) {
		return remoting.ErrDisconnected
	}
	defer c.from.Release(c.Command)
	m, _, err := c.broker.findMessage(position)
	if err = cmp.Or(fields.err, err); err != nil {
		return uncheckedError{refusal(err)}
	}
	if m.Topic == delayTopic { // the ID that a producer gets for a delayed message leads here
		return c.topic(cmp.Or(m.Properties.Get(message.RealTopic), m.Topic), acl.Subscribe)
	}
	return c.topic(m.Topic, acl.Subscribe)
}

func (c accessCheck) heartbeat() error {
	if !c.from.Reserve(c.Command) { // decoding multiplies the size
		return remoting.ErrDisconnected
	}
	defer c.from.Release(c.Command)
	var body heartbeatBody
	if refused := c.decodeAtMost(maxHeartbeatBytes, &body); refused != nil {
		return uncheckedError{refused}
	}
	for _, consumer := range body.Consumers {
		if err := c.account.CheckGroup(consumer.Group); err != nil {
			return err
		}
		for _, s := range consumer.Subscriptions {
			if err := c.topic(s.Topic, acl.Subscribe); err != nil {
				return err
			}
		}
	}
	return c.clientID(body.ClientID)
}

func (c accessCheck) unregister() error {
	return cmp.Or(c.groupIfNamed(), c.clientID(c.Get("clientID")))
}

func (c accessCheck) locks() error {
	body, refused := c.broker.decodeLocks(c.request)
	if refused != nil {
		return uncheckedError{refused}
	}
	for _, q := range body.Queues {
		if err := c.topic(q.Topic, acl.Subscribe); err != nil {
			return err
		}
	}
	return c.account.CheckGroup(body.Group)
}
