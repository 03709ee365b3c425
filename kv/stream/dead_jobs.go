package stream

import (
	"context"
	"iter"
	"time"

	"github.com/ledgerkv/ledgerkv/kv/model"
)

// DeadJob is a dead letter: a message on which workers have given up. The consumer keeps it, whatever
// the stream's retention, until it is resent or discarded.
type DeadJob struct {
	// ID identifies the dead letter within its consumer.
	ID       uint64
	Message  Message
	Attempts int
	// Error and Time describe the last failure. Error has at most 1 KiB.
	Error string
	Time  time.Time
}

// DeadLetters yields the dead letters of a consumer's workers, by ascending ID. They may be resent or
// discarded during the iteration. An error, such as ErrNoConsumer, ends the sequence.
func DeadLetters(ctx context.Context, db model.DB, stream, name string) iter.Seq2[DeadJob, error] {
	return func(yield func(DeadJob, error) bool) {
		id := consumerID{stream, name}
		if err := id.mustExist(ctx, db); err != nil {
			yield(DeadJob{}, err)
			return
		}
		for dead, err := range id.workers(db).DeadLetters(ctx) {
			if !yield(DeadJob(dead), err) {
				return
			}
		}
	}
}

// Resend hands the dead letters with the given IDs to the consumer's workers again, starting with
// attempt 1. Other consumers don't see them again. If an ID has no dead letter, Resend resends the
// others and fails with model.ErrNotFound. After another error, some may have been resent.
func Resend(ctx context.Context, db model.DB, stream, name string, ids ...uint64) error {
	id := consumerID{stream, name}
	if err := id.mustExist(ctx, db); err != nil {
		return err
	}
	return id.workers(db).Resend(ctx, ids)
}

// ResendAll is [Resend] for all dead letters that exist when it is called. It returns how many it has resent, also with
// an error. If progress is not nil, ResendAll calls it now and then with the number so far.
func ResendAll(ctx context.Context, db model.DB, stream, name string, progress func(resent int)) (int, error) {
	id := consumerID{stream, name}
	if err := id.mustExist(ctx, db); err != nil {
		return 0, err
	}
	if progress == nil {
		progress = func(int) {}
	}
	return id.workers(db).ResendAll(ctx, progress)
}

// Discard deletes the dead letters with the given IDs. It fails as Resend does.
func Discard(ctx context.Context, db model.DB, stream, name string, ids ...uint64) error {
	id := consumerID{stream, name}
	if err := id.mustExist(ctx, db); err != nil {
		return err
	}
	return id.workers(db).Discard(ctx, ids)
}
