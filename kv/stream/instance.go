package stream

import (
	"context"
	"errors"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/keylog"
	"github.com/ledgerkv/ledgerkv/internal/api/kvop"
	"github.com/ledgerkv/ledgerkv/internal/api/streams/openbatch"
	"github.com/ledgerkv/ledgerkv/internal/base/clock"
	"github.com/ledgerkv/ledgerkv/internal/base/fault"
	"github.com/ledgerkv/ledgerkv/kv/coord"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/kv/txn"
)

// The pause after a failure doubles from firstPause to maxPause.
const (
	firstPause = 100 * time.Millisecond
	maxPause   = 5 * time.Second
)

// errMoved means that the stored position is not the instance's: the consumer was reset, a commit
// with an unknown outcome has taken effect, or a restore has lost what the instance has read.
var errMoved = errors.New("stream: the consumer's offset has changed")

// instance is a consumer while it is active. One goroutine owns it.
//
// Exactly-once processing rests on one rule, not on the election: a transaction reads the stored
// position, checks that it is that of its first message, and writes the next one. The election only
// keeps instances from competing.
type instance struct {
	*turn

	// record is the stored one, as last read or written at the revision recordAt.
	record   record
	recordAt model.Revision
	// seen is the revision at which the current page was read, or the record if there is no page yet.
	seen model.Revision
	// origin has the store from which the pages come.
	origin openbatch.Origin
	// starting is set from the creation of a consumer at the first message until its first read.
	starting bool
	// batchSize is halved when a batch fails, and grows while batches commit.
	batchSize int
	// Messages below these offsets are handled alone: those of a batch that failed as a whole,
	// and those that need a trial.
	aloneBelow, suspectBelow uint64
	// attempts counts the transactions that have called the user's code, and failures those that have
	// failed at the current position.
	attempts uint64
	failures int
	// pause is the last pause, or 0 if the consumer has made progress since.
	pause time.Duration
}

// run consumes until ctx ends, and then returns nil, or until an error is permanent or the
// instance yields to a standby.
func (in *instance) run(ctx context.Context) error {
	for {
		err := in.load(ctx)
		if err == nil {
			err = in.follow(ctx)
		}
		if ctx.Err() != nil {
			return nil
		}
		if err == errMoved {
			continue
		}
		in.recordError(ctx, err)
		if in.permanent(err) {
			return err
		}
		earlier := min(max(in.record.Failures-1, 0), maxDoublings) // Other instances may have failed too.
		in.pause = clock.Backoff{First: firstPause << earlier, Max: maxPause}.After(in.pause)
		in.log.Warn("the consumer will retry", "offset", in.record.Offset, "in", in.pause, keylog.Err(err))
		if clock.Sleep(ctx, in.pause) != nil {
			return nil
		}
		if _, fromHandler := errors.AsType[*handlerError](err); fromHandler {
			in.failures++
			if in.shouldYield(ctx) {
				return lostTurn(errHandlerFailing)
			}
		}
	}
}

func (in *instance) permanent(err error) bool {
	if sessionEnded(in.db) {
		return true
	}
	_, fromHandler := errors.AsType[*handlerError](err)
	return !fromHandler && fault.IsPermanent(err)
}

// sessionEnded reports whether db is a session that has ended.
func sessionEnded(db model.DB) bool {
	session, ok := db.(*coord.Session)
	return ok && session.Err() != nil
}

// load reads the consumer's record, which it creates if necessary.
func (in *instance) load(ctx context.Context) error {
	in.seen = 0
	return txn.Update(ctx, in.db, func(tx *txn.Tx) error {
		r, err := in.id.get(tx)
		missing := errors.Is(err, model.ErrNotFound)
		if missing {
			info, err := streamInfo(ctx, in.db, in.id.stream)
			if err != nil {
				return err
			}
			r = newRecord(position{info.Generation, info.First})
			if in.opts.StartAtEnd {
				r.Offset = info.Next
			}
		} else if err != nil {
			return err
		}
		stored := r
		if err := in.takeOver(tx, &r); err != nil {
			return err
		}
		if missing || r != stored {
			in.store(tx, r)
		}
		tx.OnCommit(func(revision model.Revision) {
			in.seen = revision
			in.setRecord(r, revision)
			in.starting = in.starting || (missing && r.Generation != 0 && !in.opts.StartAtEnd)
		})
		return nil
	})
}

