package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/ledgerkv/ledgerkv/examples/broker/remoting"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/ledger/topics"
)

func offsetKey(group string, q topics.Queue) string {
	return fmt.Sprintf("%s%s/%s/%d", offsetKeys, group, q.Topic, q.ID)
}

// updateOffset notes how far a consumer group is in a queue.
func (m *master) updateOffset(r request) *remoting.Command {
	queue, refused := m.queueOf(r)
	if refused != nil {
		return refused
	}
	m.progress.set(offsetKey(r.Get("consumerGroup"), queue), r.Int("commitOffset"))
	return done()
}

// notePull notes what a pull says of its group's offset. A new group begins where it first pulls.
// That is saved before it gets a message: if it asked again after a crash, it would begin at the
// new end of the queue, and skip what came meanwhile.
func (m *master) notePull(r request, key string) error {
	if err := m.progress.setIfMissing(r.ctx, key, r.Int("queueOffset")); err != nil {
		return err
	}
	if r.Int("sysFlag")&pullCommits != 0 {
		m.progress.set(key, r.Int("commitOffset"))
	}
	return nil
}

// queryOffset tells where a consumer group goes on in a queue. A group that is told "not found"
// begins at the end of the queue, and skips what is there: only who knows for sure may say so.
func (b *Broker) queryOffset(r request) *remoting.Command {
	queue, refused := b.queueOf(r)
	if refused != nil {
		return refused
	}
	key := offsetKey(r.Get("consumerGroup"), queue)
	var offset int64
	var err error
	if m := b.master.Load(); m != nil {
		offset, err = m.progress.get(r.ctx, key)
		if isNotFound(err) && r.Get("setZeroIfNotFound") != "false" {
			offset, err = b.startOfNewQueue(queue)
		}
	} else {
		offset, err = b.offsetOnSlave(r.ctx, key)
	}
	if err != nil {
		return refusal(err)
	}
	return done().Set("offset", offset)
}

// recentBytes is how far from the end of the log a message counts as recent.
const recentBytes = 1 << 30

// startOfNewQueue gives the first offset of a queue that is empty or has begun recently, and
// kv.ErrNotFound for others. Consumers hear of a new queue later than its producers do, and must
// not skip what came meanwhile. Official brokers have the same rule.
func (b *Broker) startOfNewQueue(queue topics.Queue) (int64, error) {
	first, next, err := b.span(queue)
	if err != nil || first == next {
		return first, err
	}
	p, err := b.index.At(queue, first)
	if err == nil && (first%promotionOffsets != 0 || b.messages.Ledger().End()-p.Position > recentBytes) {
		err = kv.ErrNotFound
	}
	return first, err
}

// offsetOnSlave reads an offset where the master is not here. Without any master the last one that
// this replica knows has to do: then messages come again that were consumed before. That there is
// none a slave can't know.
func (b *Broker) offsetOnSlave(ctx context.Context, key string) (int64, error) {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	offset, err := savedNumber(ctx, b.store, key, kv.Linearizable)
	if ctx.Err() != nil {
		offset, err = savedNumber(context.Background(), b.store, key, kv.Local)
	}
	if isNotFound(err) {
		err = errors.New("this slave does not know how far the group is; ask the master")
	}
	return offset, err
}

func (b *Broker) maxOffset(r request) *remoting.Command {
	return b.offsetOf(r, func(_ topics.Queue, _, next int64) (int64, error) { return next, nil })
}

func (b *Broker) minOffset(r request) *remoting.Command {
	return b.offsetOf(r, func(_ topics.Queue, first, _ int64) (int64, error) { return first, nil })
}

// searchOffset gives the offset of the first message that was stored at a time or later.
func (b *Broker) searchOffset(r request) *remoting.Command {
	return b.offsetOf(r, func(q topics.Queue, first, next int64) (int64, error) {
		if first == next {
			return next, nil
		}
		return b.index.OffsetAt(q, time.UnixMilli(r.Int("timestamp")))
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
