package stream

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/consumerkeys"
	"github.com/ledgerkv/ledgerkv/internal/api/once"
	"github.com/ledgerkv/ledgerkv/internal/base/clock"
	"github.com/ledgerkv/ledgerkv/internal/base/fault"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/kv/txn"
)

// These follow consumerkeys.OfPeriodic in the key of a periodic job, and in the name of its temporary stream.
const (
	tickName      = "tick"
	tickClockName = "tick-clock"
)

// clockTrust is how long a reading of a clock is extrapolated, and how far clocks may differ without a warning.
const clockTrust = time.Minute

var (
	errClockUnknown = errors.New("stream: the store's clock has to be read")
	// errBadTick is permanent, because any guess could repeat a tick.
	errBadTick = fault.Permanent("stream: invalid record of a periodic job; delete the key")
	errBadJob  = fault.Permanent("stream: invalid periodic job")
)

// Periodic appends value(tick) to the stream at each tick of a schedule. Call it on every replica: all
// calls with the same name, in any process, together append each tick once. The name follows the rules
// for a consumer's name. value may be called more than once for a tick, and must not block.
//
// The first call with a name begins with the next tick. Of the ticks that were missed since, because no
// replica ran or the store was unavailable, only the latest is appended. Ticks are appended in ascending
// order, so calls with different schedules append the ticks of both, and those that they share once.
//
// A tick is due when both the local clock and that of the store's leader have reached it. Periodic reads
// the leader's clock through a temporary stream. If a quota or the length of the name rules that out, it
// logs a warning and uses the local clock. Between ticks it sends no requests.
//
// The last tick is kept in the key "@consumers/STREAM%periodic@NAME/tick". To remove a periodic job, stop
// its calls and delete that key.
//
// Periodic blocks until ctx ends or a permanent error occurs, as [Consume] does. A value that can't be
// encoded, and a tick that is not after the argument of Next, are permanent errors. It logs other errors
// to slog.Default, and retries. It returns nil if the schedule has no further tick.
func (s *Typed[T]) Periodic(
	ctx context.Context, db model.DB, name string, schedule Schedule,
	value func(tick time.Time) T, opts ...AppendOption,
) error {
	log := slog.With("stream", s.name, "periodic", name)
	err := consumerID{s.name, name}.validate()
	if interval, ok := schedule.(every); ok && interval <= 0 {
		err = errors.Join(err, invalid("schedule", "expected a positive interval, found %v", time.Duration(interval)))
	}
	if schedule == nil {
		err = errors.Join(err, invalid("schedule", "expected a schedule, found nil"))
	}
	if value == nil {
		err = errors.Join(err, invalid("value", "expected a function, found nil"))
	}
	for _, o := range opts {
		err = errors.Join(err, o.err)
	}
	if err != nil {
		log.Error("the periodic job did not start", "err", err) // A go statement discards the result.
		return err
	}
	p := &periodic{db: db, prefix: consumerkeys.OfPeriodic(s.name, name), schedule: schedule, log: log}
	p.enqueue = func(tx *txn.Tx, tick time.Time) { s.Append(tx, value(tick), opts...) }
	if embedded, ok := db.(closingDB); ok {
		err = embedded.WhileOpen(ctx, p.run)
	} else {
		err = p.run(ctx)
	}
	if err != nil && ctx.Err() == nil && !errors.Is(err, once.ErrClosed) {
		log.Error("the periodic job has stopped", "err", err)
	}
	return err
}

// periodic is one call of Periodic.
//
// A tick is appended once because the same transaction reads the last tick and stores the later one.
// So replicas need no election, and an uncertain commit can simply be tried again.
type periodic struct {
	db       model.DB
	prefix   string
	schedule Schedule
	enqueue  func(tx *txn.Tx, tick time.Time)
	log      *slog.Logger

	// The store's clock had reached stamp at the local time readAt.
	stamp, readAt time.Time
}

func (p *periodic) run(ctx context.Context) error {
	var pause time.Duration
	for {
		last, now, err := p.advance(ctx)
		if errors.Is(err, errClockUnknown) {
			err = p.readClock(ctx)
			if err == nil {
				continue
			}
		}
		var wake time.Time
		if err == nil {
			wake, err = p.wakeTime(last, now)
		}
		switch {
		case ctx.Err() != nil:
			return ctx.Err()
		case err != nil && (sessionEnded(p.db) || fault.IsPermanent(err)):
			return err
		case err != nil:
			pause = clock.Backoff{First: firstPause, Max: maxPause}.After(pause)
			p.log.Warn("the periodic job will retry", "in", pause, "err", err)
			err = clock.Sleep(ctx, pause)
		case wake.IsZero():
			p.log.Info("the periodic job's schedule has no further tick")
			return nil
		default:
			pause = 0
			err = sleepByBothClocks(ctx, wake.Sub(p.now()))
		}
		if err != nil {
			return err
		}
	}
}

