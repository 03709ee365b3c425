package server

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/ledgerkv/ledgerkv/examples/broker/internal/names"
	"github.com/ledgerkv/ledgerkv/examples/broker/internal/queuemap"
	"github.com/ledgerkv/ledgerkv/examples/broker/remoting"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/ledger/topics"
)

// The requests about the progress of groups.
const (
	getConsumeStats       remoting.Code = 208
	getGroupsOfTopic      remoting.Code = 300
	getConsumeTimeSpan    remoting.Code = 303
	getBrokerConsumeStats remoting.Code = 317
	getTopicsOfGroup      remoting.Code = 343
)

// maxReportedQueues keeps an answer about offsets within a frame.
const maxReportedQueues = 1 << 15

var errTooManyQueues = fmt.Errorf("an answer covers at most %d queues; ask for one group and topic", maxReportedQueues)

// allOffsets returns a group's offsets in a topic, or in all topics if topic is empty.
func (b *Broker) allOffsets(ctx context.Context, group, topic string) ([]groupOffset, error) {
	if topic != "" {
		group += "/" + topic
	}
	offsets, more, err := b.groupOffsets(ctx, group, maxReportedQueues)
	if more {
		return nil, errTooManyQueues
	}
	return offsets, err
}

// queueProgress is RocketMQ's OffsetWrapper.
type queueProgress struct {
	End       int64 `json:"brokerOffset"`
	Committed int64 `json:"consumerOffset"`
	Pulled    int64 `json:"pullOffset"`
	// LastTime is when the last consumed message was stored, in milliseconds, or 0.
	LastTime int64 `json:"lastTimestamp"`
}

// consumeStats is RocketMQ's ConsumeStats.
type consumeStats struct {
	queues []queuemap.Entry[queueProgress]
	rate   float64
}

func (s consumeStats) append(dst []byte) []byte {
	dst = fmt.Appendf(dst, `{"consumeTps":%.2f,"offsetTable":`, s.rate)
	return append(queuemap.Append(dst, s.queues), '}')
}

// currentTopics returns the topics of a group's sorted offsets. It omits topics without a route, on
// which the tools fail, and topics to which the members no longer subscribe.
func (b *Broker) currentTopics(group string, offsets []groupOffset) (all []string) {
	subscribed := b.groups.subscribed(group)
	for _, o := range offsets {
		topic := o.queue.Topic
		_, stored := b.settings.stored(topic)
		_, current := subscribed[topic]
		if (stored || topic == retryPrefix+group) && (current || len(subscribed) == 0) {
			all = append(all, topic)
		}
	}
	return slices.Compact(all)
}

// statsOf returns a group's progress in each queue of the topics, given its offsets.
func (b *Broker) statsOf(group string, offsets []groupOffset, topicNames ...string) (s consumeStats, err error) {
	committed := map[topics.Queue]int64{}
	for _, o := range offsets {
		committed[o.queue] = o.offset
	}
	m := b.master.Load()
	for _, topic := range topicNames {
		settings, _ := b.settings.topic(topic)
		if len(s.queues)+settings.Read > maxReportedQueues {
			return s, errTooManyQueues
		}
		for id := range int32(settings.Read) {
			q := topics.Queue{Topic: topic, ID: id}
			first, next, err := b.span(q)
			if err != nil {
				return s, err
			}
			// Messages that were removed are not lag.
			p := queueProgress{End: next, Committed: max(committed[q], first)}
			p.Pulled = p.Committed
			if m != nil {
				p.Pulled = max(p.Committed, m.progress.pulled(offsetKey(group, q)))
			}
			if p.LastTime, err = b.storeTime(q, p.Committed-1); err != nil {
				return s, err
			}
			p.LastTime = max(0, p.LastTime)
			if err := b.omitJumps(q, &p); err != nil {
				return s, err
			}
			s.queues = append(s.queues, queuemap.Entry[queueProgress]{Queue: b.wireQueue(q), Value: p})
		}
		s.rate += b.stats.Delivered(topic, group).Minute.Rate
	}
	return s, nil
}

// omitJumps removes the jumps of promotions from End and Pulled, because the tools subtract Committed
// from them. Committed stays exact, because the tools also copy it to other groups.
func (b *Broker) omitJumps(q topics.Queue, p *queueProgress) error {
	if p.Committed/promotionOffsets >= p.End/promotionOffsets {
		return nil
	}
	unpulled, err := b.index.Count(q, p.Pulled)
	if err != nil {
		return err
	}
	lag, err := b.index.Count(q, p.Committed)
	p.End = p.Committed + lag
	p.Pulled = max(p.Committed, p.End-unpulled)
	return err
}

// consumeStats reports a group's progress in the topics that the request names, or else in all.
func (b *Broker) consumeStats(r request) *remoting.Command {
	group, topic, list := r.Get("consumerGroup"), r.Get("topic"), r.Get("topicList")
	if n := strings.Count(list, ";"); n > maxReportedQueues {
		return illegal(errTooManyQueues)
	}
	wanted := strings.FieldsFunc(cmp.Or(list, topic), func(c rune) bool { return c == ';' })
	err := names.Group(group)
	for _, name := range wanted {
		err = cmp.Or(err, names.Topic(name))
	}
	if err != nil {
		return illegal(err)
	}
	only := ""
	slices.Sort(wanted)
	if len(wanted) == 1 {
		only = wanted[0]
	}
	offsets, err := b.allOffsets(r.ctx, group, only)
	if err != nil {
		return refusal(err)
	}
	if len(wanted) == 0 {
		wanted = b.currentTopics(group, offsets)
	} else if subscribed := b.groups.subscribed(group); list == "" && len(subscribed) > 0 {
		wanted = slices.DeleteFunc(wanted, func(name string) bool { _, ok := subscribed[name]; return !ok })
	}
	s, err := b.statsOf(group, offsets, slices.Compact(wanted)...)
	if err != nil {
		return refusal(err)
	}
	answer := done()
	answer.Body = s.append(nil)
	return answer
}

