package server

import (
	"context"
	"encoding/json"
	"fmt"
	"sync"
	"time"

	"github.com/ledgerkv/ledgerkv/examples/broker/internal/catalog"
	"github.com/ledgerkv/ledgerkv/examples/broker/internal/names"
	"github.com/ledgerkv/ledgerkv/examples/broker/namesrv"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/mirror"
	"github.com/ledgerkv/ledgerkv/ledger/topics"
	"github.com/ledgerkv/ledgerkv/node"
)

// The keys of the store:
//
//	topics/TOPIC                    a topic's settings or its deletion, as JSON
//	config                          the keys that updateBrokerConfig has changed, as JSON
//	queues/TOPIC/QUEUE              a lower bound for the offset of the queue's next message
//	origins/TOPIC/QUEUE             where the queue continued when a master last found it empty
//	offsets/GROUP/TOPIC/QUEUE       a consumer group's committed offset
//	starts/GROUP/TOPIC/QUEUE        the group has no offset, and its first pull will save one
//	delays/LEVEL                    the delivery progress of a delay level
//	locks/GROUP/TOPIC/QUEUE         the client that has locked a queue for ordered consumption
//	pending/, pending-parts/        timers and half messages; see package pending
//	master                          the term of the present master
const (
	topicKeys  = "topics/"
	queueKeys  = "queues/"
	originKeys = "origins/"
	offsetKeys = "offsets/"
	startKeys  = "starts/"
	delayKeys  = "delays/"
	lockKeys   = "locks/"
	masterKey  = "master"
	configKey  = "config"
	// masterAddressKey has the value of masterKey, a space, and the address of that master for clients.
	masterAddressKey = "master-address"
)

const (
	retryPrefix = names.RetryPrefix
	dlqPrefix   = names.DeadLetterPrefix
	// inheritedTopic is the topic from which new topics inherit their settings. Producers ask for
	// its route.
	inheritedTopic = "TBW102"
)

// The permissions of a topic.
const (
	permInherit = 1 << iota
	permWrite
	permRead
)

// The limits of a broker group. They keep a registration within one frame, and bound the memory
// for queues and the time of a takeover.
const (
	// maxQueues bounds the queues of one topic, and maxAllQueues those of all topics.
	maxQueues    = 1024
	maxAllQueues = 1 << 19
	// maxTopics bounds the ordinary topics. Sends create topics only up to maxAutoTopics, so that a
	// runaway producer leaves room for the operator.
	maxTopics     = 20_000
	maxAutoTopics = 16_000
	// maxGroupTopics bounds the retry and dead-letter topics.
	maxGroupTopics = 20_000
)

// topicCounts counts what the limits apply to.
type topicCounts struct{ topics, groupTopics, queues int }

// add counts a topic n times; n may be negative.
func (u *topicCounts) add(t namesrv.Topic, n int) {
	if _, ok := names.GroupOf(t.Name); ok {
		u.groupTopics += n
	} else {
		u.topics += n
	}
	u.queues += n * max(t.Read, t.Write)
}

// topicEntry is a topic's key in the store. The zero value is a missing key.
type topicEntry struct {
	catalog.Record
	revision kv.Revision
	// exists is false for a deleted topic, and for a value that cannot be parsed.
	exists bool
}

func decodeTopic(_ string, item kv.Item) (topicEntry, error) {
	e := topicEntry{revision: item.ModRevision}
	e.exists = json.Unmarshal(item.Value, &e.Record) == nil && !e.Deleted
	return e, nil
}

// settings reads and changes the topics' settings.
type settings struct {
	store *kv.Store
	all   *mirror.Mirror[string, topicEntry]
	// master returns this broker's mastership, or nil. Only a master changes topics.
	master func() *master
	// reusing is a lock that is held while a deleted topic is created again, which takes several
	// requests.
	reusing chan struct{}

	mu sync.Mutex
	// used counts the topics in counted, plus those that are being stored.
	used    topicCounts
	counted *mirror.Snapshot[string, topicEntry]
	// storing counts the requests that are storing the same settings, as many first sends do.
	storing map[namesrv.Topic]int
}

func newSettings(store *kv.Store, all *mirror.Mirror[string, topicEntry], master func() *master) *settings {
	s := &settings{
		store: store, all: all, master: master, reusing: make(chan struct{}, 1),
		counted: all.Peek(), storing: map[namesrv.Topic]int{},
	}
	for e := range s.counted.All() {
		if e.Value.exists {
			s.used.add(e.Value.Topic, 1)
		}
	}
	return s
}

// topic returns a topic's settings. A group's retry and dead-letter topics can be read before they
// are stored, which happens with their first message.
func (s *settings) topic(name string) (namesrv.Topic, bool) {
	if t, ok := s.stored(name); ok {
		return t, true
	}
	if _, ok := names.GroupOf(name); ok && names.Topic(name) == nil {
		return namesrv.Topic{Name: name, Read: 1, Write: 1, Perm: permRead | permWrite}, true
	}
	return namesrv.Topic{}, false
}

// stored returns the settings that the store has for a topic.
func (s *settings) stored(name string) (namesrv.Topic, bool) {
	if e := s.entry(name); e.exists {
		return e.Topic, true
	}
	return namesrv.Topic{}, false
}

func (s *settings) entry(name string) topicEntry {
	e, _ := s.all.Peek().Get(name) // it fails only for a missing key
	return e
}

