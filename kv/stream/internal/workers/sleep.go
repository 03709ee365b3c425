package workers

import (
	"context"
	"errors"
	"strconv"
	"sync"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/kvop"
	"github.com/ledgerkv/ledgerkv/internal/api/session/once"
	"github.com/ledgerkv/ledgerkv/internal/api/streams/openbatch"
	"github.com/ledgerkv/ledgerkv/internal/base/clock"
	"github.com/ledgerkv/ledgerkv/internal/base/fault"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// An instance sleeps only during a lull, which it reads from the store. A job that another instance holds is no lull,
// so the instances that would take it over after a crash are awake.

const (
	// wakeLead is how long before a job is due a lull ends, so that the job does not wait for a start.
	wakeLead = 2 * time.Second
	// An idle instance looks for a lull with pauses that grow from firstLullPause to maxLullPause.
	firstLullPause = 100 * time.Millisecond
	maxLullPause   = 10 * time.Second
)

// ErrDeleted ends a sleeping instance. A start would create the consumer again, and repeat its jobs.
var ErrDeleted = fault.Permanent("it was deleted while the instance was asleep")

// lull describes a consumer that has nothing to do as of a revision.
type lull struct {
	revision model.Revision
	// generation and offset locate the stream's next message.
	generation, offset uint64
	// until is when the first parked job is almost due, or zero if there is none.
	until time.Time
}

// findLull returns nil if the consumer needs an instance, or if a restore has lost the revision seen.
func (c Consumer) findLull(ctx context.Context, seen model.Revision) (*lull, error) {
	first := func(dir string) model.Op {
		return model.Range(model.RangeOptions{Prefix: c.Keys.key(dir), KeysOnly: true, Limit: 1})
	}
	read, err := c.DB.Txn(ctx, model.If(kvop.StreamSeen(c.Stream, seen)).
		Then(model.Get(c.Keys.key(recordName)), first(dueDir), first(hurryDir)))
	switch {
	case errors.Is(err, model.ErrRestored):
		return nil, nil
	case err != nil, !read.Succeeded:
		return nil, err
	case !read.Results[0].Found:
		return nil, ErrDeleted
	}
	r, err := decodeRecord(read.Results[0].Item)
	switch {
	case errors.Is(err, errDeleting):
		return nil, ErrDeleted
	case err != nil:
		return nil, err
	case r.Work == nil, r.Work.Reset:
		return nil, nil // A scheduler has yet to take the record over.
	case r.Error != "":
		return nil, nil // Only a scheduler clears the error, which raises an alert.
	case len(read.Results[2].Range.Items) > 0:
		return nil, nil // A scheduler has yet to make a job due.
	}
	l := &lull{revision: read.Revision, generation: r.Generation, offset: *r.Offset}
	if due := read.Results[1].Range.Items; len(due) > 0 {
		l.until = c.Keys.dueAt(due[0].Key).Add(-wakeLead)
		if !time.Now().Before(l.until) {
			return nil, nil
		}
	}
	info, err := c.streamInfo(ctx)
	replaced := l.generation != 0 && l.generation != info.Generation
	if err != nil || replaced || info.Next != l.offset {
		return nil, err
	}
	canceled, err := view{Consumer: c, revision: l.revision}.cancellations(ctx)
	if err != nil {
		return nil, err
	}
	for _, o := range canceled {
		if !o.Accepted { // An accepted order only waits for its job's turn.
			return nil, nil
		}
	}
	return l, nil
}

// dueAt returns the time in a key of dueDir. A damaged key is due, so that a scheduler reports it.
func (k Keys) dueAt(key []byte) time.Time {
	name := key[len(k)+len(dueDir):]
	at, err := strconv.ParseInt(string(name[:min(len(name), numberBytes)]), 16, 64)
	if err != nil {
		at = 0
	}
	return time.UnixMicro(at)
}

// offerLulls sends the lulls that it finds once the executor's claims have not changed for SleepAfter.
func (e *executor) offerLulls(ctx context.Context, to chan<- *lull) {
	var pause time.Duration
	for wait := e.SleepAfter; clock.Sleep(ctx, wait) == nil; {
		idle := time.Since(e.joined) - time.Duration(e.delivered.Load())
		if idle < e.SleepAfter {
			wait = e.SleepAfter - idle
			pause = 0
			continue
		}
		// After an error the instance stays awake. If the error matters, the executor or the scheduler meets it too.
		if l, _ := e.findLull(ctx, 0); l != nil {
			select {
			case to <- l:
			case <-ctx.Done():
			}
		}
		pause = clock.Backoff{First: firstLullPause, Max: maxLullPause}.After(pause)
		wait = pause
	}
}

// sleep blocks until a lull has ended, and writes nothing. It fails if ctx ends or an error is permanent.
//
// Other errors don't wake the instance: it could not work without the store, and would write for each start.
// It reads the lull again instead, so it finds a job even if it can't wait for one.
func (in *instance) sleep(ctx context.Context, l *lull) error {
	in.Log.Debug("the instance is asleep")
	for failures := 0; ; {
		began := time.Now()
		waitErr := in.awaitChange(ctx, l)
		if fault.IsPermanent(waitErr) {
			return waitErr
		}
		next, err := in.findLull(ctx, l.revision)
		switch {
		case ctx.Err() != nil:
			return ctx.Err()
		case fault.IsPermanent(err):
			return err
		case err != nil:
		case next == nil:
			in.Log.Debug("the instance wakes")
			return nil
		default:
			l = next
			err = waitErr
		}
		if err == nil || time.Since(began) > time.Minute {
			failures = 0
			continue
		}
		if failures%warnEveryFailures == warnEveryFailures-1 {
			in.Log.Warn("the sleeping instance keeps failing to wait for jobs", "err", err)
		}
		_ = once.Pause(ctx, failures) // The next wait notices the end of ctx.
		failures++
	}
}

// awaitChange blocks until a lull may have ended: by a change of the consumer's keys, by a message, or by time.
func (c Consumer) awaitChange(ctx context.Context, l *lull) error {
	waits := []func(context.Context, *lull) error{c.awaitKeys, c.awaitMessage, awaitDue}
	var tasks sync.WaitGroup
	defer tasks.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	ended := make(chan error, len(waits))
	for _, wait := range waits {
		tasks.Go(func() { ended <- wait(ctx, l) })
	}
	return <-ended
}

func (c Consumer) awaitKeys(ctx context.Context, l *lull) error {
	opts := model.WatchOptions{Prefix: c.Keys.key(""), Revision: l.revision + 1, FailIfBehind: true}
	for _, err := range c.DB.Watch(ctx, opts) {
		return err
	}
	return ctx.Err()
}

func (c Consumer) awaitMessage(ctx context.Context, l *lull) error {
	_, err := c.DB.ReadStream(openbatch.Unrelated(ctx), c.Stream, model.StreamReadOptions{
		Offset: l.offset, Generation: l.generation, Seen: l.revision, Limit: 1, Wait: readWait,
		Level: model.AtLeastRevision(l.revision),
	})
	return err
}

// awaitDue waits in steps, because a timer misses a suspend and a step of the wall clock.
func awaitDue(ctx context.Context, l *lull) error {
	if l.until.IsZero() {
		<-ctx.Done()
		return ctx.Err()
	}
	for time.Now().Before(l.until) {
		if err := clock.Sleep(ctx, min(time.Until(l.until), longestSleep)); err != nil {
			return err
		}
	}
	return nil
}