// brokerConsumeStats reports the progress of all groups.
func (b *Broker) brokerConsumeStats(r request) *remoting.Command {
	groups, _ := b.allGroups()
	var list []byte
	var queues int
	var lag, inFlight int64
	for i, group := range slices.Sorted(maps.Keys(groups)) {
		offsets, err := b.allOffsets(r.ctx, group, "")
		if err != nil {
			return refusal(err)
		}
		var entries []string
		for _, topic := range b.currentTopics(group, offsets) {
			if r.Get("isOrder") == "true" && !b.settings.entry(topic).Order {
				continue
			}
			s, err := b.statsOf(group, offsetsIn(offsets, topic), topic)
			if queues += len(s.queues); queues > maxReportedQueues {
				err = errTooManyQueues
			}
			if err != nil {
				return refusal(err)
			}
			for _, q := range s.queues {
				lag, inFlight = lag+q.Value.End-q.Value.Committed, inFlight+q.Value.Pulled-q.Value.Committed
			}
			entries = append(entries, string(s.append(nil)))
		}
		if i > 0 {
			list = append(list, ',')
		}
		list = fmt.Appendf(list, `{%q:[%s]}`, group, strings.Join(entries, ","))
	}
	address, _ := json.Marshal(b.address)
	answer := done()
	answer.Body = fmt.Appendf(nil, `{"brokerAddr":%s,"consumeStatsList":[%s],"totalDiff":%d,"totalInflightDiff":%d}`,
		address, list, lag, inFlight)
	return answer
}

// offsetsIn returns the part of a group's sorted offsets that belongs to a topic.
func offsetsIn(offsets []groupOffset, topic string) []groupOffset {
	search := func(topic string) int {
		i, _ := slices.BinarySearchFunc(offsets, topic, func(o groupOffset, topic string) int {
			return cmp.Compare(o.queue.Topic, topic)
		})
		return i
	}
	return offsets[search(topic):search(topic+"\x00")]
}

// groupsOfTopic lists the groups that subscribe to a topic or have offsets in it.
func (b *Broker) groupsOfTopic(r request) *remoting.Command {
	topic := r.Get("topic")
	if err := names.Topic(topic); err != nil {
		return illegal(err)
	}
	found := b.groups.subscribers(topic)
	if m := b.master.Load(); m != nil {
		for key, offset := range m.progress.pendingUnder(offsetKeys) {
			if group, q, ok := parseOffsetKey(key); ok && q.Topic == topic && offset != removed {
				found = append(found, group)
			}
		}
	}
	groups, _ := b.allGroups()
	for group := range groups {
		prefix := []byte(offsetKeys + group + "/" + topic + "/")
		saved, err := b.localStore.Range(r.ctx,
			kv.RangeOptions{Prefix: prefix, Limit: 1, KeysOnly: true, Level: kv.Local})
		if err != nil {
			return refusal(err)
		}
		if len(saved.Items) > 0 {
			found = append(found, group)
		}
	}
	slices.Sort(found)
	return answerJSON(map[string][]string{"groupList": append([]string{}, slices.Compact(found)...)})
}

// topicsOfGroup lists the topics in which a group has offsets.
func (b *Broker) topicsOfGroup(r request) *remoting.Command {
	if err := names.Group(r.Get("group")); err != nil {
		return illegal(err)
	}
	offsets, err := b.allOffsets(r.ctx, r.Get("group"), "")
	if err != nil {
		return refusal(err)
	}
	all := []string{}
	for _, o := range offsets {
		all = append(all, o.queue.Topic)
	}
	return answerJSON(map[string]any{"topicList": slices.Compact(all), "brokerAddr": b.address})
}

// consumeTimeSpan reports for each queue of a topic how old its messages are, and how long the next
// one has been waiting for a group.
func (b *Broker) consumeTimeSpan(r request) *remoting.Command {
	group, topic := r.Get("group"), r.Get("topic")
	if err := cmp.Or(names.Group(group), names.Topic(topic)); err != nil {
		return illegal(err)
	}
	if _, ok := b.settings.topic(topic); !ok {
		return remoting.Answer(remoting.TopicNotExist, "there is no topic "+topic)
	}
	offsets, err := b.allOffsets(r.ctx, group, topic)
	if err != nil {
		return refusal(err)
	}
	s, err := b.statsOf(group, offsets, topic)
	if err != nil {
		return refusal(err)
	}
	spans := []map[string]any{}
	for _, e := range s.queues {
		q, delay := topics.Queue{Topic: topic, ID: e.Queue.ID}, int64(0)
		first, next, err := b.span(q)
		waiting, err2 := b.index.From(q, e.Value.Committed, 1, nil)
		oldest, err3 := b.storeTime(q, first)
		newest, err4 := b.storeTime(q, next-1)
		if err := cmp.Or(err, err2, err3, err4); err != nil {
			return refusal(err)
		}
		if len(waiting) > 0 {
			delay = time.Since(waiting[0].Time).Milliseconds()
		}
		spans = append(spans, map[string]any{
			"messageQueue": e.Queue, "minTimeStamp": oldest, "maxTimeStamp": newest,
			"consumeTimeStamp": cmp.Or(e.Value.LastTime, oldest), "delayTime": delay,
		})
	}
	return answerJSON(map[string]any{"consumeTimeSpanSet": spans})
}
