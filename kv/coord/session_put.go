package coord

import (
	"bytes"
	"context"
	"errors"

	"github.com/ledgerkv/ledgerkv/internal/session"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// Put sets key to value, exactly once. It returns the same errors as [Session.Txn].
func (s *Session) Put(ctx context.Context, key, value []byte) (model.Revision, error) {
	return s.PutWith(ctx, key, value, model.PutOptions{})
}

// PutWith sets key to value, exactly once. It returns the same errors as Txn. Unlike a transaction, a
// put carries the session only in ctx. If PutWith finds that a wrapper of the store replaces ctx, it
// returns kv.ErrUncertain instead of repeating the put.
func (s *Session) PutWith(ctx context.Context, key, value []byte, opts model.PutOptions) (model.Revision, error) {
	s.mu.Lock()
	before := s.seen.last
	s.mu.Unlock()
	// unseen is set if the last attempt was either not passed to the store, or passed without the session.
	unseen := false
	return write(ctx, s, func(attempt context.Context) (model.Revision, error) {
		if unseen && (s.contextReplaced.Load() || s.mayHavePut(ctx, key, value, before)) {
			return 0, &model.InvalidError{Field: "store", Err: model.ErrUnsupported,
				Problem: "expected its PutWith to pass the context on, without which a put can't be repeated safely"}
		}
		probe := &session.Probe{Context: attempt}
		revision, err := s.Store.PutWith(probe, key, value, opts)
		if err == nil && !probe.Arrived() {
			s.contextReplaced.Store(true)
		}
		unseen = errors.Is(err, errUncertain) && !probe.Arrived()
		s.relyOn(revision)
		return revision, err
	})
}

// mayHavePut reports whether key was set to value after a revision, or can't be read.
func (s *Session) mayHavePut(ctx context.Context, key, value []byte, after model.Revision) bool {
	item, err := s.Get(ctx, key)
	if err != nil {
		return !errors.Is(err, model.ErrNotFound)
	}
	return item.ModRevision > after && bytes.Equal(item.Value, value)
}
