package stream

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"runtime/debug"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/keylog"
	"github.com/ledgerkv/ledgerkv/internal/api/scan/paging"
	"github.com/ledgerkv/ledgerkv/internal/api/session/once"
	"github.com/ledgerkv/ledgerkv/internal/api/txscope"
	"github.com/ledgerkv/ledgerkv/internal/base/fault"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/kv/stream/internal/tally"
	"github.com/ledgerkv/ledgerkv/kv/stream/internal/workers"
	"github.com/ledgerkv/ledgerkv/kv/txn"
)

const (
	// conflictsPerSplit is the number of conflicts after which a batch is halved, so that it reads less.
	conflictsPerSplit = 4
	// A transaction ends with an error once it has had maxConflicts conflicts and has run for conflictTime.
	maxConflicts = 8
	conflictTime = 3 * time.Second
	// maxBatchTime is how long ConsumeWith adds messages to a transaction. It keeps a slow handler from
	// delaying the commit of the messages that it has already handled.
	maxBatchTime = 100 * time.Millisecond
)

// errCommittedEarly ends a transaction whose finished messages have committed without it, and that has no other left.
var errCommittedEarly = errors.New("stream: the batch has already been committed")

// handlerError is a failure that is due to the user's code or to the message, and not to the store.
type handlerError struct {
	// error is safe to examine; see fault.Contain.
	error
	// original is for Options.OnFailure, which may compare it or assert its type.
	original error
}

func newHandlerError(err error) error { return &handlerError{fault.Contain(err), err} }

// Unwrap returns the failure.
func (e *handlerError) Unwrap() error { return e.error }

// handlePage commits the messages of a page, in as few transactions as possible.
func (in *instance) handlePage(ctx context.Context, p page) error {
	rest := p.messages
	var delayed error
	if i := slices.IndexFunc(rest, workers.HasDelay); i >= 0 && !in.opts.IgnoreDelays {
		// This is no failure of the handler, because OnFailure would then drop the message.
		delayed = fault.Permanent(fmt.Sprintf("stream: offset %d of %q has a delay, and Consume can't wait for it; "+
			"use Work, or set Options.IgnoreDelays to handle it at once", rest[i].Offset, in.id.stream))
		rest = rest[:i]
	}
	for len(rest) > 0 {
		handled, err := in.handleBatch(ctx, p.generation, rest[:min(len(rest), in.batchSize)])
		if err != nil {
			return err
		}
		rest = rest[handled:]
	}
	return delayed
}

// handleBatch moves the consumer past the first messages of a batch, and returns how many. That is 0
// if they have to be repeated in smaller batches.
func (in *instance) handleBatch(ctx context.Context, generation uint64, batch []Message) (n int, err error) {
	alone := batch[0].Offset < in.aloneBelow || in.record.Failures > 0
	switch {
	case in.exhausted() && in.record.Crashes > 0:
		return in.giveUp(ctx, generation, batch, errProcessEnded)
	case in.exhausted():
		cause, _, _ := strings.Cut(in.record.Error, "; OnFailure: ")
		return in.giveUp(ctx, generation, batch, keylog.Errorf("%s", cause)) // Only its text is stored.
	case in.suspected():
		n, err = in.trial(ctx, generation, batch[:1])
	case alone:
		n, err = in.commit(ctx, generation, batch[:1])
	default:
		n, err = in.commit(ctx, generation, batch)
	}
	failure, fromHandler := errors.AsType[*handlerError](err)
	switch {
	case err == nil && !alone:
		// Slow growth keeps a handler whose batches are too large from wasting every other one. A batch
		// that ends early shrinks the next, whose messages are all copied.
		in.batchSize = min(in.batchSize+in.batchSize/8+1, in.opts.MaxBatch)
		if n < len(batch) {
			in.batchSize = min(in.batchSize, max(2*n, in.batchSize/2))
		}
	case err == nil, err == errMoved, ctx.Err() != nil:
	case n > 1:
		in.batchSize = n / 2
		if !fromHandler {
			break
		}
		// Any of the messages may be the cause. Bisecting would repeat the others many times.
		if !errors.Is(err, model.ErrTooLarge) {
			in.aloneBelow = batch[n-1].Offset + 1
		}
		return 0, nil
	case fromHandler && in.lastAttempt():
		return in.giveUp(ctx, generation, batch, failure.original)
	}
	return n, err
}

