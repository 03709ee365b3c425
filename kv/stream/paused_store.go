package stream

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/keylog"
	"github.com/ledgerkv/ledgerkv/internal/api/session/once"
	"github.com/ledgerkv/ledgerkv/internal/api/streams/consumerkeys"
	"github.com/ledgerkv/ledgerkv/internal/base/fault"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/kv/txn"
)

// warnEveryFailures is how many failures in a row lead to one warning while a call waits for its store.
const warnEveryFailures = 10

// ResumeAll starts the workers, consumers and periodic jobs of a paused store, and reports whether it was paused.
// Workers that [Pause] has paused stay so.
//
// A store begins paused if it could repeat the jobs of its source: a copy under another name, a store of a rehearsal,
// and one of a restored cluster, until that has taken its source's archive over. Calls of [Consume], [Typed.Work] and
// [Typed.Periodic] wait until it is resumed. They write nothing, except that a new consumer with StartAtEnd records
// where it starts.
func ResumeAll(ctx context.Context, db model.DB) (wasPaused bool, _ error) {
	key := []byte(consumerkeys.StorePausedKey)
	err := txn.Update(ctx, db, func(tx *txn.Tx) error {
		_, err := tx.Get(key) // Any error but ErrNotFound fails tx.
		wasPaused = err == nil
		if wasPaused {
			tx.Delete(key)
		}
		return nil
	})
	return wasPaused && err == nil, err
}

// storePause holds back a call of Consume, Work or Periodic while its store is paused.
//
// One wait at the start is enough: a store is paused only from its first moment on, and a DB stays with the store that
// it has first read from.
type storePause struct {
	db  model.DB
	log *slog.Logger
	// consumer and startAtEnd are zero for a periodic job.
	consumer   consumerID
	startAtEnd bool

	logged bool
}

// await blocks until the store is not paused. It fails if ctx ends or an error is permanent.
func (p *storePause) await(ctx context.Context) error {
	for failures := 0; ctx.Err() == nil; {
		began := time.Now()
		paused, revision, err := consumerkeys.StorePaused(ctx, p.db)
		if err == nil && !paused {
			return nil
		}
		if err == nil {
			err = p.awaitChange(ctx, revision)
		}
		switch {
		case err == nil, ctx.Err() != nil:
			continue
		case fault.IsPermanent(err), sessionEnded(p.db):
			return err
		case time.Since(began) > time.Minute:
			failures = 0
		}
		if failures%warnEveryFailures == warnEveryFailures-1 {
			p.log.Warn("the call keeps failing to read whether its store is paused", keylog.Err(err))
		}
		_ = once.Pause(ctx, failures) // The loop notices the end of ctx.
		failures++
	}
	return ctx.Err()
}

// awaitChange blocks until the pause, which was seen at a revision, may have ended.
func (p *storePause) awaitChange(ctx context.Context, seen model.Revision) error {
	if !p.logged {
		p.logged = true
		p.log.Warn("the store was restored or copied, and is paused; " +
			`to run its jobs, use "ledgerkv stream resume --all" or stream.ResumeAll`)
	}
	// A full quota must not keep the call from seeing the end of the pause. The consumer is then created later.
	if err := p.createConsumer(ctx); err != nil && !errors.Is(err, model.ErrQuota) {
		return err
	}
	for _, err := range p.db.Watch(ctx, model.WatchOptions{
		From: []byte(consumerkeys.StorePausedKey), To: []byte(consumerkeys.AfterStorePausedKey),
		Revision: seen + 1, FailIfBehind: true,
	}) {
		return err
	}
	return ctx.Err()
}

// createConsumer records the position of a new consumer with StartAtEnd, which would otherwise miss the messages that
// are appended during the pause. Any other starts at the first message that retention has left by the end of it.
func (p *storePause) createConsumer(ctx context.Context) error {
	if !p.startAtEnd {
		return nil
	}
	return txn.Update(ctx, p.db, func(tx *txn.Tx) error {
		if _, err := tx.Get(p.consumer.recordKey()); !errors.Is(err, model.ErrNotFound) {
			return err
		}
		info, err := streamInfo(ctx, p.db, p.consumer.stream)
		if err != nil {
			return err
		}
		p.consumer.put(tx, newRecord(position{info.Generation, info.Next}))
		return nil
	})
}
