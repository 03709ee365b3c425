package stream

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/keylog"
	"github.com/ledgerkv/ledgerkv/internal/api/session/once"
	"github.com/ledgerkv/ledgerkv/internal/api/streams/consumerkeys"
	"github.com/ledgerkv/ledgerkv/internal/base/clock"
	"github.com/ledgerkv/ledgerkv/internal/base/fault"
	"github.com/ledgerkv/ledgerkv/internal/base/logging"
	"github.com/ledgerkv/ledgerkv/kv/internal/tickmark"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/kv/stream/internal/tally"
	"github.com/ledgerkv/ledgerkv/kv/txn"
)

// tickClockName follows consumerkeys.OfPeriodic in the name of a periodic job's temporary stream.
const tickClockName = "tick-clock"

// clockTrust is how long a reading of a clock is extrapolated, and how far clocks may differ and count as right.
const clockTrust = time.Minute

// maxGaps is how many gaps a plan keeps. The earliest are dropped.
const maxGaps = 8

var (
	errClockUnknown = errors.New("stream: the store's clock has to be read")
	// errBadTick is permanent, because any guess could repeat a tick.
	errBadTick = fault.Permanent("stream: invalid record of a periodic job; delete the key")
	errBadJob  = fault.Permanent("stream: invalid periodic job")
)