// commit handles the first messages of a batch in one transaction. It returns how many that had, even
// if it has failed. The end of ctx interrupts the handler, but not the commit of what it has finished.
func (in *instance) commit(ctx context.Context, generation uint64, batch []Message) (handled int, err error) {
	if err := ctx.Err(); err != nil {
		return 0, err
	}
	early := 0 // This many messages have committed while the next one was being handled.
	commitEarly := func(n int, adopt func(txscope.Stepper) error) error {
		return in.update(in.finishing, in.db, func(tx *txn.Tx, r *record) error {
			stepper := tx.Internal().Stepper
			stepper.SetContext(ctx)
			r.moveTo(position{generation, batch[n-1].Offset + 1})
			tx.OnCommit(func(model.Revision) { early = n })
			return adopt(stepper)
		})
	}
	attempts := 0
	began := time.Now()
	err = in.transact(in.finishing, func(tx *txn.Tx, r *record) (err error) {
		if err := ctx.Err(); err != nil {
			return err // A conflict after a stop does not call the handler again.
		}
		if early > 0 {
			return errCommittedEarly // Another attempt would handle those messages twice.
		}
		tx.Internal().Stepper.SetContext(ctx)
		attempts++
		if attempts%conflictsPerSplit == 0 && handled > 1 {
			in.batchSize = handled / 2
			batch = batch[:in.batchSize]
		}
		handled = len(batch) // The handler may panic.
		handled, err = in.handle(in, tx, in.forHandler(batch, r), commitEarly)
		if handled == early {
			return errCommittedEarly
		}
		if err == nil && tx.Err() == nil {
			r.moveTo(position{generation, batch[handled-1].Offset + 1})
		}
		return err
	})
	if err != nil && early > 0 {
		handled, err = early, nil // The remaining message begins the next batch.
	}
	if handled > 0 {
		in.count(batch[:min(handled, len(batch))], began, err)
	}
	return handled, err
}

// count adds the messages of a transaction that has ended with err to the metrics.
func (in *instance) count(batch []Message, began time.Time, err error) {
	outcome := tally.Interrupted
	_, fromHandler := errors.AsType[*handlerError](err)
	switch {
	case err == nil:
		outcome = tally.OK
	case fromHandler && len(batch) == 1: // A larger batch is repeated in parts, to find the message that fails.
		outcome = tally.Failed
	}
	in.tally.Add(outcome, len(batch), batch[len(batch)/2].Time, began)
}

// handleEach is a handler that calls handle for one message after the other. It stops before a
// message that fails or depends on the commit of the earlier ones, which then begins the next batch.
func (in *instance) handleEach(
	tx *txn.Tx, batch []Message, early txscope.CommitEarly, handle func(*txn.Tx, Message) error,
) (int, error) {
	began := time.Now()
	steps := tx.Internal().Stepper.Steps(in.origin.Store(), early)
	for i := range batch {
		steps.Begin()
		err := in.protect(func() error { return handle(tx, batch[i]) })
		// A handler that was interrupted may have returned nil without finishing its message.
		err = cmp.Or(tx.Context().Err(), err)
		kept, more := steps.End(err != nil)
		switch {
		case !kept && i == 0:
			return 1, err
		case !kept:
			return i, nil
		case !more || time.Since(began) >= maxBatchTime:
			return i + 1, nil
		}
	}
	return len(batch), nil
}

// transact is update for a change that calls the user's code. It returns a *handlerError unless the
// store or other writers are at fault, so that neither ever counts against a message.
func (in *instance) transact(ctx context.Context, change func(*txn.Tx, *record) error) error {
	defer in.running.Store(0)
	defer in.stalled.Stop()
	db := observedDB{in.db, new(atomic.Bool)}
	// Giving up costs the place in the queue of reservations, so retries persist for longer.
	deadline := time.Now().Add(conflictTime + 4*in.pause)
	calls := 0
	var began time.Time
	err := in.update(ctx, db, func(tx *txn.Tx, r *record) error {
		began = time.Now()
		if calls >= maxConflicts && began.After(deadline) {
			return txscope.ErrContended
		}
		calls++
		db.failed.Store(false)
		in.attempts++
		in.stalled.Reset(in.patience())
		in.running.Store(in.attempts)
		return in.protect(func() error { return change(tx, r) })
	})
	if err == nil {
		in.slowest = max(in.slowest, time.Since(began))
		return nil
	}
	if err == errMoved || calls == 0 {
		return err
	}
	if fault.Is(err, txscope.ErrContended) || db.failed.Load() || ctx.Err() != nil {
		return fault.Contain(err) // The user's code may have replaced the store's error.
	}
	return newHandlerError(err)
}

