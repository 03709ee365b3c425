package server

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/ledgerkv/ledgerkv/examples/broker/internal/names"
	"github.com/ledgerkv/ledgerkv/examples/broker/remoting"
	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/ledger/topics"
)

// The bits of a pull's flag.
const (
	pullCommits    = 1 << iota // store commitOffset
	pullWaits                  // wait if there is no message
	pullSubscribes             // the field subscription is set
)

const (
	// pullBytes is the approximate size limit of a pull, and pullMessages its limit in messages.
	pullBytes    = 1 << 20
	pullMessages = 1024
	// congestedPullBytes replaces pullBytes while clients hold much of the broker's memory.
	congestedPullBytes = 64 << 10
	// scanBytes is about how much a pull reads in search of messages that match, and filterWork
	// about how much an SQL filter examines.
	scanBytes  = 4 << 20
	filterWork = 16 << 20
	// maxPullHold is the maximum time for which a pull is held.
	maxPullHold = 30 * time.Second
)

// pull returns the messages of a queue that match the subscription, starting at an offset. At the
// end of the queue it waits for one.
func (b *Broker) pull(r request) *remoting.Command {
	if b.current().NoRead {
		return remoting.Answer(remoting.NoPermission, "brokerPermission forbids pulls from "+b.config.Name)
	}
	wanted, refused := b.subscriptionOf(r)
	if refused != nil {
		return refused
	}
	queue, refused := b.readableQueueOf(r)
	if refused != nil {
		return refused
	}
	err := r.checkNumbers("queueOffset", "commitOffset", "sysFlag", "maxMsgNums", "suspendTimeoutMillis")
	// A reader that commits nothing needs no group.
	group, flag := r.Get("consumerGroup"), r.Int("sysFlag")
	if group != "" || flag&pullCommits != 0 {
		err = cmp.Or(err, b.checkGroup(group))
	}
	if err != nil {
		return illegal(err)
	}
	wait := time.Duration(0)
	if flag&pullWaits != 0 {
		wait = time.Duration(max(0, min(r.Int("suspendTimeoutMillis"), maxPullHold.Milliseconds()))) * time.Millisecond
	}
	ctx, cancel := context.WithTimeout(r.ctx, wait)
	defer cancel()
	if group != "" {
		return b.pullForGroup(ctx, r, queue, wanted)
	}
	return b.pullUntil(ctx, r, queue, wanted)
}

// pullUntil answers a valid pull, and holds it until ctx is done at the latest.
func (b *Broker) pullUntil(ctx context.Context, r request, queue topics.Queue, wanted subscription) *remoting.Command {
	offset, held := r.Int("queueOffset"), false
	for {
		first, next, err := b.span(queue)
		offset = max(offset, first) // earlier messages have been removed
		switch {
		case err != nil:
			return refusal(err)
		case offset < next:
			if !r.from.Reserve(r.Command) {
				return nil
			}
			records, after, err := b.scan(r, queue, offset, wanted)
			switch {
			case err != nil:
				return refusal(err)
			case len(records) > 0:
				answer := span(remoting.Answer(remoting.Success, "FOUND"), after, first, max(next, after))
				answer.Body = records
				return answer
			case after > offset && (!held || after < next || ctx.Err() != nil):
				answer := remoting.Answer(remoting.PullRetryAtOnce, "NO_MATCHED_MESSAGE")
				return span(answer, after, first, max(next, after))
			}
			// The messages have just been removed, or a held pull was woken for messages that do not match.
			r.from.Release(r.Command)
			offset = after
			continue
		case offset > next && b.endsBefore(r.ctx, queue, offset):
			return span(remoting.Answer(remoting.PullOffsetMoved, "the queue ends before this offset"),
				next, first, next)
		}
		// A slave may lag, so a consumer that is ahead of it waits.
		switch b.awaitMessage(ctx, queue, offset) {
		case nil:
			held = true
			var refused *remoting.Command
			if wanted, refused = b.subscriptionOf(r); refused != nil { // a heartbeat may have changed it
				return refused
			}
		case errStopping:
			return remoting.Answer(remoting.SystemBusy, errStopping.Error())
		default:
			b.stats.AddPull(queue.Topic, "", 0, 0, 0)
			return span(remoting.Answer(remoting.PullNotFound, "no message came"), offset, first, next)
		}
	}
}

