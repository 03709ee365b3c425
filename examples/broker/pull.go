package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/ledgerkv/ledgerkv/examples/broker/remoting"
	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/ledger/topics"
)

// The bits of a pull's flag.
const (
	pullCommits = 1 << iota // store commitOffset
	pullWaits               // wait for a message where there is none
)

const (
	// pullBytes is about how much one pull gets, pullMessages how many messages at most.
	pullBytes    = 1 << 20
	pullMessages = 1024
	// pullHeld is for how long a pull waits at most.
	pullHeld = 30 * time.Second
)

// pull gives the messages of a queue from an offset on. At the end of the queue it waits for one.
func (b *Broker) pull(r request) *remoting.Command {
	group, topic := r.Get("consumerGroup"), r.Get("topic")
	if filter := r.Get("expressionType"); filter != "" && filter != tagFilter || b.groups.filters(group, topic) {
		return remoting.Answer(remoting.SystemError, noFilters)
	}
	queue, refused := b.queueOf(r)
	if refused != nil {
		return refused
	}
	offset, flag := r.Int("queueOffset"), r.Int("sysFlag")
	if m := b.master.Load(); m != nil {
		if err := m.notePull(r, offsetKey(group, queue)); err != nil {
			return refusal(err)
		}
	}
	wait := time.Duration(0)
	if flag&pullWaits != 0 {
		wait = min(time.Duration(r.Int("suspendTimeoutMillis"))*time.Millisecond, pullHeld)
	}
	ctx, cancel := context.WithTimeout(r.ctx, wait)
	defer cancel()
	for {
		first, next, err := b.span(queue)
		offset = max(offset, first) // what was before it has been removed
		switch {
		case err != nil:
			return refusal(err)
		case offset < next:
			if answer := b.found(queue, offset, first, next, int(r.Int("maxMsgNums"))); answer != nil {
				return answer
			}
			continue // it has just been removed
		case offset > next && b.endsBefore(r.ctx, queue, offset):
			return span(remoting.Answer(remoting.PullOffsetMoved, "the queue ends before this offset"), next, first, next)
		}
		// A slave may be behind: there, a consumer waits that is further on.
		switch b.awaitMessage(ctx, queue, offset) {
		case nil:
		case errStopping:
			return remoting.Answer(remoting.SystemBusy, errStopping.Error())
		default:
			return span(remoting.Answer(remoting.PullNotFound, "no message came"), offset, first, next)
		}
	}
}

// endsBefore tells whether a queue certainly ends before an offset. A master may have been replaced
// without knowing it, so it asks a quorum.
func (b *Broker) endsBefore(ctx context.Context, queue topics.Queue, offset int64) bool {
	if b.master.Load() == nil {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, appendTime)
	defer cancel()
	committed, err := b.messages.Read(ctx)
	if err != nil || b.index.WaitIndexed(ctx, committed) != nil {
		return false
	}
	_, next, err := b.span(queue)
	return err == nil && next < offset
}

// queueOf finds the queue that a consumer names.
func (b *Broker) queueOf(r request) (topics.Queue, *remoting.Command) {
	topic, id := r.Get("topic"), r.Int("queueId")
	settings, ok := b.settings.topic(topic)
	switch {
	case !ok:
		return topics.Queue{}, remoting.Answer(remoting.TopicNotExist, "there is no topic "+topic)
	case settings.Perm&permRead == 0:
		return topics.Queue{}, remoting.Answer(remoting.NoPermission, "topic "+topic+" can't be read")
	case id < 0 || id >= int64(settings.Read):
		return topics.Queue{}, remoting.Answer(remoting.Illegal, fmt.Sprintf("topic %s has %d queues, and no queue %d", topic, settings.Read, id))
	}
	return topics.Queue{Topic: topic, ID: int32(id)}, nil
}

// span gives a queue's first offset and the one after its last. They are equal when it is empty.
func (b *Broker) span(queue topics.Queue) (first, next int64, err error) {
	m := b.master.Load()
	if m == nil {
		return b.index.Range(queue)
	}
	t := m.tail(queue)
	end := t.indexed.Load() // first, or a message that comes meanwhile would count as removed
	if first, next, err = b.index.Range(queue); err != nil || next == 0 {
		return end, end, err
	}
	t.indexed.Store(next)
	return first, next, nil
}

// found gives messages, or nil when the log does not have them any more.
func (b *Broker) found(queue topics.Queue, offset, first, next int64, limit int) *remoting.Command {
	places, err := b.index.From(queue, offset, max(1, min(limit, pullMessages)), nil)
	if err != nil {
		return refusal(err)
	}
	answer, bytes := remoting.Answer(remoting.Success, "FOUND"), 0
	for _, p := range places {
		bytes += p.Length
	}
	answer.Body = make([]byte, 0, min(bytes, pullBytes))
	after, got := offset, int64(0)
	for _, p := range places {
		if len(answer.Body) > 0 && len(answer.Body)+p.Length > pullBytes {
			break
		}
		answer.Body, err = b.read(answer.Body, p)
		var removed *ledger.CompactedError
		if errors.As(err, &removed) {
			break
		}
		if err != nil {
			return refusal(err)
		}
		after = p.Offset + 1
		got++
	}
	b.delivered.count.Add(got)
	if len(answer.Body) == 0 {
		return nil
	}
	return span(answer, after, first, next)
}

// span says where a consumer goes on, and what the queue has.
func span(answer *remoting.Command, begin, first, next int64) *remoting.Command {
	return answer.Set("nextBeginOffset", begin).Set("minOffset", first).Set("maxOffset", next).Set("suggestWhichBrokerId", 0)
}

var errStopping = errors.New("this broker stops")

// awaitMessage blocks until a queue has a message at an offset.
func (b *Broker) awaitMessage(ctx context.Context, queue topics.Queue, offset int64) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(b.open, cancel)()
	err := b.index.WaitMessage(ctx, queue, offset)
	if b.open.Err() != nil {
		return errStopping
	}
	return err
}
