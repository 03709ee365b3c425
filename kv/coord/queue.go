package coord

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/scan/lockqueue"
	"github.com/ledgerkv/ledgerkv/internal/api/session"
	"github.com/ledgerkv/ledgerkv/internal/api/session/once"
	"github.com/ledgerkv/ledgerkv/internal/base/fault"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// queue is a session's handle on the waiters for a lock or election. Package lockqueue defines
// their keys.
type queue struct {
	session *Session
	prefix  lockqueue.Queue
}

// place is a waiter's key in a queue.
type place struct {
	// number distinguishes the places that a session has at the same time. Numbers are reused.
	// Otherwise the queue's history would have a key for each acquisition, and be slow to read.
	number  uint64
	key     []byte
	created model.Revision
}

// held returns a comparison that holds while the place exists. It has its own copy of the key.
func (p place) held() model.Compare {
	return model.CreateRevision(bytes.Clone(p.key)).Equals(p.created)
}

func newQueue(s *Session, name string) queue {
	return queue{session: s, prefix: lockqueue.Named(name)}
}

// enter joins the end of the queue and blocks until the place is the first.
func (q queue) enter(ctx context.Context, value []byte) (p place, err error) {
	err = whileKeepingUp(ctx, q.session.Store, func(ctx context.Context) (err error) {
		p, err = q.joinAndAwait(ctx, value)
		return err
	})
	return p, err
}

// joinAndAwait fails when the session ends, which also removes the place.
func (q queue) joinAndAwait(ctx context.Context, value []byte) (place, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	go func() {
		select {
		case <-q.session.Done():
			cancel(fmt.Errorf("%w: %w", model.ErrSessionEnded, q.session.Err()))
		case <-ctx.Done():
		}
	}()
	p, err := q.join(ctx, value)
	if err != nil {
		if why := context.Cause(ctx); errors.Is(why, model.ErrSessionEnded) {
			err = why
		}
		return place{}, err
	}
	if err := q.await(ctx, p); err != nil {
		q.abandon(p)
		return place{}, err
	}
	return p, nil
}

// join adds a place at the end of the queue. If the outcome is unknown, it removes the place in the
// background.
func (q queue) join(ctx context.Context, value []byte) (place, error) {
	number := q.session.takeNumber()
	key := q.prefix.Key(q.session.id, number)
	// The value is copied, as attempts may continue after the call has returned.
	txn := model.If(model.CreateRevision(key).Equals(0)).
		Then(model.PutWith(key, bytes.Clone(value), model.PutOptions{Lease: q.session.id})).Else(model.Get(key))
	s := q.session
	w, err := s.begin(ctx)
	if err != nil {
		return place{}, err
	}
	do := func(ctx context.Context) (model.TxnResult, error) { return s.commit(ctx, txn) }
	r, err := once.Resolve(ctx, w, do)
	if errors.Is(err, errUncertain) {
		go func() {
			defer s.writes.End(w)
			s.retryUntilSettled(func() error { // after this, no earlier attempt can create the place
				_, err := do(session.With(s.alive, w))
				return err
			})
			q.abandon(place{key: key})
		}()
		return place{}, err
	}
	s.writes.End(w)
	switch {
	case err != nil:
		return place{}, err
	case r.Succeeded:
		return s.noteJoined(place{number, key, r.Revision}), nil
	case !q.prefix.Has(&r.Results[0].Item): // the key holds other data
		return q.join(ctx, value)
	}
	if err := s.checkRestored(ctx); err != nil { // A restore can bring back deleted places.
		q.abandon(place{key: key})
		return place{}, err
	}
	return s.noteJoined(place{number, key, r.Results[0].Item.CreateRevision}), nil
}

// leave deletes a place. A delayed attempt does nothing if the key has been reused for another place.
func (q queue) leave(ctx context.Context, p place) error {
	txn := model.If(p.held()).Then(model.Delete(p.key))
	err := once.RetryUncertain(ctx, func() error {
		r, err := q.session.commit(ctx, txn)
		if err == nil {
			q.session.noteLeft(p.created)
		}
		if err == nil && r.Succeeded {
			q.session.freeNumber(p.number)
		}
		return err
	})
	if errors.Is(err, fault.ErrWrapperPanicked) {
		q.abandon(p) // A deferred call ignores the error.
	}
	return err
}

// leaveLater completes a leave that has failed. A deferred call ignores that error, and the place would block all other
// waiters, so it keeps trying in the background as long as the session lives. The channel reports whether it succeeded.
func (q queue) leaveLater(p place) <-chan bool {
	left := make(chan bool, 1)
	go func() {
		left <- q.session.retryUntilSettled(func() error { return q.leave(q.session.alive, p) })
	}()
	return left
}

// abandonTimeout is how long abandon blocks its caller.
const abandonTimeout = 2 * time.Second

// abandon deletes a place that is no longer wanted, and whose key is not reused. It keeps trying in
// the background as long as the session lives, because the place would block all other waiters.
func (q queue) abandon(p place) {
	q.session.noteLeft(p.created)
	left := make(chan struct{})
	go func() {
		defer close(left)
		q.session.retryUntilSettled(func() error {
			_, err := q.session.commit(q.session.alive, model.Do(model.Delete(p.key)))
			return err
		})
	}()
	select {
	case <-left:
	case <-time.After(abandonTimeout):
	}
}

// position returns where a place is in the queue, at revision since or a later one; at the newest
// if since is 0. Waiters ahead of a place can only leave, so any state since the place was created
// is new enough to decide whether it is the first. That read needs no quorum.
func (q queue) position(ctx context.Context, p place, since model.Revision) (lockqueue.Position, error) {
	level := model.Linearizable
	if since > 0 {
		level = model.AtLeastRevision(since)
	}
	at, err := q.prefix.Find(ctx, q.session.Store, level, p.key, p.created)
	if since > 0 && errors.Is(err, model.ErrRestored) {
		return q.position(ctx, p, 0)
	}
	if err == nil && at.Queued && at.Ahead == nil { // A restore could bring back earlier waiters.
		q.session.relyOn(at.Revision)
		q.session.noteFirst(p.created)
	}
	return at, err
}

// await blocks until a place is the first. It fails when the place's key is gone.
func (q queue) await(ctx context.Context, p place) error {
	for since := p.created; ; {
		at, err := q.position(ctx, p, since)
		if err != nil {
			return cause(ctx, err)
		}
		switch {
		case !at.Queued:
			return &model.InvalidError{Field: "lease", Err: model.ErrSessionEnded,
				Problem: fmt.Sprintf("%d has ended during the wait, or its key %q was deleted", q.session.id, p.key)}
		case at.Ahead == nil:
			return nil
		}
		if since, err = q.awaitDelete(ctx, at.Ahead, at.Revision); err != nil {
			return cause(ctx, err)
		}
	}
}

// awaitDelete blocks until a key that is in the queue at a revision is deleted or overwritten with
// other data. It returns the revision of that change, 0 if the history has been compacted.
func (q queue) awaitDelete(ctx context.Context, key []byte, at model.Revision) (model.Revision, error) {
	for batch, err := range q.session.Store.Watch(ctx, model.WatchOptions{
		From: key, To: append(bytes.Clone(key), 0), Revision: at + 1,
	}) {
		if isCompacted(err) {
			return 0, nil // the caller reads the queue again
		}
		if err != nil {
			return 0, err
		}
		for _, e := range batch.Events {
			if e.Deleted || !q.prefix.Has(&e.Item) {
				return e.Item.ModRevision, nil
			}
		}
	}
	return 0, ctx.Err()
}

// cause returns why ctx ended, or err if it has not.
func cause(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return err
}
