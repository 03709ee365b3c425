package stream

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"iter"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/scan/lockqueue"
	"github.com/ledgerkv/ledgerkv/internal/api/streams/consumerkeys"
	"github.com/ledgerkv/ledgerkv/internal/base/fault"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/kv/txn"
)

var (
	// ErrNoConsumer means that the stream has no consumer of that name.
	ErrNoConsumer = errors.New("the consumer does not exist")
	// ErrConsumerRunning means that a consumer can't be deleted, because one of its instances is
	// running. An instance is a call of Consume or one of its variants. A running instance would
	// recreate the consumer after the deletion. The instance of a crashed process counts as running
	// until its Options.TTL has passed. A sleeping one does not; see WorkOptions.SleepAfter.
	ErrConsumerRunning = errors.New("the consumer is running; stop its instances first")

	errOfWorkers = fault.Permanent("stream: the consumer belongs to Work; use another name, or delete the consumer")
)

// ConsumerInfo describes a consumer.
type ConsumerInfo struct {
	Stream, Name string
	// Offset is the offset of the next message to handle. The consumer does not need the stream's
	// earlier messages: workers keep copies of those that they have not finished.
	Offset uint64
	// Lag is the number of messages from Offset to the end of the stream. If Offset refers to a
	// stream that has since been deleted and created again, Lag counts all messages appended to the
	// new stream. For workers, Lag counts the unfinished messages, except for Delayed and Dead.
	Lag uint64
	// Skipped counts the messages that were skipped through Options.OnFailure or Options.OnGap.
	// Messages lost through the deletion of the stream are not counted.
	Skipped uint64
	// Instances is the number of running instances, that is, calls of Consume or its variants for
	// this consumer. Only one instance handles messages at a time. Active is that instance's name
	// (Options.Instance). Sleeping workers are not counted; see WorkOptions.SleepAfter.
	Instances int
	Active    string
	// Error describes why the consumer is not advancing, in at most 1 KiB. It is empty if no problem
	// is known. An instance that can't write to the store can't record its error, so monitor Lag too.
	Error string
	// Failures counts the failed attempts to handle the message at Offset.
	Failures int
	// FailingSince is the time of the first error at Offset, by the clock of the instance that
	// recorded the error. It is zero until an instance records an error.
	FailingSince time.Time

	// Workers reports that the consumer belongs to [Typed.Work]. All its instances handle messages, and
	// Active is the one that distributes them. A failing message shows in Retrying, and not in Error.
	Workers bool
	// Delayed, Retrying and Dead count the messages that workers have set aside: until their time, for
	// another attempt, and as dead letters.
	Delayed, Retrying, Dead uint64
	// Paused reports that the consumer gets no messages, because of [Pause] or until [ResumeAll].
	Paused bool
	// OldKeys reports that new messages get the idempotency keys of release 0.12. Two such consumers of a stream get
	// the same keys; see [Rekey].
	OldKeys bool
}

// Consumers yields the consumers of a stream, or of all streams if stream is "". The consumers are
// grouped by stream. Consumers of deleted streams are included. An error ends the sequence.
func Consumers(ctx context.Context, db model.DB, stream string) iter.Seq2[ConsumerInfo, error] {
	return func(yield func(ConsumerInfo, error) bool) {
		prefix := keyPrefix
		if stream != "" {
			if err := model.ValidateStream(stream); err != nil {
				yield(ConsumerInfo{}, err)
				return
			}
			prefix = consumerkeys.OfStream(stream)
		}
		storePaused, _, err := consumerkeys.StorePaused(ctx, db)
		if err != nil {
			yield(ConsumerInfo{}, err)
			return
		}
		var info model.StreamInfo // It is newer than the keys, which are read at one revision.
		var running instances
		for item, err := range consumerkeys.Scan(ctx, db, prefix) {
			if err != nil {
				yield(ConsumerInfo{}, err)
				return
			}
			id, ok := parseKey(item.Key)
			if !ok {
				continue
			}
			// The keys of a consumer's instances sort before its record.
			running.add(id, item)
			if !bytes.Equal(item.Key, id.recordKey()) {
				continue
			}
			if info.Name != id.stream {
				if info, err = streamInfo(ctx, db, id.stream); err != nil {
					yield(ConsumerInfo{}, err)
					return
				}
			}
			c := describe(item, running, info)
			c.Paused = c.Paused || storePaused
			if !yield(c, nil) {
				return
			}
		}
	}
}

// instances are the candidates in the election of one consumer, and what its workers have parked.
type instances struct {
	of     consumerID
	count  int
	first  model.Item
	parked consumerkeys.Counts
}

// add records a key of a consumer, and forgets any other consumer.
func (s *instances) add(id consumerID, item model.Item) {
	if s.of != id {
		*s = instances{of: id}
	}
	s.parked.Add(item)
	if lockqueue.Named(id.election()).Has(&item) {
		if s.count++; s.count == 1 || item.CreateRevision < s.first.CreateRevision {
			s.first = item
		}
	}
}

// describe returns the ConsumerInfo for the item of a record.
func describe(item model.Item, running instances, info model.StreamInfo) ConsumerInfo {
	r, err := decodeRecord(item)
	c := ConsumerInfo{
		Stream: running.of.stream, Name: running.of.name, Instances: running.count, Active: string(running.first.Value),
		Offset: r.Offset, Lag: running.parked.Lag(info.Next - min(r.Offset, info.Next)), Skipped: r.Skipped,
		Error: r.Error, Failures: r.Failures, FailingSince: r.FailingSince,
		Workers: consumerkeys.OfWorkers(item.Value),
		Delayed: running.parked.Delayed, Retrying: running.parked.Retrying, Dead: running.parked.Dead,
		Paused: running.parked.Paused, OldKeys: err == nil && r.KeysFrom == consumerkeys.NoMessages,
	}
	if err != nil {
		c.Error = errorText(err)
	} else if gap := findGap(r.position, info); gap != nil { // No instance may be running to report it.
		c.Error = errorText(gap)
		if gap.Deleted {
			c.Lag = info.Next
		}
	}
	return c
}