func (in *instance) setRecord(r record, revision model.Revision) {
	if r.position != in.record.position {
		in.starting, in.pause = false, 0
		in.failures = 0
	}
	if r.Offset < in.record.Offset {
		in.aloneBelow = 0
		in.suspectBelow = 0
	}
	in.record = r
	in.recordAt = revision
}

// store writes the record, on the condition that the instance is still the active one, and that what
// it has read still exists.
func (in *instance) store(tx *txn.Tx, r record) {
	tx.Require(coord.Fence(tx.Context()), kvop.StreamSeen(in.id.stream, in.seen))
	in.id.put(tx, r)
}

// update runs change in a transaction on db, and stores the record if that has changed it. It fails
// with errMoved unless the consumer is where the instance has last seen it.
func (in *instance) update(ctx context.Context, db model.DB, change func(*txn.Tx, *record) error) error {
	err := txn.Update(ctx, db, func(tx *txn.Tx) error {
		stored, err := in.id.get(tx)
		if errors.Is(err, model.ErrNotFound) || (err == nil && stored.position != in.record.position) {
			return errMoved
		} else if err != nil {
			return err
		}
		r := stored
		if err := change(tx, &r); err != nil {
			return err
		}
		if r != stored {
			in.store(tx, r)
		}
		tx.OnCommit(func(revision model.Revision) { in.setRecord(r, revision) })
		return nil
	})
	if fault.Is(err, txn.ErrConditionFailed) {
		if r, err := db.Txn(ctx, model.If(kvop.StreamSeen(in.id.stream, in.seen))); err == nil && !r.Succeeded {
			return errMoved
		}
	}
	return err
}

// follow handles the messages from the consumer's position on. It always returns an error.
func (in *instance) follow(ctx context.Context) error {
	for page, err := range in.readAhead(ctx) {
		if gap, ok := errors.AsType[*GapError](err); ok {
			return in.passGap(ctx, gap)
		}
		in.starting, in.seen = false, max(in.seen, page.revision)
		switch {
		case errors.Is(err, model.ErrRestored):
			err = errMoved
		case err != nil:
		case len(page.messages) == 0:
			// This clears an obsolete error, and binds the consumer to a new stream.
			err = in.update(ctx, in.db, func(_ *txn.Tx, r *record) error {
				r.moveTo(position{page.generation, r.Offset})
				return nil
			})
			if err == nil {
				in.pause = 0
			}
		default:
			err = in.handlePage(ctx, page)
		}
		if err != nil {
			return err
		}
	}
	return ctx.Err()
}

// passGap moves the consumer past a gap and returns errMoved, if the options allow that.
func (in *instance) passGap(ctx context.Context, gap *GapError) error {
	// A consumer that was to start at the first message loses nothing if retention was faster.
	starting := in.starting && !gap.Deleted
	if in.opts.OnGap == nil && !starting {
		return gap
	}
	err := in.transact(ctx, func(tx *txn.Tx, r *record) error {
		r.moveTo(gap.end)
		if starting {
			return nil
		}
		r.Skipped += gap.To - gap.From
		return in.opts.OnGap(tx, gap)
	})
	if err != nil {
		return err
	}
	in.starting = starting
	if !starting {
		in.log.Warn("the consumer has moved past a gap", "err", gap)
	}
	return errMoved
}

// recordError shows an error in the consumer's record, if the store can be written.
func (in *instance) recordError(ctx context.Context, cause error) {
	_, fromHandler := errors.AsType[*handlerError](cause)
	_ = in.update(ctx, in.db, func(_ *txn.Tx, r *record) error { // The caller logs cause in any case.
		r.fail(cause)
		if fromHandler {
			r.Failures++
		}
		return nil
	})
}
