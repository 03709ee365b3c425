package server

import (
	"cmp"
	"context"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/ledgerkv/ledgerkv/examples/broker/config"
	"github.com/ledgerkv/ledgerkv/examples/broker/internal/cursors"
	"github.com/ledgerkv/ledgerkv/examples/broker/remoting"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/ledger/topics"
)

func offsetKey(group string, q topics.Queue) string {
	return fmt.Sprintf("%s%s/%s/%d", offsetKeys, group, q.Topic, q.ID)
}

// startKey is the key that exists while a group has been told that it has no offset for a queue,
// and has not pulled yet.
func startKey(offsetKey string) []byte {
	return []byte(startKeys + strings.TrimPrefix(offsetKey, offsetKeys))
}

// offsetKeyOf returns the queue that a request names, and the key of its group's offset.
func (b *Broker) offsetKeyOf(r request) (topics.Queue, string, *remoting.Command) {
	group := r.Get("consumerGroup")
	if err := b.checkGroup(group); err != nil {
		return topics.Queue{}, "", illegal(err)
	}
	queue, refused := b.queueOf(r)
	return queue, offsetKey(group, queue), refused
}

// commitOf checks a request that commits an offset, and returns the offset and its key.
func (b *Broker) commitOf(r request) (key string, offset int64, refused *remoting.Command) {
	_, key, refused = b.offsetKeyOf(r)
	if refused != nil {
		return "", 0, refused
	}
	text := r.Get("commitOffset")
	offset, err := strconv.ParseInt(text, 10, 64)
	if err != nil || offset < 0 {
		return "", 0, illegal(fmt.Errorf("expected an offset of 0 or more for commitOffset, found %.40q", text))
	}
	_, refused = b.useGroup(r.Get("consumerGroup"))
	return key, offset, refused
}

// updateOffset commits a consumer group's offset in a queue.
func (m *master) updateOffset(r request) *remoting.Command {
	key, offset, refused := m.commitOf(r)
	if refused != nil {
		return refused
	}
	group := r.Get("consumerGroup")
	commit := m.progress.commit
	if language, _ := r.Sender(); language == "JAVA" && !r.OneWay() { // Java consumers don't wait, and tools do
		commit = m.progress.overwrite
	}
	err := m.withinQuota(r.ctx, group, []string{key}, func() error { return commit(r.ctx, key, offset) })
	if err == nil && m.open.Err() != nil {
		err = m.progress.save(r.ctx) // The broker is stopping, and may have made its last save already.
	}
	if err != nil {
		return refusal(err)
	}
	return done()
}

// notePull records what a pull reports about its group's offset.
func (m *master) notePull(r request, key string) error {
	if err := m.saveStart(r.ctx, key, max(0, r.Int("queueOffset"))); err != nil {
		return err
	}
	if offset := committedBy(r); offset != cursors.NoCommit {
		return m.withinQuota(r.ctx, r.Get("consumerGroup"), []string{key}, func() error {
			return m.progress.commit(r.ctx, key, offset)
		})
	}
	return nil
}

// noteStaleStart is saveStart for a consumer whose outdated route leads to a broker that is not the master. After an
// error the pull must get no messages, or the next pull would save a later start. A group that has started needs no
// quorum.
func (b *Broker) noteStaleStart(r request, key string) error {
	if b.config.Role != config.Elected {
		return nil
	}
	_, err := b.store.GetWith(r.ctx, startKey(key), kv.GetOptions{Level: kv.Local})
	switch {
	case isNotFound(err):
		return nil
	case err != nil:
		return err
	case b.store.Group().Role().Leader == "":
		return errNoMaster
	}
	ctx, cancel := context.WithTimeout(r.ctx, time.Second)
	defer cancel()
	return b.saveStart(ctx, key, max(0, r.Int("queueOffset")))
}

// expectStart records that a group has no offset, so that its first pull saves one, at this master
// or a later one.
func (m *master) expectStart(ctx context.Context, group, key string) error {
	return m.withinQuota(ctx, group, []string{key}, func() error {
		_, err := m.store.Txn(ctx, kv.If(
			kv.Version([]byte(key)).Equals(0), kv.Version(startKey(key)).Equals(0),
		).Then(kv.Put(startKey(key), nil)))
		return err
	})
}

// saveStart saves the offset of a new group's first pull before the group gets a message. If the
// group asked again after a crash, it would otherwise start at the new end of the queue, and skip
// the messages that arrived in between.
func (b *Broker) saveStart(ctx context.Context, key string, offset int64) error {
	// A local read suffices: a master has caught up with the store when it takes over.
	start := startKey(key)
	if _, err := b.store.GetWith(ctx, start, kv.GetOptions{Level: kv.Local}); isNotFound(err) {
		return nil
	} else if err != nil {
		return err
	}
	if m := b.master.Load(); m != nil {
		if committed, ok := m.progress.pending(key); ok && committed != removed {
			offset = committed
		}
	}
	put, remove := kv.Put([]byte(key), strconv.AppendInt(nil, offset, 10)), kv.Delete(start)
	_, err := b.store.Txn(ctx, kv.If(kv.Version([]byte(key)).Equals(0)).Then(put, remove).Else(remove))
	return err
}