// MoveConsumer makes a consumer continue at offset, and clears the consumer's error. It fails with
// ErrNoConsumer if the consumer does not exist. The offset must lie between the stream's current
// StreamInfo.First and StreamInfo.Next, inclusive. If the stream does not exist, the offset must be 0.
// Moving the consumer back makes it handle messages again, and moving it forward skips messages.
//
// The first batch that a running consumer commits after the move starts at offset. The running handlers
// of workers are canceled, and can no longer commit. Workers keep the messages that they have set aside:
// delayed, retrying and dead ones, and those that wait for their key. DeleteConsumer drops those too.
func MoveConsumer(ctx context.Context, db model.DB, stream, name string, offset uint64) error {
	id := consumerID{stream, name}
	if err := id.mustExist(ctx, db); err != nil {
		return err
	}
	return ResetConsumer(ctx, db, stream, name, offset)
}

func (id consumerID) mustExist(ctx context.Context, db model.DB) error {
	if err := id.validate(); err != nil {
		return err
	}
	_, err := db.Get(ctx, id.recordKey())
	if errors.Is(err, model.ErrNotFound) {
		return id.wrap(ErrNoConsumer)
	}
	return err
}

func (id consumerID) wrap(err error) error {
	return fmt.Errorf("stream %q, consumer %q: %w", id.stream, id.name, err)
}

// ResetConsumer is like [MoveConsumer], but creates the consumer if it does not exist. Use it to choose
// where a new consumer starts.
func ResetConsumer(ctx context.Context, db model.DB, stream, name string, offset uint64) error {
	id := consumerID{stream, name}
	if err := id.validate(); err != nil {
		return err
	}
	info, err := streamInfo(ctx, db, stream)
	switch {
	case err != nil:
		return err
	case offset < info.First:
		return &model.OffsetError{Stream: stream, Asked: offset, First: info.First}
	case offset > info.Next:
		return invalid("offset", "expected at most %d, the next offset of stream %q, found %d",
			info.Next, stream, offset)
	}
	to := position{info.Generation, offset}
	if err := id.reset(ctx, db, to); err != nil {
		return err
	}
	return id.checkRetained(ctx, db, to)
}

// checkRetained fails if retention has removed the message at which a consumer was just put. The
// consumer then waits at a gap.
func (id consumerID) checkRetained(ctx context.Context, db model.DB, at position) error {
	info, err := streamInfo(ctx, db, id.stream)
	if err != nil || info.First <= at.Offset {
		return nil // The reset has succeeded, and a gap shows in ConsumerInfo.Error.
	}
	item, _ := db.Get(ctx, id.recordKey())
	if r, err := decodeRecord(item); err != nil || r.position != at {
		return nil // The consumer has advanced.
	}
	return fmt.Errorf("the consumer was moved too late; move it again: %w",
		&model.OffsetError{Stream: id.stream, Asked: at.Offset, First: info.First})
}

func (id consumerID) reset(ctx context.Context, db model.DB, to position) error {
	if done, err := id.workers(db).Reset(ctx, to.Generation, to.Offset); done || err != nil {
		return err
	}
	return txn.Update(ctx, db, func(tx *txn.Tx) error {
		r, err := id.get(tx) // A missing or invalid record is replaced. Other errors fail tx.
		if err == errOfWorkers {
			return errors.New("stream: the consumer is being deleted, or taken over by Work; nothing was changed")
		}
		if errors.Is(err, model.ErrNotFound) {
			r = newRecord(to)
		}
		r.moveTo(to)
		id.put(tx, r)
		return nil
	})
}

// DeleteConsumer removes a consumer from the store. It fails with ErrNoConsumer if the consumer
// does not exist, and with [ErrConsumerRunning] if the consumer is running in any process. Deleting
// a stream does not delete its consumers.
//
// The messages that workers have set aside are deleted in several steps. If that is interrupted, the
// consumer can't run until DeleteConsumer is called again.
func DeleteConsumer(ctx context.Context, db model.DB, stream, name string) error {
	id := consumerID{stream, name}
	if err := id.validate(); err != nil {
		return err
	}
	var began model.Revision
	err := txn.Update(ctx, db, func(tx *txn.Tx) error {
		var running instances
		for item, err := range tx.Range(model.RangeOptions{Prefix: []byte(id.election())}) {
			if err != nil {
				return err
			}
			running.add(id, item)
		}
		keys := 0
		for range tx.Range(model.RangeOptions{Prefix: []byte(id.prefix()), KeysOnly: true, Limit: manyKeys}) {
			keys++ // An error fails tx.
		}
		switch {
		case keys == 0:
			return id.wrap(ErrNoConsumer)
		case running.count > 0:
			return id.wrap(ErrConsumerRunning)
		case keys < manyKeys:
			tx.DeletePrefix([]byte(id.prefix()))
		default:
			id.workers(db).BeginDelete(tx)
			tx.OnCommit(func(revision model.Revision) { began = revision })
		}
		return nil
	})
	if err != nil || began == 0 {
		return err
	}
	return id.workers(db).FinishDelete(ctx, began)
}

// manyKeys is the number of keys from which a consumer is deleted in steps.
const manyKeys = 1024
