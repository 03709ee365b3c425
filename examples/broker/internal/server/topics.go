package server

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"sync"

	"github.com/ledgerkv/ledgerkv/examples/broker/internal/catalog"
	"github.com/ledgerkv/ledgerkv/examples/broker/internal/names"
	"github.com/ledgerkv/ledgerkv/examples/broker/namesrv"
	"github.com/ledgerkv/ledgerkv/examples/broker/remoting"
	"github.com/ledgerkv/ledgerkv/ledger/topics"
)

const (
	createTopicList      remoting.Code = 18
	getAllTopicConfig    remoting.Code = 21
	getEarliestStoreTime remoting.Code = 32
	getTopicStats        remoting.Code = 202
	getSystemTopics      remoting.Code = 305
	getTopicConfig       remoting.Code = 351
)

const (
	// maxTopicListBytes bounds a request that creates several topics.
	maxTopicListBytes = 4 << 20
	// createdAtOnce is how many topics of such a request share a flush.
	createdAtOnce = 32
	// maxTopicTableBytes keeps the list of all topics within a frame.
	maxTopicTableBytes = 15 << 20
	// allPermissions has the four bits of a permission, with inherit and priority.
	allPermissions = 15
)

// createTopic creates a topic, or changes its settings.
func (m *master) createTopic(r request) *remoting.Command {
	fields, queues := numbers{of: r.Command}, int64(m.current().TopicQueues)
	c := catalog.Config{Order: r.Get("order") == "true", Attributes: catalog.ParseAttributes(r.Get("attributes"))}
	c.Topic = namesrv.Topic{
		Name:  r.Get("topic"),
		Read:  int(fields.get(queues, 1, maxQueues, "readQueueNums")),
		Write: int(fields.get(queues, 1, maxQueues, "writeQueueNums")),
		Perm:  int(fields.get(permRead|permWrite, 0, allPermissions, "perm")),
	}
	if err := cmp.Or(checkTopic(c), fields.err); err != nil {
		return refusal(err)
	}
	if err := m.settings.configure(r.ctx, c); err != nil {
		return refusal(err)
	}
	return done()
}

// createTopicList is createTopic for several topics. It changes nothing if one of them is invalid.
// It skips unchanged topics, so a tool that has timed out makes progress when it is run again.
func (m *master) createTopicList(r request) *remoting.Command {
	list, refused := decodeTopicList(r)
	if refused != nil {
		return refused
	}
	for some := range slices.Chunk(list, createdAtOnce) {
		var all sync.WaitGroup
		errs := make([]error, len(some))
		for i, c := range some {
			if e := m.settings.entry(c.Name); !e.exists || !reflect.DeepEqual(e.Apply(c), e.Record) {
				all.Go(func() { errs[i] = m.settings.configure(r.ctx, c) })
			}
		}
		all.Wait()
		if err := cmp.Or(errs...); err != nil {
			return refusal(fmt.Errorf("not all topics are stored: %w", err))
		}
	}
	return done()
}

func decodeTopicList(r request) ([]catalog.Config, *remoting.Command) {
	// Decoding multiplies the size, most of all for empty objects. A topic has one nested object.
	if bytes.Count(r.Body, []byte("{")) > 2*maxTopics+1 || bytes.Count(r.Body, []byte(",")) > 16*maxTopics {
		return nil, illegal(fmt.Errorf("a request names at most %d topics", maxTopics))
	}
	if !r.from.Reserve(r.Command) {
		return nil, refusal(remoting.ErrDisconnected)
	}
	defer r.from.Release(r.Command)
	var body struct {
		Topics []catalog.Config `json:"topicConfigList"`
	}
	if refused := r.decodeAtMost(maxTopicListBytes, &body); refused != nil {
		return nil, refused
	}
	for _, c := range body.Topics {
		if err := checkTopic(c); err != nil {
			return nil, refusal(fmt.Errorf("topic %.140q: %w", c.Name, err))
		}
	}
	return body.Topics, nil
}

func checkTopic(c catalog.Config) error {
	if err := cmp.Or(names.Topic(c.Name), checkNotReserved(c.Name)); err != nil {
		return err
	}
	if min(c.Read, c.Write) < 1 || max(c.Read, c.Write) > maxQueues || c.Perm < 0 || c.Perm > allPermissions {
		return fmt.Errorf("%w: expected 1 to %d queues and a perm from 0 to %d, found %d, %d and %d",
			errIllegal, maxQueues, allPermissions, c.Read, c.Write, c.Perm)
	}
	if err := c.CheckAttributes(); err != nil {
		return fmt.Errorf("%w: %w", errIllegal, err)
	}
	return nil
}

