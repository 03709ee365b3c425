package coord

import (
	"context"
	"errors"

	"github.com/ledgerkv/ledgerkv/internal/api/session"
	"github.com/ledgerkv/ledgerkv/internal/api/session/once"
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
	// unseen is set if the last attempt was either not passed to the store, or passed without the session.
	unseen := false
	return write(ctx, s, func(attempt context.Context) (model.Revision, error) {
		if unseen {
			if err := s.checkPutContext(ctx, key, value); err != nil {
				return 0, err
			}
		}
		probe := &session.Probe{Context: attempt}
		revision, err := s.Store.PutWith(probe, key, value, opts)
		unseen = errors.Is(err, errUncertain) && !probe.Arrived()
		s.relyOn(revision)
		return revision, err
	})
}

// checkPutContext fails unless the context of a put reaches the store. It sends a put that the store
// refuses, because its lease does not exist.
func (s *Session) checkPutContext(ctx context.Context, key, value []byte) error {
	probe := &session.Probe{Context: session.With(ctx, session.Write{})}
	_, err := s.Store.PutWith(probe, key, value, model.PutOptions{Lease: once.NewLeaseID()})
	switch {
	case probe.Arrived():
		return nil
	case err == nil, once.RefusesEveryAttempt(err): // Without the session, this says nothing about the first put.
		return &model.InvalidError{Field: "store", Err: model.ErrUnsupported,
			Problem: "expected its PutWith to pass the context on, without which a put can't be repeated safely"}
	}
	return err
}
