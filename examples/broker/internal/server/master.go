package server

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ledgerkv/ledgerkv/examples/broker/internal/arrivals"
	"github.com/ledgerkv/ledgerkv/examples/broker/internal/names"
	"github.com/ledgerkv/ledgerkv/examples/broker/internal/pending"
	"github.com/ledgerkv/ledgerkv/examples/broker/internal/sleep"
	"github.com/ledgerkv/ledgerkv/examples/broker/internal/subgroups"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/ledger/topics"
	"github.com/ledgerkv/ledgerkv/node"
)

// master is a broker during one of its terms as master.
type master struct {
	*Broker
	term node.Term
	// promotions counts the promotions of a slave in this group.
	promotions int64
	// era is written into each record; see message.SetEra. It equals promotions, but stays 0 after a
	// promotion by an older broker, whose slaves know no eras.
	era int64
	// ack selects which brokers must have a message before it is acknowledged.
	ack      node.Ack
	slaves   *slaveTracker
	progress *progress
	locks    *locks
	// offsetQuota limits the offsets that clients add to progress.
	offsetQuota *offsetQuota
	// groupWriter changes the subscription groups.
	groupWriter *subgroups.Writer
	// pending has the timers and the messages of transactions.
	pending *pending.Scheduler
	// sharedAddress is set while this broker listens on masterAddress.
	sharedAddress atomic.Pointer[string]
	// sharedHost is the same address in numeric form, if it is an IPv4 address.
	sharedHost atomic.Pointer[netip.AddrPort]

	arrivals *arrivals.Queue
	// wall returns the time of day for the delay levels. Tests replace it.
	wall func() time.Time

	mu sync.Mutex
	// tails are the ends of all queues.
	tails map[topics.Queue]*tail
}

// tail is the end of a queue.
type tail struct {
	// next is the offset of the next message. It is owned by takeOver, and then by write.
	next int64
	// key is the store key under which next is saved.
	key string
	// indexed is the queue's end as the index last reported it. It is used once all messages are
	// removed.
	indexed atomic.Int64
}

// masterName returns the value of masterKey for a term. Later terms sort after earlier ones.
func masterName(term node.Term) string { return fmt.Sprintf("term %020d", term) }

func newMaster(b *Broker, term node.Term) *master {
	ack := node.AckQuorum
	if b.config.Synchronous {
		ack = node.AckAll
	}
	m := &master{
		Broker: b, term: term, ack: ack, progress: newProgress(b.store, masterName(term)),
		slaves: newSlaveTracker(b.messages, b.store.Group(), b.config),
		locks:  newLocks(b.store), arrivals: arrivals.NewQueue(), tails: map[topics.Queue]*tail{},
		wall: time.Now,
	}
	m.offsetQuota = newOffsetQuota(m.progress)
	m.pending = newScheduler(m)
	m.groupWriter = subgroups.NewWriter(b.subgroups, m.isMaster())
	return m
}

// run takes over, and is master until ctx is done.
func (m *master) run(ctx context.Context) {
	for {
		err := m.takeOver(ctx)
		if ctx.Err() != nil {
			return
		}
		if err == nil {
			break
		}
		m.log.Warn("this broker leads the log, and can't be master yet", "err", err)
		sleep.For(ctx, 100*time.Millisecond)
	}
	m.log.Info("this broker is master", "name", m.config.Name, "term", m.term)
	var loops sync.WaitGroup
	loops.Go(func() { m.write(ctx) })
	m.Broker.master.Store(m)
	loops.Go(func() { m.listen(ctx) })
	loops.Go(func() { m.progress.run(ctx) })
	loops.Go(func() { m.groupWriter.Run(ctx) })
	loops.Go(func() { m.slaves.run(ctx) })
	loops.Go(func() { m.pending.Run(ctx) })
	loops.Go(func() { m.registerDeadLetters(ctx) })
	for level := range delays {
		loops.Go(func() { m.deliver(ctx, level) })
	}
	<-ctx.Done()
	m.Broker.master.Store(nil)
	loops.Wait()
	m.log.Info("this broker is no longer master", "name", m.config.Name, "term", m.term)
}

