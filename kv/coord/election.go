package coord

import (
	"bytes"
	"context"
	"fmt"
	"iter"
	"sync"

	"github.com/ledgerkv/ledgerkv/internal/api/keylog"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// Election elects one leader among the candidates that campaign under the same name on the same
// store. When the leader resigns or its session ends, the next candidate in line takes over.
type Election struct{ queue queue }

// NewElection returns the election with the given name. An election and a [Mutex] with the same
// name exclude each other: their candidates and waiters join the same queue.
func NewElection(s *Session, name string) *Election { return &Election{newQueue(s, name)} }

// Leader describes the current leader of an election.
type Leader struct {
	// Value is the value that the leader has published, such as its address.
	Value []byte
	// Token is the leader's fencing token.
	Token Token
}

// Leadership is held by the winner of an election until the winner resigns or its session ends
// (Session.Done).
type Leadership struct {
	queue queue
	place place
	// background keeps repeated calls of Resign from starting a goroutine each.
	background *sync.Once
}

// Campaign enters the election and blocks until the caller is elected. [Election.Leader] and
// [Election.Observe] then report the given value in Leader.Value. The wait can fail with the same
// errors as [Mutex.Lock]. If the previous leader used [WhileLeader], Campaign waits for its callback
// as WhileLeader does.
func (e *Election) Campaign(ctx context.Context, value []byte) (*Leadership, error) {
	p, err := e.queue.enter(ctx, value)
	if err != nil {
		return nil, err
	}
	err = whileKeepingUp(ctx, e.queue.session.Store, func(ctx context.Context) error { return e.awaitCallback(ctx, p) })
	if err != nil {
		e.queue.abandon(p)
		return nil, err
	}
	return &Leadership{e.queue, p, new(sync.Once)}, nil
}

// awaitCallback blocks while a callback of WhileLeader may be running. It then deletes the marker, so
// that later leaders don't wait again. REQUIRES: p is the first place.
func (e *Election) awaitCallback(ctx context.Context, p place) error {
	marker, revision, err := e.queue.read(ctx, e.queue.prefix.Marker())
	ttl, invalid := parseMarker(marker)
	if err != nil || invalid != nil { // A missing key, or one with other data, is no marker.
		return err
	}
	if err := e.queue.awaitMarker(ctx, revision, ttl); err != nil {
		return err
	}
	r, err := e.queue.session.Txn(ctx, model.If(p.held()).Then(model.Delete(marker.Key)))
	if err == nil && !r.Succeeded {
		err = keylog.Errorf("coord: %w: key %.256q was deleted", model.ErrSessionEnded, p.key)
	}
	return err
}

// Token returns the leader's fencing token.
func (l *Leadership) Token() Token { return l.place.created }

// Held returns a comparison that makes a transaction conditional on this leadership. The comparison
// is true until the key that Campaign created in the store is deleted; see [Mutex.Held].
func (l *Leadership) Held() model.Compare { return l.place.held() }

// Proclaim changes the value that the leader publishes (Leader.Value). It returns
// model.ErrSessionEnded if the leadership has ended.
func (l *Leadership) Proclaim(ctx context.Context, value []byte) error {
	r, err := l.queue.session.Txn(ctx,
		model.If(l.Held()).Then(model.PutWith(l.place.key, value, model.PutOptions{Lease: l.queue.session.id})))
	if err == nil && !r.Succeeded {
		err = fmt.Errorf("coord: %w: the leadership of %.256q is over", model.ErrSessionEnded, l.queue.prefix)
	}
	return err
}

// Resign gives up the leadership, so that the next candidate can take over. If ctx has ended or the store fails,
// Resign returns that error and completes in the background, so it is safe to defer.
func (l *Leadership) Resign(ctx context.Context) error {
	err := l.queue.leave(ctx, l.place)
	if err != nil {
		l.background.Do(func() { l.queue.leaveLater(l.place) })
	}
	return err
}

// Leader returns the current leader. ok is false if there is none.
func (e *Election) Leader(ctx context.Context) (leader Leader, ok bool, err error) {
	first, _, err := e.queue.prefix.First(ctx, e.queue.session.Store, model.Linearizable)
	if err != nil || first.Key == nil {
		return Leader{}, false, err
	}
	return Leader{Value: first.Value, Token: first.CreateRevision}, true, nil
}

// Observe yields the current leader, and then each change of the leader or its value, until ctx is
// done. It waits while there is no leader. If several changes occur in quick succession, Observe
// may yield only the last change. The iteration ends after Observe yields an error. If the replica
// of an embedded store falls behind, Observe yields kv.ErrBehind.
func (e *Election) Observe(ctx context.Context) iter.Seq2[Leader, error] {
	return func(yield func(Leader, error) bool) {
		var token Token
		var value string // a copy, since the caller may modify the yielded value
		for {
			first, at, err := e.first(ctx)
			if err != nil {
				yield(Leader{}, err)
				return
			}
			if first.Key != nil && (first.CreateRevision != token || string(first.Value) != value) {
				token, value = first.CreateRevision, string(first.Value)
				if !yield(Leader{Value: first.Value, Token: token}, nil) {
					return
				}
			}
			changed := func(ctx context.Context) error { return e.changed(ctx, first.Key, at) }
			if err := whileKeepingUp(ctx, e.queue.session.Store, changed); err != nil {
				yield(Leader{}, err)
				return
			}
		}
	}
}

// first reads the leader's key for Observe, and returns the revision of the read.
func (e *Election) first(ctx context.Context) (first model.Item, at model.Revision, err error) {
	err = whileKeepingUp(ctx, e.queue.session.Store, func(ctx context.Context) (err error) {
		first, at, err = e.queue.prefix.First(ctx, e.queue.session.Store, model.Linearizable)
		return err
	})
	return first, at, err
}

// changed blocks until the leader's key changes after a revision. If there is no leader (nil), it
// blocks until there is a candidate.
func (e *Election) changed(ctx context.Context, leader []byte, at model.Revision) error {
	opts := model.WatchOptions{Prefix: []byte(e.queue.prefix), Revision: at + 1}
	if leader != nil {
		opts.Prefix, opts.From, opts.To = nil, leader, append(bytes.Clone(leader), 0)
	}
	for batch, err := range e.queue.session.Store.Watch(ctx, opts) {
		if isCompacted(err) {
			return nil
		}
		if err != nil {
			return err
		}
		for i := range batch.Events {
			if leader != nil || e.queue.prefix.Has(&batch.Events[i].Item) {
				return nil
			}
		}
	}
	return ctx.Err()
}