// Periodic appends value(tick) to the stream at each tick of a schedule. Call it on every replica: all
// calls with the same name, in any process, together append each tick once. The name follows the rules
// for a consumer's name. value may be called more than once for a tick, and must not block.
// The tick is as the schedule returns it, usually in UTC. Convert it with [time.Time.In] before you take its date.
//
// A new job, or a changed schedule, begins with its next tick. Of the ticks that were missed, because no
// replica ran or the store was unavailable, only the latest is appended. Ticks are appended in ascending
// order, so calls with different schedules append the ticks of both, and those that they share once.
//
// A tick is due when both the local clock and that of the store's leader have reached it. Periodic reads
// the leader's clock through a temporary stream. If a quota or the length of the name rules that out, it
// logs a warning and uses the local clock. Between ticks it only keeps one watch open. While a tick is overdue by
// the local clock alone, it reads the leader's clock once a minute.
//
// If both clocks are set back to over a minute before the last tick, the job continues from the new time.
// It appends only ticks that it has passed over, as it does when clocks jump ahead, so none is repeated.
//
// The job's keys have the prefix "@consumers/STREAM%periodic@NAME/". To remove a periodic job, stop its
// calls and delete those keys.
//
// In a copy of a store, Periodic waits for [ResumeAll].
//
// Periodic blocks until ctx ends or a permanent error occurs, as [Consume] does. The drop of the store, a
// value that can't be encoded, and a tick that is not after the argument of Next, are permanent errors. It logs
// other errors to slog.Default, and retries. It returns nil if the schedule has no further tick.
func (s *Typed[T]) Periodic(
	ctx context.Context, db model.DB, name string, schedule Schedule,
	value func(tick time.Time) T, opts ...AppendOption,
) error {
	log := slog.With("stream", logging.Brief(s.name), "periodic", logging.Brief(name))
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
	embedded, closes := db.(closingDB)
	db = guarded(db, log)
	p := &periodic{db: db, prefix: consumerkeys.OfPeriodic(s.name, name), schedule: schedule, log: log}
	p.enqueue = func(tx *txn.Tx, id string, tick time.Time) {
		msg := s.withOptional(s.message(tx, value(tick), opts))
		if id != "" {
			msg = s.withHeader(msg, tickmark.Header, tickmark.Value(id, tick, s.name, msg.Body))
		}
		tx.AppendMessage(s.name, msg)
	}
	p.tally = tally.New(ctx, db, model.JobReport{Stream: s.name, Consumer: name, Periodic: true})
	defer p.tally.Close()
	if closes {
		err = embedded.WhileOpen(ctx, p.runWhileStoreLasts)
	} else {
		err = p.runWhileStoreLasts(ctx)
	}
	if err != nil && ctx.Err() == nil && !errors.Is(err, once.ErrClosed) {
		log.Error("the periodic job has stopped", keylog.Err(err))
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
	enqueue  func(tx *txn.Tx, id string, tick time.Time)
	log      *slog.Logger
	tally    *tally.Tally

	// tried is the tick that the last attempt of update has tried to append, or zero.
	tried time.Time
	// began is the local time of the call, and awaited is the tick for which it last slept.
	began, awaited time.Time
	// The store's clock had reached stamp at the local time readAt. stamp is zero if it could not be read.
	stamp, readAt time.Time
	// stalled is set if stamp is not the current time, but is left from a clock that was ahead.
	stalled bool
	// planRefused is set once the call has logged that it works without a plan.
	planRefused bool
}

func (p *periodic) run(ctx context.Context) error {
	if err := (&storePause{db: p.db, log: p.log}).await(ctx); err != nil {
		return err
	}
	p.began = time.Now()
	var pause time.Duration
	for {
		began := time.Now()
		last, now, err := p.advance(ctx)
		p.count(ctx, began, err)
		if errors.Is(err, errClockUnknown) {
			err = p.learnClock(ctx, last)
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
			p.log.Warn("the periodic job will retry", "in", pause, keylog.Err(err))
			err = clock.Sleep(ctx, pause)
		case wake.IsZero():
			p.log.Info("the periodic job's schedule has no further tick")
			return nil
		default:
			pause = 0
			p.awaited = wake
			err = sleepByBothClocks(ctx, p.sleepTime(wake))
		}
		if err != nil {
			return err
		}
	}
}

// count adds the tick of an advance that has ended with err to the metrics, if it had one.
func (p *periodic) count(ctx context.Context, began time.Time, err error) {
	switch {
	case p.tried.IsZero():
	case err == nil:
		p.tally.Add(tally.OK, 1, p.tried, began)
	case ctx.Err() != nil, errors.Is(err, once.ErrUncertain):
		p.tally.Add(tally.Interrupted, 1, p.tried, began)
	default:
		p.tally.Add(tally.Failed, 1, p.tried, began)
	}
	p.tried = time.Time{}
}

// advance appends the latest tick that is due, if any. It returns the stored tick, and the time up to
// which no other is due.
func (p *periodic) advance(ctx context.Context) (last, now time.Time, err error) {
	last, now, err = p.update(ctx, true)
	if errors.Is(err, fault.ErrWrapperPanicked) { // It is permanent, but no refusal of the plan.
		return last, now, err
	}
	full := errors.Is(err, model.ErrQuota)
	permanent := errors.Is(err, fault.ErrPermanent) && !errors.Is(err, errBadJob) && !errors.Is(err, errBadTick)
	if !full && !permanent && !errors.Is(err, model.ErrTooLarge) {
		return last, now, err
	}
	// A limit or right that refuses the plan must not stop the job, and the tick's key alone prevents repeats.
	refusal := err
	last, now, err = p.update(ctx, false)
	switch {
	case err != nil:
	case full && last.Sub(now) > clockTrust:
		err = refusal // A tick in a gap needs the plan, so it has to be retried.
	case !p.planRefused:
		p.planRefused = true
		p.log.Warn("the periodic job's plan can't be stored, so it may not follow a changed schedule or clock",
			"err", refusal)
	}
	return last, now, err
}

// update is the transaction of advance. Without the stored plan it knows no gaps, and so only moves forward.
func (p *periodic) update(ctx context.Context, withPlan bool) (last, now time.Time, err error) {
	key := []byte(p.prefix + consumerkeys.TickName)
	planKey := []byte(p.prefix + consumerkeys.PlanName)
	err = txn.Update(ctx, p.db, func(tx *txn.Tx) error {
		p.tried = time.Time{}
		var stored model.Item
		if withPlan {
			tx.Prefetch(key, planKey)
			stored, _ = tx.Get(planKey) // Any error but ErrNotFound fails tx.
		}
		item, err := tx.Get(key)
		first := errors.Is(err, model.ErrNotFound)
		if err != nil && !first {
			return err
		}
		now = p.now()
		old := consumerkeys.Plan{Mark: now, After: now, Gaps: []consumerkeys.Gap{{To: now}}}
		if !first {
			old, err = p.decodePlan(item, stored)
			if err != nil {
				return err
			}
		}
		plan, tick, err := p.replan(old, now)
		if err != nil {
			return err
		}
		if withPlan && plan.ID == "" {
			plan.ID = rand.Text()
		}
		last = plan.After
		moved := first || !last.Equal(old.After)
		// The local clock alone could make a tick early, and can't tell whether the last one was.
		if !p.knowsClock() && (moved || last.Sub(now) > clockTrust) {
			return errClockUnknown
		}
		if moved {
			tx.Put(key, plan.Mark.UTC().AppendFormat(nil, time.RFC3339Nano))
		}
		encoded, _ := json.Marshal(plan) // Only a year above 9999 fails, and the job works without a plan.
		if withPlan && !bytes.Equal(encoded, stored.Value) {
			tx.Put(planKey, encoded)
		}
		if last.Before(old.After) {
			tx.OnCommit(func(model.Revision) {
				p.log.Warn("the periodic job's last tick was in the future; it continues from now", "tick", old.After)
			})
		}
		if tick.IsZero() {
			return nil
		}
		p.tried = tick
		p.enqueue(tx, plan.ID, tick)
		if err := tx.Err(); err != nil {
			return fmt.Errorf("%w: %w", errBadJob, err)
		}
		return nil
	})
	return last, now, err
}

// decodePlan returns the stored plan. Release 0.5 stores no next tick, so its schedule counts as the same as this one,
// unless its last tick shows otherwise.
func (p *periodic) decodePlan(tick, stored model.Item) (consumerkeys.Plan, error) {
	plan, complete, err := consumerkeys.DecodePlan(tick, stored)
	if err != nil {
		return plan, fmt.Errorf("%w: %w", errBadTick, err)
	}
	if !complete && (plan.Last.IsZero() || mayTickAt(p.schedule, plan.Last)) {
		plan.Next, err = nextTick(p.schedule, plan.After)
	}
	return plan, err
}

// replan returns the plan at the time now, and the tick to append with it, if any.
func (p *periodic) replan(plan consumerkeys.Plan, now time.Time) (_ consumerkeys.Plan, tick time.Time, _ error) {
	plan = p.followClocks(plan, now)
	latest, err := latestTick(p.schedule, plan.After, now)
	if err != nil {
		return plan, tick, err
	}
	if !latest.IsZero() {
		plan.After = latest.UTC()
		unused := p.claim(&plan, plan.After)
		// A tick from before this call was missed only if the job was due by then. Otherwise the schedule has changed.
		duringCall := now.Sub(latest) <= time.Since(p.began)
		missed := !plan.Next.IsZero() && !latest.Before(plan.Next)
		if unused && (duringCall || missed) {
			tick = latest
			plan.Last = plan.After
		}
	}
	next, err := nextTick(p.schedule, plan.After)
	plan.Next = next.UTC()
	return plan, tick, err
}

// claim records a tick as used. It returns false if the tick may have been appended before.
func (p *periodic) claim(plan *consumerkeys.Plan, tick time.Time) bool {
	passed := consumerkeys.Gap{From: plan.Mark, To: tick}
	i := plan.GapAt(tick)
	switch {
	case i >= 0:
		passed.From = plan.Gaps[i].From
		plan.Gaps[i].From = tick
	case tick.After(plan.Mark):
		plan.Mark = tick
		i = len(plan.Gaps)
	default:
		return false
	}
	// Ordinary pauses between ticks must not displace the gap that a jump of the clocks has left.
	if tick.Sub(passed.From) > clockTrust && (passed.From.IsZero() || p.schedule.Next(passed.From.UTC()).Before(tick)) {
		plan.Gaps = slices.Insert(plan.Gaps, i, passed)
		plan.Gaps = plan.Gaps[max(0, len(plan.Gaps)-maxGaps):]
	}
	return true
}

// followClocks moves a plan back from the future, where it would suppress all ticks until then. It moves only into
// a gap: anywhere else the job has already run, so the clocks may be the ones that are wrong now.
func (p *periodic) followClocks(plan consumerkeys.Plan, now time.Time) consumerkeys.Plan {
	to := now
	if late := now.Sub(p.awaited); late >= 0 && late < clockTrust {
		to = p.awaited.Add(-time.Nanosecond).UTC() // The tick that has woken this call is still due.
	}
	if p.isFuture(plan.After) && plan.GapAt(to) >= 0 {
		plan.After = to
	}
	return plan
}

// wakeTime returns when the next tick may be due, or the zero time if there is none.
func (p *periodic) wakeTime(last, now time.Time) (time.Time, error) {
	if last.Sub(now) > clockTrust {
		p.log.Warn("the periodic job's last tick is in the future; correct the clocks, or delete its key",
			"tick", last, "key", p.prefix+consumerkeys.TickName)
	}
	// If last is in the future, the key is still read at each tick, in case it can be moved back.
	if now.Before(last) {
		return nextTick(p.schedule, now)
	}
	return nextTick(p.schedule, last)
}

// sleepTime returns how long to sleep for a tick. A store's clock that is far behind can be corrected at any time,
// and only a new reading shows that. So the sleep is short once the local clock has passed the tick.
func (p *periodic) sleepTime(tick time.Time) time.Duration {
	left := tick.Sub(p.now())
	if local := max(time.Until(tick), 0); left-local > clockTrust {
		return local + clockTrust
	}
	return left
}

// knowsClock reports whether the last result of readClock still holds.
func (p *periodic) knowsClock() bool {
	return !p.readAt.IsZero() && time.Since(p.readAt) < clockTrust && !clockWasSet(p.readAt)
}

// storeTime returns the time by the store's clock, if that is known.
func (p *periodic) storeTime() (_ time.Time, known bool) {
	return p.stamp.Add(time.Since(p.readAt)), p.knowsClock() && !p.stamp.IsZero()
}

// now returns the earlier of the local clock and the store's, if that is known.
func (p *periodic) now() time.Time {
	local := time.Now()
	if store, known := p.storeTime(); known && store.Before(local) {
		return store.UTC()
	}
	return local.UTC()
}

// isFuture reports whether t is far ahead of both clocks. If one sufficed, a slow clock would append old ticks.
// The local clock has to do while the store's is stalled, which shows that a clock was set back.
func (p *periodic) isFuture(t time.Time) bool {
	store, known := p.storeTime()
	return known && (p.stalled || t.Sub(store) > clockTrust) && time.Until(t) > clockTrust
}

// learnClock reads the store's clock. If only the local clock puts the last tick in the future, it reads twice: a log's
// time never decreases, so it stands still after the store's clock was set back.
func (p *periodic) learnClock(ctx context.Context, last time.Time) error {
	p.stalled = false
	if err := p.readClock(ctx); err != nil {
		return err
	}
	if _, known := p.storeTime(); !known || time.Until(last) <= clockTrust || p.isFuture(last) {
		return nil
	}
	first := p.stamp
	p.readAt = time.Time{}
	err := clock.Sleep(ctx, time.Second)
	for err == nil && p.readAt.IsZero() {
		err = p.readClock(ctx)
	}
	p.stalled = err == nil && p.stamp.Equal(first)
	return err
}

// readClock has a message stamped in a temporary stream. It learns nothing if another replica deletes the
// stream first. That replica then knows the time, and appends the tick.
func (p *periodic) readClock(ctx context.Context) error {
	name := p.prefix + tickClockName
	appended, err := p.db.Txn(ctx, model.Do(model.Append(name, nil)))
	if errors.Is(err, model.ErrQuota) || errors.Is(err, model.ErrTooLarge) {
		p.log.Warn("the store's clock can't be read, so ticks are due by the local clock", "err", err)
		p.readAt = time.Now()
		p.stamp = time.Time{}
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

// clockWasSet reports whether the wall clock has jumped since t, a result of time.Now.
func clockWasSet(t time.Time) bool {
	return (time.Since(t) - time.Since(t.Round(0))).Abs() > clockTrust
}

// sleepByBothClocks returns when d has passed by the monotonic clock or by the wall clock. The first
// stops while a machine is suspended, and the second can be set back. It returns early after a jump of
// the wall clock, since another tick may then be next.
func sleepByBothClocks(ctx context.Context, d time.Duration) error {
	began := time.Now()
	for {
		left := d - max(time.Since(began), time.Since(began.Round(0)))
		if left <= 0 || clockWasSet(began) {
			return nil
		}
		if err := clock.Sleep(ctx, min(left, clockTrust)); err != nil {
			return err
		}
	}
}
