package stream

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/ledgerkv/ledgerkv/kv/coord"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/kv/txn"
)

// Message is a message of a stream; see model.Message.
type Message = model.Message

// maxBatchTime is how long ConsumeWith adds messages to a transaction. It keeps a slow handler from
// delaying the commit of the messages that it has already handled.
const maxBatchTime = 100 * time.Millisecond

// Consume calls handle for each message of a stream, in order. The "name" argument identifies the
// consumer, a reader whose offset in the stream is kept in the store. The handler's writes and
// appends commit together with the consumer's offset, exactly once. The consumer is created if
// necessary, and the stream need not exist yet. A consumer's name has 1 to 128 ASCII letters,
// digits, '_', '-' or '.'.
//
// Several consecutive messages can be handled in one transaction. If the transaction does not
// commit, handle is called for those messages again. As with txn.Update, handle should therefore
// have no effects outside tx. handle may keep or modify the slices in msg.
//
// A message fails if handle returns an error, panics or makes tx fail (see [txn.Tx.Fail]). The
// consumer still commits the handler's work for the earlier messages. The consumer records the
// error in [ConsumerInfo.Error], and retries the failing message. The pause between retries grows
// from 100 ms to 5 s. The consumer also stops advancing if its next message no longer exists
// ([GapError]). To move past a failing message, set Options.OnFailure. To move past missing
// messages, set Options.OnGap.
//
// Each call of Consume with the same stream and name is an instance of the same consumer. One
// instance is active at a time, and the others wait. tx.Context() is canceled when the instance
// stops being active. Once the next instance has become active, the previous instance can commit
// nothing, even if its handler is still running.
//
// Consume blocks until ctx ends or a permanent error occurs, such as an invalid argument, a closed
// or failed store, or missing permissions. After any other error, Consume logs the error and
// retries. If db is a [coord.Session], the end of that session is a permanent error.
func Consume(ctx context.Context, db model.DB, stream, name string, handle func(tx *txn.Tx, msg Message) error) error {
	return ConsumeWith(ctx, db, stream, name, Options{}, handle)
}

// ConsumeWith is Consume with options.
func ConsumeWith(
	ctx context.Context, db model.DB, stream, name string, opts Options, handle func(tx *txn.Tx, msg Message) error,
) error {
	each := func(tx *txn.Tx, batch []Message) (handled int, err error) {
		began := time.Now()
		for _, msg := range batch {
			if err = handle(tx, msg); err != nil || tx.Err() != nil || tx.Context().Err() != nil {
				return 0, cmp.Or(err, tx.Context().Err())
			}
			if handled++; time.Since(began) >= maxBatchTime {
				break
			}
		}
		return handled, nil
	}
	if handle == nil {
		each = nil
	}
	return consume(ctx, db, consumerID{stream, name}, opts, each)
}

// ConsumeBatches is like ConsumeWith, but calls the handler with a batch of messages. Each batch is
// processed in one transaction. A batch is never empty. If the handler fails or the transaction
// exceeds a limit, the consumer retries with smaller batches, down to a single message.
func ConsumeBatches(
	ctx context.Context, db model.DB, stream, name string, opts Options, handle func(tx *txn.Tx, batch []Message) error,
) error {
	all := func(tx *txn.Tx, batch []Message) (int, error) { return len(batch), handle(tx, batch) }
	if handle == nil {
		all = nil
	}
	return consume(ctx, db, consumerID{stream, name}, opts, all)
}

// handler handles the first messages of a batch, at least one, and returns how many.
type handler func(tx *txn.Tx, batch []Message) (handled int, err error)

// consume campaigns for the consumer, and runs an instance whenever it wins.
func consume(ctx context.Context, db model.DB, id consumerID, opts Options, handle handler) error {
	err := errors.Join(id.validate(), opts.validate())
	if handle == nil {
		err = errors.Join(err, invalid("handle", "expected a function, found nil"))
	}
	opts = opts.withDefaults()
	log := opts.Logger.With("stream", id.stream, "consumer", id.name)
	if err != nil {
		log.Error("the consumer did not start", "err", err) // A go statement discards the result.
		return err
	}
	campaign, stop := context.WithCancel(ctx)
	defer stop()
	var permanent error
	election := coord.LeaderOptions{TTL: opts.TTL, Value: []byte(opts.Instance), Logger: opts.Logger}
	err = coord.WhileLeaderWith(campaign, db, id.election(), election, func(ctx context.Context, _ coord.Token) {
		active := &instance{id: id, db: db, opts: opts, log: log, handle: handle, batchSize: opts.MaxBatch}
		if permanent = active.run(ctx); permanent != nil {
			log.Error("the consumer has stopped", "err", permanent)
			stop()
		}
	})
	if permanent != nil {
		return permanent
	}
	return err
}
