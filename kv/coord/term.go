package coord

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/limits/kvlimit"
	"github.com/ledgerkv/ledgerkv/internal/api/session/once"
	"github.com/ledgerkv/ledgerkv/internal/api/txscope"
	"github.com/ledgerkv/ledgerkv/internal/base/clock"
	"github.com/ledgerkv/ledgerkv/internal/base/fault"
	"github.com/ledgerkv/ledgerkv/internal/base/outcome"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// resignTimeout is how long a candidate tries to give up its place.
const resignTimeout = 2 * time.Second

// stopTime returns how long after the deletion of its key a leader with this TTL is certain to have
// been canceled. It allows for clocks whose speeds differ by a tenth.
func stopTime(ttl time.Duration) time.Duration { return ttl + ttl/10 }

// term is one turn of a candidate as the leader.
//
// Being first in the queue is not enough to start, because the previous leader may not know yet that
// its key is gone. Two rules keep leaders apart:
//
//   - A leader is canceled one TTL after the start of the last read that found its key.
//   - A leader writes a marker without a lease before it starts, and deletes it when its function has
//     returned. A successor that finds the marker waits until it is deleted, or for that TTL.
type term struct {
	*candidate
	queue queue
	place place
	// marker is the value of this term's marker: its token and TTL. It is nil until the write begins.
	marker []byte
}

// unchanged returns a comparison that holds until the place's key is deleted or overwritten.
func (p place) unchanged() model.Compare {
	return model.ModRevision(bytes.Clone(p.key)).Equals(p.created)
}

func (t *term) markerKey() []byte { return t.queue.prefix.Marker() }

// awaitTurn joins the queue and blocks until the place is the first. Unlike queue.enter, it leaves the
// place behind after an error, because resign removes it with the session.
func (t *term) awaitTurn(ctx context.Context) (err error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	session := t.queue.session
	defer context.AfterFunc(session.alive, func() { cancel(session.Err()) })()
	if t.place, err = t.queue.join(ctx, t.value); err != nil {
		return cause(ctx, err)
	}
	return t.queue.await(ctx, t.place)
}

// serve calls the leader's function once the previous leader has stopped. It returns why the
// leadership was lost, or nil if the function returned before that. REQUIRES: the place is the first.
func (t *term) serve(ctx context.Context) error {
	var monitor sync.WaitGroup
	defer monitor.Wait()
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	lose := func(reason error) { cancel(fmt.Errorf("%w: %w", ErrLeadershipLost, reason)) }
	session := t.queue.session
	defer context.AfterFunc(session.alive, func() { lose(session.Err()) })()

	if err := t.awaitPredecessor(ctx); err != nil {
		return cause(ctx, err)
	}
	until := clock.System().Now() + t.ttl
	if err := t.writeMarker(ctx); err != nil {
		return cause(ctx, err)
	}
	if clock.System().Now() >= until {
		lose(errUnconfirmed)
	}
	if ctx.Err() == nil {
		monitor.Go(func() { t.queue.monitor(ctx, t.place, until, lose) })
		t.lead(txscope.WithFence(ctx, t.place.unchanged), t.place.created)
	}
	return context.Cause(ctx)
}

// awaitPredecessor blocks until the previous leader has returned, or must have been canceled.
func (t *term) awaitPredecessor(ctx context.Context) error {
	marker, revision, err := t.queue.read(ctx, t.markerKey())
	if err != nil || marker.Key == nil || (t.lastMarker != nil && bytes.Equal(marker.Value, t.lastMarker)) {
		return err
	}
	ttl, err := parseMarker(marker)
	if err != nil {
		return err
	}
	return t.queue.awaitMarker(ctx, revision, ttl)
}

