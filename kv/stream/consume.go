package stream

import (
	"cmp"
	"context"
	"errors"
	"log/slog"

	"github.com/ledgerkv/ledgerkv/internal/api/keylog"
	"github.com/ledgerkv/ledgerkv/internal/api/session/once"
	"github.com/ledgerkv/ledgerkv/internal/api/txscope"
	"github.com/ledgerkv/ledgerkv/internal/base/logging"
	"github.com/ledgerkv/ledgerkv/kv/coord"
	"github.com/ledgerkv/ledgerkv/kv/internal/guard"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/kv/txn"
)

// Message is a message of a stream; see model.Message.
type Message = model.Message

// Consume calls handle for each message of a stream, in order. The "name" argument identifies the
// consumer, a reader whose offset in the stream is kept in the store. The handler's writes and
// appends commit together with the consumer's offset, exactly once. The consumer is created if
// necessary, and the stream need not exist yet. A consumer's name has 1 to 128 ASCII letters,
// digits, '_', '-' or '.'. In a copy of a store, Consume waits for [ResumeAll].
//
// Several consecutive messages can be handled in one transaction. If the transaction does not
// commit, handle is called for those messages again. As with txn.Update, handle should therefore
// have no effects outside tx. handle may keep or modify the slices in msg.
//
// A message's reads through tx and its [txn.Tx.Require] conditions see the writes of all earlier
// messages. So do its reads of streams through a store or a client, on any goroutine, in the call that commits.
// If a read in this process needs their appends, the earlier messages commit while handle is running.
// The messages of one transaction share its revision: a key that several of them write
// changes once, and their OnCommit functions run after the last. Until the commit, that revision
// reads as tx.Revision()+1, a lower bound. For a revision per message, set Options.MaxBatch to 1.
//
// A message fails if handle returns an error, panics or makes tx fail (see [txn.Tx.Fail]). The
// consumer still commits the handler's work for the earlier messages. The consumer records the
// error in [ConsumerInfo.Error], and retries the failing message. The pause between retries grows
// from 100 ms to 5 s. The consumer also stops advancing if its next message no longer exists
// ([GapError]). To move past a failing message, set Options.OnFailure. To move past missing
// messages, set Options.OnGap.
//
// Consume can't wait for a delay of [After] or [At]. It commits the messages before a delayed one, records an
// error and returns it, even if the delay is over. Use [Typed.Work] for such a stream, or set Options.IgnoreDelays.
//
// Each call of Consume with the same stream and name is an instance of the same consumer. One
// instance is active at a time, and the others wait. tx.Context() is canceled when the instance
// stops being active. Once the next instance has become active, the previous instance can commit
// nothing, even if its handler is still running. An instance whose handler keeps failing or hangs
// yields to one that waits; see Options.TTL.
//
// When ctx ends or an embedded store begins to close, Consume commits the messages that handle had
// finished, if handle returns and the commit completes within half a second. The message that was
// interrupted is handled again, whatever handle returns for it. A commit that is still unanswered then,
// or when the instance stops being active, may take effect without calling its OnCommit functions.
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
	each := func(in *instance, tx *txn.Tx, batch []Message, early txscope.CommitEarly) (int, error) {
		return in.handleEach(tx, batch, early, handle)
	}
	if handle == nil {
		each = nil
	}
	return consume(ctx, db, consumerID{stream, name}, opts, each)
}

// ConsumeBatches is like ConsumeWith, but calls the handler with a batch of messages. Each batch is
// processed in one transaction. A batch is never empty. If the handler fails, the consumer retries
// the batch's messages one by one. If the transaction exceeds a limit, it halves the batch.
func ConsumeBatches(
	ctx context.Context, db model.DB, stream, name string, opts Options, handle func(tx *txn.Tx, batch []Message) error,
) error {
	all := func(_ *instance, tx *txn.Tx, batch []Message, _ txscope.CommitEarly) (int, error) {
		err := handle(tx, batch)
		return len(batch), cmp.Or(tx.Context().Err(), err) // An interrupted handler may have returned nil early.
	}
	if handle == nil {
		all = nil
	}
	return consume(ctx, db, consumerID{stream, name}, opts, all)
}

// handler handles the first messages of a batch, at least one, and returns how many, even if it fails.
type handler func(in *instance, tx *txn.Tx, batch []Message, early txscope.CommitEarly) (handled int, err error)

// consume campaigns for the consumer, and runs an instance whenever it wins.
func consume(ctx context.Context, db model.DB, id consumerID, opts Options, handle handler) error {
	err := errors.Join(id.validate(), opts.validate())
	if handle == nil {
		err = errors.Join(err, invalid("handle", "expected a function, found nil"))
	}
	opts = opts.withDefaults()
	log := id.logger(opts.Logger)
	if err != nil {
		log.Error("the consumer did not start", "err", err) // A go statement discards the result.
		return err
	}
	embedded, closes := db.(closingDB)
	db = guarded(db, log)
	c := &candidate{id: id, db: db, opts: opts, log: log, handle: handle}
	run := func(ctx context.Context) error {
		pause := &storePause{db: db, log: log, consumer: id, startAtEnd: opts.StartAtEnd}
		if err := pause.await(ctx); err != nil {
			return err
		}
		id.warnOfSharedKeys(ctx, db, log)
		return c.campaign(ctx)
	}
	if closes {
		err = embedded.WhileOpen(ctx, run)
	} else {
		err = run(ctx)
	}
	if ctx.Err() == nil && !errors.Is(err, once.ErrClosed) {
		log.Error("the consumer has stopped", keylog.Err(err))
	}
	return err
}

// guarded returns a DB that our goroutines can call, because a panic of the user's wrapper becomes an error.
func guarded(db model.DB, log *slog.Logger) model.DB {
	if _, ok := db.(*coord.Session); ok {
		return db // It guards its own store.
	}
	return guard.New(db, log).(model.DB)
}

// closingDB is a DB that announces its shutdown, as *kv.Store does.
type closingDB interface {
	WhileOpen(ctx context.Context, do func(context.Context) error) error
}

// logger adds the consumer's names to a logger. They may not be valid yet.
func (id consumerID) logger(log *slog.Logger) *slog.Logger {
	return log.With("stream", logging.Brief(id.stream), "consumer", logging.Brief(id.name))
}