// floor returns the first offset of a queue that does not belong to a deleted topic.
func (s *settings) floor(q topics.Queue) int64 { return s.entry(q.Topic).Floors[q.ID] }

// outlived reports whether a topic was deleted after the log accepted a message for it. Such a
// message must not be delivered, even if the topic exists again.
func (s *settings) outlived(topic string, accepted time.Time) bool {
	e := s.entry(topic)
	return e.Outlived(accepted)
}

func (s *settings) list() map[string]namesrv.Topic {
	snapshot := s.all.Peek()
	all := make(map[string]namesrv.Topic, snapshot.Len())
	for e := range snapshot.All() {
		if e.Value.exists {
			all[e.Key] = e.Value.Topic
		}
	}
	return all
}

func (s *settings) deletedBefore(t time.Time) (found []topicEntry) {
	for e := range s.all.Peek().All() {
		if e.Value.Deleted && e.Value.Since < t.UnixNano() {
			found = append(found, e.Value)
		}
	}
	return found
}

// configure stores a topic's settings. They apply when it returns.
func (s *settings) configure(ctx context.Context, c catalog.Config) error {
	if err := s.reserve(c.Topic, maxTopics); err != nil {
		return err
	}
	defer s.release(c.Topic)
	return s.change(ctx, c.Name, func(old topicEntry) (*catalog.Record, error) {
		next := old.Apply(c)
		return &next, nil
	})
}

// create stores the settings of a topic for its first message, unless it has some by now.
func (s *settings) create(ctx context.Context, t namesrv.Topic) error {
	if err := s.reserve(t, maxAutoTopics); err != nil {
		return err
	}
	defer s.release(t)
	return s.change(ctx, t.Name, func(old topicEntry) (*catalog.Record, error) {
		if old.exists {
			return nil, nil
		}
		return &catalog.Record{Topic: t}, nil
	})
}

// change replaces a topic's record by the result of update, unless that is nil. It calls update
// again if another request has changed the topic meanwhile.
func (s *settings) change(ctx context.Context, name string, update func(topicEntry) (*catalog.Record, error)) error {
	m, key := s.master(), []byte(topicKeys+name)
	if m == nil {
		return node.ErrNotLeader
	}
	if s.entry(name).Deleted {
		select {
		case s.reusing <- struct{}{}:
			defer func() { <-s.reusing }()
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	for {
		old := s.entry(name)
		next, err := update(old)
		if err == nil && next != nil && old.Deleted {
			err = m.prepareReuse(ctx, next, old.revision)
		}
		if err != nil || next == nil {
			return err
		}
		value, err := json.Marshal(next)
		if err != nil {
			return err
		}
		result, err := s.store.Txn(ctx, kv.If(kv.ModRevision(key).Equals(old.revision), m.isMaster()).
			Then(kv.Put(key, value)).Else(kv.Get(key)))
		if err != nil {
			return err
		}
		if !result.Succeeded && result.Results[0].Item.ModRevision == old.revision {
			return errReplaced
		}
		if _, err := s.all.Wait(ctx, result.Revision); err != nil || result.Succeeded {
			return err
		}
	}
}

// createForGroup stores a retry or dead-letter topic if it is new, so that every broker registers
// it and it counts against the limits.
func (s *settings) createForGroup(ctx context.Context, name string) error {
	if _, ok := s.stored(name); ok {
		return nil
	}
	if err := names.Topic(name); err != nil {
		return err
	}
	t, _ := s.topic(name)
	return s.create(ctx, t)
}

// reserve counts a topic until release, so that concurrent requests cannot exceed a limit together.
// A change that adds nothing is allowed even in a store that is over the limits.
func (s *settings) reserve(t namesrv.Topic, topicLimit int) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.storing[t] > 0 {
		s.storing[t]++
		return nil
	}
	s.count()
	after := s.used
	after.add(t, 1)
	if old, _ := s.counted.Get(t.Name); old.exists {
		after.add(old.Topic, -1)
	}
	exceeded := func(what string, limit int) error {
		return fmt.Errorf("%w: topic %s would exceed this broker's limit of %d %s", errForbidden, t.Name, limit, what)
	}
	switch {
	case after.topics > max(s.used.topics, topicLimit):
		return exceeded("topics", topicLimit)
	case after.groupTopics > max(s.used.groupTopics, maxGroupTopics):
		return exceeded("retry and dead-letter topics", maxGroupTopics)
	// A group's first queue is exempt, so that large topics cannot prevent retries.
	case after.queues > max(s.used.queues+after.groupTopics-s.used.groupTopics, maxAllQueues):
		return exceeded("queues", maxAllQueues)
	}
	s.storing[t] = 1
	s.used.add(t, 1)
	return nil
}

func (s *settings) release(t namesrv.Topic) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.storing[t]--; s.storing[t] == 0 {
		delete(s.storing, t)
		s.used.add(t, -1)
	}
}

// count brings used up to date with the mirror. The caller holds mu.
func (s *settings) count() {
	now := s.all.Peek()
	for _, c := range now.ChangesSince(s.counted) {
		if c.Old != nil && c.Old.Value.exists {
			s.used.add(c.Old.Value.Topic, -1)
		}
		if c.New != nil && c.New.Value.exists {
			s.used.add(c.New.Value.Topic, 1)
		}
	}
	s.counted = now
}