// endsBefore reports whether a queue certainly ends before an offset. A master may have been
// replaced without knowing it, so it asks a quorum.
func (b *Broker) endsBefore(ctx context.Context, queue topics.Queue, offset int64) bool {
	if b.master.Load() == nil {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, appendTimeout)
	defer cancel()
	committed, err := b.messages.Read(ctx)
	if err != nil || b.index.WaitIndexed(ctx, committed) != nil {
		return false
	}
	_, next, err := b.span(queue)
	return err == nil && next < offset
}

// queueOf returns the queue that a request names. It need not be readable: its offsets can still be
// looked up, and a consumer can commit what it has already received.
func (b *Broker) queueOf(r request) (topics.Queue, *remoting.Command) {
	return b.findQueue(r, false)
}

// readableQueueOf is queueOf for a request that returns messages.
func (b *Broker) readableQueueOf(r request) (topics.Queue, *remoting.Command) {
	return b.findQueue(r, true)
}

func (b *Broker) findQueue(r request, read bool) (topics.Queue, *remoting.Command) {
	topic, id := r.Get("topic"), r.Int("queueId")
	if err := r.checkNumbers("queueId"); err != nil {
		return topics.Queue{}, illegal(err)
	}
	if err := names.Topic(topic); err != nil {
		return topics.Queue{}, remoting.Answer(remoting.TopicNotExist, err.Error())
	}
	settings, ok := b.settings.topic(topic)
	queues := settings.Read
	if !read {
		queues = max(queues, settings.Write)
	}
	switch {
	case !ok:
		return topics.Queue{}, remoting.Answer(remoting.TopicNotExist, "there is no topic "+topic)
	case read && settings.Perm&permRead == 0:
		return topics.Queue{}, remoting.Answer(remoting.NoPermission, "topic "+topic+" can't be read")
	case id < 0 || id >= int64(queues):
		return topics.Queue{}, illegal(fmt.Errorf("topic %s has %d queues, and no queue %d", topic, queues, id))
	}
	return topics.Queue{Topic: topic, ID: int32(id)}, nil
}

// span returns a queue's first offset and the one after its last. They are equal if it is empty.
func (b *Broker) span(queue topics.Queue) (first, next int64, err error) {
	m := b.master.Load()
	if m == nil {
		return b.index.Range(queue)
	}
	t := m.knownTail(queue)
	if t == nil {
		return b.index.Range(queue)
	}
	end := t.indexed.Load() // first, or a message that arrives meanwhile would count as removed
	if first, next, err = b.index.Range(queue); err != nil || next == 0 {
		return end, end, err
	}
	t.indexed.Store(next)
	return first, next, nil
}

// scan returns the records that match a subscription, starting at an offset, and the offset after the
// last message that it has returned or skipped. That is offset itself if the log no longer has them.
func (b *Broker) scan(r request, queue topics.Queue, offset int64, s subscription) ([]byte, int64, error) {
	began := time.Now()
	filter, err := s.compile() // only now, so that a held pull takes no memory for it
	if err != nil {
		return nil, 0, err
	}
	wanted, room := int(max(1, min(r.Int("maxMsgNums"), pullMessages))), pullBytes
	if r.from.Congested() {
		room = congestedPullBytes
	}
	limit := wanted
	if filter != nil {
		limit = pullMessages
	}
	places, err := b.index.From(queue, offset, limit, nil)
	if err != nil {
		return nil, 0, err
	}
	size := 0
	for _, p := range places[:min(wanted, len(places))] {
		size += p.Length
	}
	records, got, scanned := make([]byte, 0, min(size, room)), 0, 0
	for _, p := range places {
		if got == wanted || scanned >= scanBytes || (got > 0 && len(records)+p.Length > room) {
			break
		}
		if filter != nil && filter.Work() >= filterWork {
			break
		}
		before := len(records)
		if records, err = b.read(records, p); errors.As(err, new(*ledger.CompactedError)) {
			break
		} else if err != nil {
			return nil, 0, err
		}
		if filter == nil || filter.Matches(records[before:]) {
			got++
		} else {
			records = records[:before]
		}
		offset, scanned = p.Offset+1, scanned+p.Length
	}
	b.stats.AddPull(queue.Topic, r.Get("consumerGroup"), got, len(records), time.Since(began))
	return records, offset, nil
}

// span sets the consumer's next offset and the queue's range of offsets in a response.
func span(answer *remoting.Command, begin, first, next int64) *remoting.Command {
	return answer.Set("nextBeginOffset", begin).Set("minOffset", first).Set("maxOffset", next).
		Set("suggestWhichBrokerId", 0)
}

var errStopping = errors.New("this broker is shutting down")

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