// awaitMarker blocks until the marker that exists at a revision is deleted, or the leader that wrote
// it with this TTL must have been canceled.
func (q queue) awaitMarker(ctx context.Context, revision model.Revision, ttl time.Duration) error {
	key := q.prefix.Marker()
	wait, cancel := context.WithTimeout(ctx, stopTime(ttl))
	defer cancel()
	for attempt := 0; wait.Err() == nil; attempt++ {
		_, _ = q.awaitDelete(wait, key, revision) // The read decides, however the watch ends.
		if marker, at, err := q.read(wait, key); err == nil {
			revision = at
			if marker.Key == nil {
				break
			}
		}
		_ = once.Pause(wait, attempt)
	}
	return ctx.Err()
}

// parseMarker returns the TTL of the leader that wrote a marker.
func parseMarker(marker model.Item) (time.Duration, error) {
	_, text, _ := bytes.Cut(marker.Value, []byte(" "))
	ttl, err := time.ParseDuration(string(text))
	if err != nil || ttl < kvlimit.MinLeaseTTL || ttl > maxLeaderTTL {
		return 0, fault.Permanent(fmt.Sprintf(
			"coord: expected a leader's token and TTL in key %.256q, found %.40q; delete the key or use another name",
			marker.Key, marker.Value))
	}
	return ttl, nil
}

var (
	errKeyChanged  = errors.New("its key was deleted or overwritten")
	errUnconfirmed = errors.New("the store did not confirm it within the TTL")
)

func (t *term) writeMarker(ctx context.Context) error {
	t.marker = fmt.Appendf(nil, "%d %v", t.place.created, t.ttl)
	t.lastMarker = t.marker
	r, err := t.queue.session.Txn(ctx, model.If(t.place.unchanged()).Then(model.Put(t.markerKey(), t.marker)))
	if err == nil && !r.Succeeded {
		err = fmt.Errorf("%w: %w", ErrLeadershipLost, errKeyChanged)
	}
	return err
}

// monitor confirms a place every third of the TTL, and calls lose when it is gone or has not
// been confirmed in time. until is when the last confirmation expires.
func (q queue) monitor(ctx context.Context, p place, until time.Duration, lose func(reason error)) {
	ttl := q.session.ttl
	now := clock.System().Now
	expiry := time.AfterFunc(until-now(), func() { lose(errUnconfirmed) })
	defer expiry.Stop()
	for ctx.Err() == nil {
		began := now()
		if began >= until { // Timers don't count the time for which the machine was suspended.
			lose(errUnconfirmed)
			return
		}
		round, cancel := context.WithTimeout(ctx, ttl/3)
		item, revision, err := q.read(round, p.key)
		switch {
		case err != nil:
		case item.ModRevision != p.created:
			lose(errKeyChanged)
		default:
			until = began + ttl
			expiry.Reset(until - now())
			_, err = q.awaitDelete(round, p.key, revision)
		}
		if fault.IsPermanent(err) {
			lose(err)
		}
		if err != nil {
			_ = clock.Sleep(round, ttl/20)
		}
		cancel()
	}
}

// read reads a key linearizably, and returns the store's revision. A missing key is the zero Item.
func (q queue) read(ctx context.Context, key []byte) (model.Item, model.Revision, error) {
	r, err := q.session.Store.Range(ctx, model.RangeOptions{From: key, To: append(bytes.Clone(key), 0)})
	if err != nil || len(r.Items) == 0 {
		return model.Item{}, r.Revision, err
	}
	return r.Items[0], r.Revision, nil
}

// resign deletes the marker and ends the session, even if ctx has ended. If the store is
// unreachable, the lease expires and the successor waits for the marker's TTL.
func (t *term) resign(ctx context.Context) {
	ctx, cancel := once.Cleanup(ctx, resignTimeout)
	defer cancel()
	if t.marker != nil {
		release := model.If(model.Value(t.markerKey()).Equals(t.marker)).Then(model.Delete(t.markerKey()))
		_ = once.RetryUncertain(ctx, func() error {
			_, err := t.store.Txn(outcome.Resending(ctx), release)
			return err
		})
	}
	_ = t.queue.session.Close(ctx)
}