// queryOffset returns the offset at which a consumer group continues in a queue. A group that gets
// "not found" starts at the end of the queue and skips its messages, so only the master may respond
// with that, or a slave that stands by for it.
func (b *Broker) queryOffset(r request) *remoting.Command {
	queue, key, refused := b.offsetKeyOf(r)
	if refused != nil {
		return refused
	}
	var offset int64
	var err error
	level := kv.Local
	if m := b.master.Load(); m != nil {
		level = kv.Linearizable
		offset, err = m.progress.get(r.ctx, key)
		if isNotFound(err) {
			err = cmp.Or(m.expectStart(r.ctx, r.Get("consumerGroup"), key), err)
		}
	} else {
		offset, err = b.offsetOnSlave(r.ctx, key)
	}
	if isNotFound(err) && r.Get("setZeroIfNotFound") != "false" {
		offset, err = b.startOfNewQueue(r.ctx, queue, level)
	}
	if err != nil {
		return refusal(err)
	}
	return done().Set("offset", offset)
}

// recentBytes is how far from the end of the log a message counts as recent.
const recentBytes = 1 << 30

// startOfNewQueue returns the first offset of a queue that is empty or was started recently, and
// kv.ErrNotFound for other queues. Consumers learn of a new queue later than its producers do, and
// must not skip the messages sent in between. Official brokers have the same rule.
func (b *Broker) startOfNewQueue(ctx context.Context, queue topics.Queue, level kv.ReadLevel) (int64, error) {
	first, next, err := b.span(queue)
	if err != nil || first == next {
		return first, err
	}
	origin, err := savedNumber(ctx, b.localStore, originKey(queue), level)
	if err != nil && !isNotFound(err) {
		return 0, err
	}
	p, err := b.index.At(queue, first)
	began := first%promotionOffsets == 0 || first == origin || first == b.settings.floor(queue)
	if err == nil && (!began || b.messages.Ledger().End()-p.Position > recentBytes) {
		err = kv.ErrNotFound
	}
	return first, err
}

func originKey(q topics.Queue) string { return fmt.Sprintf("%s%s/%d", originKeys, q.Topic, q.ID) }

// saveOrigins records where the empty queues continue, as part of a takeover. The last master may
// have used a new queue's first offsets for messages that were never committed. Without the origin,
// that gap would look like removed messages, and the queue would not count as new.
func (m *master) saveOrigins(ctx context.Context) error {
	for q, t := range m.tails {
		first, next, err := m.index.Range(q)
		if err != nil {
			return err
		}
		if first < next {
			continue
		}
		saved, err := savedNumber(ctx, m.store, originKey(q), kv.Local)
		if err != nil && !isNotFound(err) {
			return err
		}
		if saved != t.next {
			m.progress.set(originKey(q), t.next)
		}
	}
	return m.progress.save(ctx)
}

func (b *Broker) maxOffset(r request) *remoting.Command {
	return b.offsetOf(r, func(_ topics.Queue, _, next int64) (int64, error) { return next, nil })
}

func (b *Broker) minOffset(r request) *remoting.Command {
	return b.offsetOf(r, func(_ topics.Queue, first, _ int64) (int64, error) { return first, nil })
}

// searchOffset returns the offset of the first message stored at or after a time. With the upper
// boundary it returns that of the last one stored up to that time, or else the queue's first.
func (b *Broker) searchOffset(r request) *remoting.Command {
	if err := r.checkNumbers("timestamp"); err != nil {
		return illegal(err)
	}
	return b.offsetOf(r, func(q topics.Queue, first, next int64) (int64, error) {
		if first == next {
			return next, nil
		}
		at := time.UnixMilli(r.Int("timestamp"))
		if !strings.EqualFold(r.Get("boundaryType"), "upper") {
			return b.index.OffsetAt(q, at)
		}
		later, err := b.index.OffsetAt(q, at.Add(time.Millisecond))
		return max(first, later-1), err
	})
}

func (b *Broker) offsetOf(r request, choose func(q topics.Queue, first, next int64) (int64, error)) *remoting.Command {
	queue, refused := b.queueOf(r)
	if refused != nil {
		return refused
	}
	first, next, err := b.span(queue)
	if err != nil {
		return refusal(err)
	}
	offset, err := choose(queue, first, next)
	if err != nil {
		return refusal(err)
	}
	return done().Set("offset", offset)
}