// advance appends the latest tick that is due, if any. It returns the stored tick, and the time up to
// which no other is due.
func (p *periodic) advance(ctx context.Context) (last, now time.Time, err error) {
	key := []byte(p.prefix + tickName)
	err = txn.Update(ctx, p.db, func(tx *txn.Tx) error {
		item, err := tx.Get(key)
		first := errors.Is(err, model.ErrNotFound)
		if err != nil && !first {
			return err
		}
		now = p.now()
		tick := now
		if !first {
			if last.UnmarshalText(item.Value) != nil {
				return fmt.Errorf("%w: expected a time in key %q, found %.40q", errBadTick, key, item.Value)
			}
			tick, err = latestTick(p.schedule, last, now)
			if err != nil || tick.IsZero() {
				return err
			}
		}
		// A tick from a clock that is far ahead would suppress all ticks until then.
		if p.readAt.IsZero() || time.Since(p.readAt) > clockTrust {
			return errClockUnknown
		}
		last = tick
		tx.Put(key, tick.UTC().AppendFormat(nil, time.RFC3339Nano))
		if first {
			return nil
		}
		p.enqueue(tx, tick)
		if err := tx.Err(); err != nil {
			return fmt.Errorf("%w: %w", errBadJob, err)
		}
		return nil
	})
	return last, now, err
}

// wakeTime returns when the next tick may be due, or the zero time if there is none.
func (p *periodic) wakeTime(last, now time.Time) (time.Time, error) {
	if last.Sub(now) > clockTrust {
		p.log.Warn("the periodic job's last tick is in the future; correct the clocks, or delete its key",
			"tick", last, "key", p.prefix+tickName)
	}
	// If last is in the future, the key is still read at each tick, in case it gets deleted.
	if now.Before(last) {
		return nextTick(p.schedule, now)
	}
	return nextTick(p.schedule, last)
}

// now returns the earlier of the local clock and the store's, if that was ever read.
func (p *periodic) now() time.Time {
	local := time.Now()
	store := p.stamp.Add(local.Sub(p.readAt))
	if !p.readAt.IsZero() && store.Before(local) {
		return store.UTC()
	}
	return local.UTC()
}

// readClock has a message stamped in a temporary stream. It learns nothing if another replica deletes the
// stream first. That replica then knows the time, and appends the tick.
func (p *periodic) readClock(ctx context.Context) error {
	name := p.prefix + tickClockName
	appended, err := p.db.Txn(ctx, model.Do(model.Append(name, nil)))
	if errors.Is(err, model.ErrQuota) || errors.Is(err, model.ErrTooLarge) {
		p.log.Warn("the store's clock can't be read, so ticks are due by the local clock", "err", err)
		p.readAt = time.Now()
		p.stamp = p.readAt
		return nil
	} else if err != nil {
		return err
	}
	opts := model.StreamReadOptions{Offset: appended.Results[0].Offset, SkipRemoved: true}
	page, err := p.db.ReadStream(ctx, name, opts)
	if len(page.Messages) > 0 {
		p.readAt = time.Now()
		p.stamp = page.Messages[0].Time
	}
	_, deleteErr := p.db.Txn(ctx, model.Do(model.DeleteStream(name)))
	if errors.Is(err, model.ErrNoStream) {
		err = nil
	}
	if errors.Is(deleteErr, model.ErrNoStream) {
		deleteErr = nil
	}
	return errors.Join(err, deleteErr)
}

// sleepByBothClocks returns when d has passed by the monotonic clock or by the wall clock. The first
// stops while a machine is suspended, and the second can be set back.
func sleepByBothClocks(ctx context.Context, d time.Duration) error {
	began := time.Now()
	for {
		left := d - max(time.Since(began), time.Since(began.Round(0)))
		if left <= 0 {
			return nil
		}
		if err := clock.Sleep(ctx, min(left, clockTrust)); err != nil {
			return err
		}
	}
}
