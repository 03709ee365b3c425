package server

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/ledgerkv/ledgerkv/examples/broker/internal/names"
	"github.com/ledgerkv/ledgerkv/examples/broker/internal/queuemap"
	"github.com/ledgerkv/ledgerkv/examples/broker/message"
	"github.com/ledgerkv/ledgerkv/examples/broker/remoting"
)

// The requests about connected clients. The broker passes getRunningInfo and consumeDirectly on to
// a consumer, and sends it getClientOffsets.
const (
	getConsumerConnections remoting.Code = 203
	getProducerConnections remoting.Code = 204
	getClientOffsets       remoting.Code = 221
	getConsumerOffsets     remoting.Code = 223
	getRunningInfo         remoting.Code = 307
	consumeDirectly        remoting.Code = 309
	getAllProducers        remoting.Code = 328

	consumerNotOnline remoting.Code = 206
	consumerTimeout   remoting.Code = 207
)

const (
	// clientTimeout is the timeout for a consumer's response to the broker.
	clientTimeout = 10 * time.Second
	// offsetsTimeout is the same for getClientOffsets. It is below the tools' own timeout, so that they
	// get the other consumers' offsets if one hangs.
	offsetsTimeout = 3 * time.Second
	// maxReportBytes bounds what the broker collects for one answer about clients.
	maxReportBytes = 12 << 20
)

var errReportTooLarge = fmt.Errorf("the answer would exceed %d bytes; ask for one group or client", maxReportBytes)

// connection is RocketMQ's Connection.
type connection struct {
	Client   string `json:"clientId"`
	Address  string `json:"clientAddr"`
	Language string `json:"language"`
	Version  int    `json:"version"`
}

func notOnline(group string) *remoting.Command {
	return remoting.Answer(consumerNotOnline, "the consumer group["+group+"] not online")
}

func (b *Broker) consumerConnections(r request) *remoting.Command {
	group := r.Get("consumerGroup")
	if err := names.Group(group); err != nil {
		return illegal(err)
	}
	members := b.groups.members(group)
	if len(members) == 0 {
		return notOnline(group)
	}
	var connections []connection
	for _, m := range members {
		connections = append(connections, connection{m.client, m.conn.Remote().String(), m.language, m.version})
	}
	table, size := map[string]any{}, 0
	for topic, s := range b.groups.subscribed(group) {
		if size += subscriptionCost + 2*len(topic) + 2*len(s.expression); size > maxReportBytes {
			return refusal(errReportTooLarge)
		}
		table[topic] = s.wire(topic)
	}
	mode := members[0].mode
	return answerJSON(map[string]any{
		"connectionSet": connections, "subscriptionTable": table,
		"consumeType": mode.Type, "messageModel": mode.Model, "consumeFromWhere": mode.From,
	})
}

// wire returns RocketMQ's SubscriptionData, without the hash codes of the tags.
func (s subscription) wire(topic string) map[string]any {
	kind, tags := tagFilter, []string{}
	if s.sql {
		kind = sqlFilter
	} else if s.expression != "*" {
		for tag := range strings.SplitSeq(s.expression, "||") {
			if tag = strings.TrimSpace(tag); tag != "" {
				tags = append(tags, tag)
			}
		}
	}
	return map[string]any{
		"topic": topic, "subString": s.expression, "expressionType": kind, "subVersion": s.version, "tagsSet": tags,
	}
}

func (b *Broker) producerConnections(r request) *remoting.Command {
	group := r.Get("producerGroup")
	if err := names.Group(group); err != nil {
		return illegal(err)
	}
	var connections []connection
	for _, p := range b.groups.producers.Members(group) {
		connections = append(connections, connection{p.Client, p.Conn.Remote().String(), p.Language, p.Version})
	}
	if len(connections) == 0 {
		return remoting.Answer(remoting.SystemError, "the producer group["+group+"] not exist")
	}
	return answerJSON(map[string]any{"connectionSet": connections})
}

func (b *Broker) allProducers(request) *remoting.Command {
	type producer struct {
		Client   string `json:"clientId"`
		Address  string `json:"remoteIP"`
		Language string `json:"language"`
		Version  int    `json:"version"`
		Seen     int64  `json:"lastUpdateTimestamp"`
	}
	const producerCost = 160 // the JSON of a producer, besides its names
	all, size := map[string][]producer{}, 0
	for _, group := range b.groups.producers.Groups() {
		for _, p := range b.groups.producers.Members(group) {
			if size += producerCost + len(group) + len(p.Client); size > maxReportBytes {
				return refusal(errReportTooLarge)
			}
			address := "/" + p.Conn.Remote().String() // as Java prints a socket address
			all[group] = append(all[group], producer{p.Client, address, p.Language, p.Version, p.Seen.UnixMilli()})
		}
	}
	return answerJSON(map[string]any{"data": all})
}