// protect calls the user's code, and turns a panic into an error. Otherwise one message would crash
// every instance in turn, and with them the replicas of an embedded store.
func (in *instance) protect(call func() error) (err error) {
	defer func() {
		if value := recover(); value != nil {
			err = errors.New("panic: " + fault.Text(value))
			in.log.Error("the consumer's handler has panicked", "err", err, "stack", string(debug.Stack()))
		}
	}()
	return call()
}

// forHandler returns copies of messages, with the idempotency keys that a record gives them.
func (in *instance) forHandler(batch []Message, r *record) []Message {
	batch = cloneMessages(batch)
	for i := range batch {
		r.KeysFrom.Apply(&batch[i], in.id.name)
	}
	return batch
}

// cloneMessages returns a deep copy, so that a handler that modifies a message receives the original
// when it is called again. One allocation holds all bytes.
func cloneMessages(batch []Message) []Message {
	size := 0
	for i := range batch {
		size += len(batch[i].Key) + len(batch[i].Body)
	}
	buffer := make([]byte, 0, size)
	clone := func(b []byte) []byte {
		if len(b) == 0 {
			return slices.Clip(b)
		}
		buffer = append(buffer, b...)
		return slices.Clip(buffer[len(buffer)-len(b):])
	}
	batch = slices.Clone(batch)
	for i := range batch {
		m := &batch[i]
		m.Key, m.Body, m.Headers = clone(m.Key), clone(m.Body), slices.Clone(m.Headers)
	}
	return batch
}

// observedDB records whether a transaction's call has failed because of the store, and not because
// of the request. Update returns such errors and the handler's own alike. It is used by value, so
// that txscope.AddressOf finds the store in it.
type observedDB struct {
	model.DB
	failed *atomic.Bool
}

func (db observedDB) observe(err error) error {
	_, invalid := errors.AsType[*model.InvalidError](err)
	switch {
	case err == nil, errors.Is(err, model.ErrNotFound), errors.Is(err, model.ErrLeaseNotFound):
	case errors.Is(err, fault.ErrWrapperPanicked) && !errors.Is(err, once.ErrUncertain):
		// The message may have caused it, so it counts like a panic of the handler.
	case !invalid, errors.Is(err, model.ErrQuota), errors.Is(err, model.ErrUnsupported),
		errors.Is(err, model.ErrSessionEnded), errors.Is(err, once.ErrUncertain):
		db.failed.Store(true)
	}
	return err
}

// GetWith calls the DB and observes its error.
func (db observedDB) GetWith(ctx context.Context, key []byte, opts model.GetOptions) (model.GetResult, error) {
	result, err := db.DB.GetWith(ctx, key, opts)
	return result, db.observe(err)
}

// Range calls the DB and observes its error.
func (db observedDB) Range(ctx context.Context, opts model.RangeOptions) (model.RangeResult, error) {
	result, err := db.DB.Range(ctx, opts)
	if paging.Renewed(&opts) != 0 {
		return result, err // The handler never sees this error.
	}
	return result, db.observe(err)
}

// ReadStream calls the DB and observes its error, unless that is about the stream or the offset.
func (db observedDB) ReadStream(
	ctx context.Context, name string, opts model.StreamReadOptions,
) (model.StreamPage, error) {
	page, err := db.DB.ReadStream(ctx, name, opts)
	if _, removed := errors.AsType[*model.OffsetError](err); removed || errors.Is(err, model.ErrNoStream) {
		return page, err
	}
	return page, db.observe(err)
}

// Txn calls the DB and observes its error.
func (db observedDB) Txn(ctx context.Context, t model.Txn) (model.TxnResult, error) {
	result, err := db.DB.Txn(ctx, t)
	return result, db.observe(err)
}

// Grant calls the DB and observes its error.
func (db observedDB) Grant(ctx context.Context, ttl time.Duration) (model.LeaseID, error) {
	id, err := db.DB.Grant(ctx, ttl)
	return id, db.observe(err)
}