// takeOver finds the ends of all queues. The master serves no request before that. Otherwise a
// consumer could, for example, be told that it has no offset in a queue, and skip the messages
// there.
func (m *master) takeOver(ctx context.Context) error {
	// All messages that were submitted before this entry precede it in the log, including those
	// whose senders have given up.
	first, err := m.messages.Append(ctx, node.AppendOptions{},
		fmt.Appendf(nil, "master %s of term %d", m.address, m.term))
	if err != nil {
		return err
	}
	if err := m.index.WaitIndexed(ctx, first.Index); err != nil {
		return err
	}
	if err := m.countPromotion(ctx); err != nil {
		return err
	}
	if err := m.progress.claim(ctx, m.address); err != nil {
		return err
	}
	if _, err := m.settings.all.Sync(ctx); err != nil {
		return err
	}
	if _, err := m.syncOverrides(ctx); err != nil {
		return err
	}
	if err := m.loadGroups(ctx); err != nil {
		return err
	}
	if err := m.offsetQuota.count(ctx); err != nil {
		return err
	}
	if err := m.findTails(ctx); err != nil {
		return err
	}
	return m.saveOrigins(ctx)
}

// findTails reads the ends of the queues from the index, and from the store for queues whose last
// message was removed.
func (m *master) findTails(ctx context.Context) error {
	saved, err := m.store.Range(ctx, kv.RangeOptions{Prefix: []byte(queueKeys)})
	if err != nil {
		return err
	}
	var invalid []kv.Op
	for _, item := range saved.Items {
		topic, id, _ := strings.Cut(string(item.Key[len(queueKeys):]), "/")
		queue, err := strconv.ParseInt(id, 10, 32)
		next, err2 := strconv.ParseInt(string(item.Value), 10, 64)
		if err := cmp.Or(names.Topic(topic), err, err2); err != nil {
			m.log.Warn("an invalid queue is dropped; its messages can still be read by ID",
				"key", string(item.Key), "err", err)
			invalid = append(invalid, kv.Delete(item.Key))
			continue
		}
		t := m.tail(topics.Queue{Topic: topic, ID: int32(queue)})
		t.next = next
		t.indexed.Store(next)
	}
	// Older brokers stored these keys, and cannot become master while they exist.
	for deletes := range slices.Chunk(invalid, 256) {
		if _, err := m.store.Txn(ctx, kv.Do(deletes...)); err != nil {
			return err
		}
	}
	queues, err := m.index.Queues("")
	if err != nil {
		return err
	}
	for _, q := range queues {
		if names.Topic(q.Topic) != nil {
			continue
		}
		_, next, err := m.index.Range(q)
		if err != nil {
			return err
		}
		if t := m.tail(q); t.next < next {
			t.next = next
			m.progress.set(t.key, next)
		}
	}
	return nil
}

// registerDeadLetters stores the dead-letter topics that have messages but no settings, as older
// brokers left them.
func (m *master) registerDeadLetters(ctx context.Context) {
	var found []string
	m.mu.Lock()
	for q := range m.tails {
		if strings.HasPrefix(q.Topic, dlqPrefix) && m.settings.entry(q.Topic).revision == 0 {
			found = append(found, q.Topic)
		}
	}
	m.mu.Unlock()
	for _, topic := range found {
		err := m.settings.createForGroup(ctx, topic)
		for ; err != nil && ctx.Err() == nil; err = m.settings.createForGroup(ctx, topic) {
			m.log.Warn("a dead-letter topic is not registered", "topic", topic, "err", err)
			if errors.Is(err, errForbidden) {
				return
			}
			sleep.For(ctx, time.Second)
		}
	}
}

// knownTail returns the end of a queue, or nil if the queue never had a message.
func (m *master) knownTail(q topics.Queue) *tail {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.tails[q]
}

func (m *master) tail(q topics.Queue) *tail {
	m.mu.Lock()
	defer m.mu.Unlock()
	t := m.tails[q]
	if t == nil {
		t = &tail{key: fmt.Sprintf("%s%s/%d", queueKeys, q.Topic, q.ID)}
		m.tails[q] = t
	}
	return t
}