// builtinTopics returns the topics that have a route without being stored. Official brokers have
// them too, and official name servers refuse a broker that begins with a single topic.
func (b *Broker) builtinTopics() map[string]namesrv.Topic {
	c, all := b.current(), map[string]namesrv.Topic{}
	add := func(name string, queues, perm int) {
		all[name] = namesrv.Topic{Name: name, Read: queues, Write: queues, Perm: perm}
	}
	add(c.Name, 1, permRead)
	add(c.Cluster, 1, permRead)
	b.addReplyRoute(all)
	add(delayTopic, 1, permRead)
	if c.AutoCreateTopics {
		add(inheritedTopic, c.TopicQueues, permRead|permWrite|permInherit)
	}
	return all
}

// systemTopics lists the topics that tools hide, and leave out of exports.
func (b *Broker) systemTopics(request) *remoting.Command {
	all := append(slices.Sorted(maps.Keys(b.builtinTopics())), "RMQ_SYS_TRACE_TOPIC")
	all = slices.DeleteFunc(all, func(name string) bool { // a user's topic can be named like the broker
		_, stored := b.settings.stored(name)
		return stored && (name == b.config.Name || name == b.config.Cluster)
	})
	return answerJSON(map[string][]string{"topicList": all})
}

// topicOf returns the topic that a tool names, which can be a built-in one.
func (b *Broker) topicOf(r request) (catalog.Config, *remoting.Command) {
	name := r.Get("topic")
	e := b.settings.entry(name)
	if !e.exists {
		t, ok := b.settings.topic(name)
		if !ok {
			t, ok = b.builtinTopics()[name]
		}
		if !ok {
			return catalog.Config{}, remoting.Answer(remoting.TopicNotExist,
				fmt.Sprintf("there is no topic %.255s", name))
		}
		e.Record = catalog.Record{Topic: t}
	}
	return e.Config(), nil
}

func (b *Broker) topicConfig(r request) *remoting.Command {
	c, refused := b.topicOf(r)
	if refused != nil {
		return refused
	}
	return answerJSON(c)
}

func (b *Broker) allTopicConfigs(request) *remoting.Command {
	table := map[string]catalog.Config{}
	for name, t := range b.builtinTopics() {
		table[name] = (&catalog.Record{Topic: t}).Config()
	}
	var newest int64
	for name := range b.settings.list() {
		if e := b.settings.entry(name); e.exists {
			table[name], newest = e.Config(), max(newest, int64(e.revision))
		}
	}
	version := map[string]int64{"counter": newest, "stateVersion": 0, "timestamp": b.started.UnixMilli()}
	answer := answerJSON(map[string]any{"topicConfigTable": table, "dataVersion": version})
	if len(answer.Body) > maxTopicTableBytes {
		return refusal(fmt.Errorf("the settings of %d topics do not fit a response; request them one by one",
			len(table)))
	}
	return answer
}

// topicStats returns the offsets of a topic's queues. The keys of its table are objects, as RocketMQ
// writes them, so the body is not standard JSON.
func (b *Broker) topicStats(r request) *remoting.Command {
	t, refused := b.topicOf(r)
	if refused != nil {
		return refused
	}
	answer := done()
	answer.Body = []byte(`{"offsetTable":{`)
	for id := range int32(min(max(t.Read, t.Write), maxQueues)) {
		q := topics.Queue{Topic: t.Name, ID: id}
		first, next, err := b.span(q)
		last, timeErr := b.storeTime(q, next-1)
		if err := cmp.Or(err, timeErr); err != nil {
			return refusal(err)
		}
		if id > 0 {
			answer.Body = append(answer.Body, ',')
		}
		answer.Body = fmt.Appendf(answer.Body,
			`{"brokerName":%q,"queueId":%d,"topic":%q}:{"lastUpdateTimestamp":%d,"maxOffset":%d,"minOffset":%d}`,
			b.config.Name, id, t.Name, max(last, 0), next, first)
	}
	answer.Body = fmt.Appendf(answer.Body, `},"topicPutTps":%.2f}`, b.stats.Stored(t.Name).Minute.Rate)
	return answer
}

// earliestStoreTime returns when a queue's first message was stored, or -1 if it has none.
func (b *Broker) earliestStoreTime(r request) *remoting.Command {
	queue, refused := b.queueOf(r)
	if refused != nil {
		return refused
	}
	first, _, err := b.span(queue)
	stored, timeErr := b.storeTime(queue, first)
	if err := cmp.Or(err, timeErr); err != nil {
		return refusal(err)
	}
	return done().Set("timestamp", stored)
}

// storeTime returns when a message was stored, in Unix milliseconds, or -1 if it does not exist.
func (b *Broker) storeTime(q topics.Queue, offset int64) (int64, error) {
	p, err := b.index.At(q, offset)
	if errors.Is(err, topics.ErrNotFound) {
		return -1, nil
	}
	return p.Time.UnixMilli(), err
}
