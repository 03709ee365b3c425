package stream

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/scan/lockqueue"
	"github.com/ledgerkv/ledgerkv/internal/api/session/once"
	"github.com/ledgerkv/ledgerkv/internal/api/txscope"
	"github.com/ledgerkv/ledgerkv/internal/base/clock"
	"github.com/ledgerkv/ledgerkv/internal/base/fault"
	"github.com/ledgerkv/ledgerkv/internal/base/outcome"
	"github.com/ledgerkv/ledgerkv/kv/coord"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/kv/stream/internal/tally"
)

// stopGrace is how long a canceled handler and the last commit may delay the next instance.
const stopGrace = 500 * time.Millisecond

// watchPause is the pause after a watch has failed.
const watchPause = 250 * time.Millisecond

var errPlaceLost = fmt.Errorf("%w: the instance's key was deleted or overwritten", coord.ErrLeadershipLost)

// candidate is one call of Consume, in the election of its consumer. It has the same queue as
// coord.WhileLeader. Since commits are fenced, it neither waits for a crashed predecessor to stop nor
// confirms its place with periodic reads.
type candidate struct {
	id     consumerID
	db     model.DB
	opts   Options
	log    *slog.Logger
	handle handler

	lease *sharedLease
	tally *tally.Tally
	// marker is the value of the consumer's marker key while this candidate is active.
	marker []byte
	// slowest is the longest time that an attempt of the handler has taken to commit.
	slowest time.Duration
}

// campaign takes turns as the active instance until ctx ends or an error is permanent.
func (c *candidate) campaign(ctx context.Context) error {
	c.marker = []byte(rand.Text())
	c.tally = tally.New(ctx, c.db, model.JobReport{Stream: c.id.stream, Consumer: c.id.name})
	defer c.tally.Close()
	c.lease = shareLease(ctx, c.db, c.opts.TTL, 0)
	defer c.lease.release(ctx)
	for attempt := 0; ; attempt++ {
		began := time.Now()
		err := c.takeTurn(ctx)
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if !errors.Is(err, coord.ErrLeadershipLost) || errors.Is(err, fault.ErrWrapperPanicked) {
			return err
		}
		c.log.Warn("the instance is not active, and campaigns again", "err", err)
		if time.Since(began) > c.opts.TTL {
			attempt = 0
		}
		if err := once.Pause(ctx, attempt); err != nil {
			return err
		}
	}
}

// lostTurn marks an error after which the candidate campaigns again.
func lostTurn(err error) error { return fmt.Errorf("%w: %w", coord.ErrLeadershipLost, err) }

// takeTurn waits to be elected, and runs an instance. It always returns an error.
func (c *candidate) takeTurn(ctx context.Context) error {
	session, err := c.lease.session(ctx, c.db)
	var place *coord.Leadership
	if err == nil {
		place, err = coord.NewElection(session, c.id.election()).Campaign(ctx, []byte(c.opts.Instance))
	}
	if fault.IsPermanent(err) && (session == nil || session.Err() == nil) {
		return err
	} else if err != nil {
		return lostTurn(err)
	}
	t := &turn{candidate: c, session: session, place: place, stalled: time.NewTimer(maxTTL)}
	t.stalled.Stop()
	t.changed = make(chan struct{}, 1)
	return t.serve(ctx)
}

// turn is the time for which a candidate is active. The instance shares it with two goroutines, which
// run watch and supervise.
type turn struct {
	*candidate
	session *coord.Session
	place   *coord.Leadership
	// finishing is the context of the handler's transactions. It outlasts a clean stop by up to stopGrace.
	finishing context.Context
	// stalled fires when the handler has taken too long. running is the number of its current attempt, or 0.
	stalled *time.Timer
	running atomic.Uint64
	// changed is signaled after changedAt was set to the revision of the record's last change.
	changed   chan struct{}
	changedAt atomic.Uint64
}

func (t *turn) fence() model.Compare {
	return model.ModRevision(t.place.Held().Key).Equals(t.place.Token())
}

func (t *turn) serve(caller context.Context) error {
	var helpers sync.WaitGroup
	defer helpers.Wait()
	ctx, end := context.WithCancelCause(txscope.WithFence(caller, t.fence))
	defer end(nil)
	finishing, abort := context.WithCancel(context.WithoutCancel(ctx))
	defer abort()
	t.finishing = finishing
	returned := make(chan struct{})
	defer close(returned)
	helpers.Go(func() { end(t.watch(ctx)) })
	helpers.Go(func() {
		t.supervise(ctx, end)
		if caller.Err() == nil {
			abort() // The turn is lost, so its work is left to the next instance.
		}
		select {
		case <-returned:
		case <-time.After(stopGrace):
		}
		abort()
		t.resign(ctx)
	})
	active := &instance{turn: t, batchSize: t.opts.MaxBatch}
	if err := active.run(ctx); err != nil {
		return err
	}
	return context.Cause(ctx)
}

// watch reports changes of the record. It returns when the place is lost, or can't be confirmed
// after a watch has failed.
func (t *turn) watch(ctx context.Context) error {
	prefix := []byte(t.id.prefix())
	own := t.place.Held().Key
	recordKey := t.id.recordKey()
	for {
		read, cancel := context.WithTimeout(ctx, t.opts.TTL)
		now, err := t.db.Txn(read, model.If(t.fence()).Then(model.Get(recordKey)))
		cancel()
		if err != nil {
			return lostTurn(err)
		} else if !now.Succeeded {
			return errPlaceLost
		}
		t.noteChange(now.Results[0].Item.ModRevision)
		opts := model.WatchOptions{Prefix: prefix, Revision: now.Revision + 1, FailIfBehind: true}
		// An error ends the watch, and the next read decides.
		for batch := range t.db.Watch(ctx, opts) {
			for _, e := range batch.Events {
				if bytes.Equal(e.Item.Key, own) {
					return errPlaceLost
				} else if bytes.Equal(e.Item.Key, recordKey) {
					t.noteChange(e.Item.ModRevision)
				}
			}
		}
		if err := clock.Sleep(ctx, watchPause); err != nil {
			return err
		}
	}
}

func (t *turn) noteChange(revision model.Revision) {
	t.changedAt.Store(uint64(revision))
	select {
	case t.changed <- struct{}{}:
	default:
	}
}

// hasStandby reports whether another instance is known to wait for its turn.
func (t *turn) hasStandby(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, t.opts.TTL)
	defer cancel()
	head, _, _ := lockqueue.Named(t.id.election()).Head(ctx, t.db, model.Linearizable, 2)
	return slices.ContainsFunc(head, func(item model.Item) bool { return item.CreateRevision != t.place.Token() })
}

// resign deletes the marker and the place, even if ctx has ended.
func (t *turn) resign(ctx context.Context) {
	ctx, cancel := once.Cleanup(ctx, resignTimeout)
	defer cancel()
	ctx = outcome.Resending(ctx) // A follower must not spend the short time on opening a session.
	key := t.id.markerKey()
	// If the marker stays, the next instance takes precautions as after a crash.
	_, _ = t.session.Store.Txn(ctx, model.If(model.Value(key).Equals(t.marker)).Then(model.Delete(key)))
	if t.place.Resign(ctx) != nil {
		_ = t.session.Close(ctx) // The place would block the consumer for as long as the lease is renewed.
	}
}