// consumerOf returns the consumer that a request names.
func (b *Broker) consumerOf(r request) (*member, *remoting.Command) {
	group, client := r.Get("consumerGroup"), r.Get("clientId")
	if err := cmp.Or(names.Group(group), names.Client(client)); err != nil {
		return nil, illegal(err)
	}
	for _, m := range b.groups.members(group) {
		if m.client == client {
			return m, nil
		}
	}
	return nil, remoting.Answer(remoting.SystemError, fmt.Sprintf("The Consumer <%s> <%s> not online", group, client))
}

// call sends a request to a consumer, and returns its answer for the tool that asked.
func (m *member) call(ctx context.Context, command *remoting.Command) *remoting.Command {
	ctx, cancel := context.WithTimeout(ctx, clientTimeout)
	defer cancel()
	reply, err := m.conn.Call(ctx, command.Set("consumerGroup", m.group).Set("clientId", m.client))
	if err != nil {
		code := remoting.SystemError
		if ctx.Err() != nil {
			code = consumerTimeout
		}
		return remoting.Answer(code, fmt.Sprintf("consumer %s of group %s did not answer: %v", m.client, m.group, err))
	}
	return &remoting.Command{Code: reply.Code, Remark: reply.Remark, Body: reply.Body}
}

func (b *Broker) runningInfo(r request) *remoting.Command {
	m, refused := b.consumerOf(r)
	if refused != nil {
		return refused
	}
	return m.call(r.ctx, (&remoting.Command{Code: getRunningInfo}).Set("jstackEnable", r.Get("jstackEnable") == "true"))
}

// consumeDirectly has one consumer process a message again. No offset changes.
func (b *Broker) consumeDirectly(r request) *remoting.Command {
	m, refused := b.consumerOf(r)
	if refused != nil {
		return refused
	}
	const ipv4ID, ipv6ID, positionDigits = 32, 56, 16
	id := r.Get("msgId")
	position, err := strconv.ParseInt(id[max(0, len(id)-positionDigits):], 16, 64)
	if err != nil || (len(id) != ipv4ID && len(id) != ipv6ID) {
		return illegal(fmt.Errorf("expected the ID that the broker gave a message in msgId, found %.60q", id))
	}
	if !r.from.Reserve(r.Command) { // a small request makes the broker read a large message
		return nil
	}
	found := b.viewMessage(request{new(remoting.Command).Set("offset", position), r.from, r.ctx})
	if found.Code != remoting.Success {
		return found
	}
	defer r.from.Hold(len(found.Body))()
	r.from.Release(r.Command)
	msg, _, err := message.Decode(found.Body)
	// The broker's own topics hold messages that are not due or not committed.
	if err := cmp.Or(err, checkNotReserved(msg.Topic)); err != nil {
		return refusal(err)
	}
	command := &remoting.Command{Code: consumeDirectly, Body: found.Body}
	return m.call(r.ctx, command.Set("msgId", id).Set("brokerName", b.config.Name).Set("topic", msg.Topic))
}

// consumerOffsets asks the members of a group, or one of them, for the offsets in their memory.
// Those that do not answer are left out.
func (b *Broker) consumerOffsets(r request) *remoting.Command {
	group, topic, client := r.Get("group"), r.Get("topic"), r.Get("clientAddr")
	if err := cmp.Or(names.Group(group), names.Topic(topic)); err != nil {
		return illegal(err)
	}
	members := b.groups.members(group)
	if client != "" {
		members = slices.DeleteFunc(members, func(m *member) bool { return m.client != client })
	}
	if len(members) == 0 {
		return notOnline(group)
	}
	defer r.from.Hold(len(members) * 8 << 10)() // each call takes a goroutine
	ctx, cancel := context.WithTimeout(r.ctx, offsetsTimeout)
	defer cancel()
	var (
		calls   sync.WaitGroup
		mu      sync.Mutex
		entries = map[string]struct{}{}
		size    int
	)
	for _, m := range members {
		calls.Go(func() {
			reply := m.call(ctx, (&remoting.Command{Code: getClientOffsets}).Set("group", group).Set("topic", topic))
			if reply.Code != remoting.Success || len(reply.Body) > maxHeartbeatBytes {
				return
			}
			mu.Lock() // decoding multiplies the size
			defer mu.Unlock()
			if table, err := queuemap.Offsets(reply.Body, "messageQueueTable"); err == nil && size <= maxReportBytes {
				name, _ := json.Marshal(m.client)
				entry := string(queuemap.Append(append(name, ':'), table))
				entries[entry], size = struct{}{}, size+len(entry)
			}
		})
	}
	calls.Wait()
	if size > maxReportBytes {
		return refusal(errReportTooLarge)
	}
	answer := done()
	answer.Body = fmt.Appendf(nil, `{"consumerTable":{%s}}`, strings.Join(slices.Sorted(maps.Keys(entries)), ","))
	return answer
}
