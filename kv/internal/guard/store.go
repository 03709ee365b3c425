package guard

import (
	"context"
	"fmt"
	"iter"
	"log/slog"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/txscope"
	"github.com/ledgerkv/ledgerkv/internal/base/fault"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// Store has the methods of coord.Store.
type Store interface {
	// PutWith sets a key.
	PutWith(ctx context.Context, key, value []byte, opts model.PutOptions) (model.Revision, error)
	// Range reads keys.
	Range(ctx context.Context, opts model.RangeOptions) (model.RangeResult, error)
	// Txn executes a transaction.
	Txn(ctx context.Context, txn model.Txn) (model.TxnResult, error)
	// Watch yields the changes to keys.
	Watch(ctx context.Context, opts model.WatchOptions) iter.Seq2[model.WatchBatch, error]
	// Grant creates a lease.
	Grant(ctx context.Context, ttl time.Duration) (model.LeaseID, error)
	// KeepAlive renews a lease.
	KeepAlive(ctx context.Context, id model.LeaseID) error
	// Revoke ends a lease and deletes its keys.
	Revoke(ctx context.Context, id model.LeaseID) error
}

// New returns a store that does not panic, and is a model.DB if inner is. A store, client or handle of ours, and a
// result of New, is returned as it is.
func New(inner Store, log *slog.Logger) Store {
	if _, guarded := inner.(wrapping); guarded || txscope.IsUnwrapped(inner) {
		return inner
	}
	s := store{inner, &fault.Callback{Name: fmt.Sprintf("a method of %T", inner), Log: log}}
	if whole, ok := inner.(model.DB); ok {
		return db{whole, s}
	}
	return s
}

// Unwrap reverses New.
func Unwrap(s Store) Store {
	if guarded, ok := s.(wrapping); ok {
		return guarded.wrapped()
	}
	return s
}

type wrapping interface{ wrapped() Store }

type store struct {
	inner    Store
	callback *fault.Callback
}

func (s store) wrapped() Store { return s.inner }

var errUncertain = fault.New(fault.Uncertain, "the outcome of the write is unknown")

// fail sets *err if recovered is the value of a panic.
func (s store) fail(err *error, recovered any) {
	if recovered != nil {
		*err = fmt.Errorf("%w: %w", fault.ErrWrapperPanicked, s.callback.Recovered(recovered))
	}
}

// catchRead and catchWrite must be deferred.
func (s store) catchRead(err *error) { s.fail(err, recover()) }

func (s store) catchWrite(err *error) {
	if recovered := recover(); recovered != nil {
		s.fail(err, recovered)
		*err = fmt.Errorf("%w: %w", errUncertain, *err)
	}
}

func (s store) PutWith(ctx context.Context, key, value []byte, opts model.PutOptions) (_ model.Revision, err error) {
	defer s.catchWrite(&err)
	return s.inner.PutWith(ctx, key, value, opts)
}

func (s store) Range(ctx context.Context, opts model.RangeOptions) (_ model.RangeResult, err error) {
	defer s.catchRead(&err)
	return s.inner.Range(ctx, opts)
}

func (s store) Txn(ctx context.Context, txn model.Txn) (_ model.TxnResult, err error) {
	if txn.ReadOnly() {
		defer s.catchRead(&err)
	} else {
		defer s.catchWrite(&err)
	}
	return s.inner.Txn(ctx, txn)
}

func (s store) Grant(ctx context.Context, ttl time.Duration) (_ model.LeaseID, err error) {
	defer s.catchWrite(&err)
	return s.inner.Grant(ctx, ttl)
}

func (s store) KeepAlive(ctx context.Context, id model.LeaseID) (err error) {
	defer s.catchWrite(&err)
	return s.inner.KeepAlive(ctx, id)
}

func (s store) Revoke(ctx context.Context, id model.LeaseID) (err error) {
	defer s.catchWrite(&err)
	return s.inner.Revoke(ctx, id)
}

func (s store) Watch(ctx context.Context, opts model.WatchOptions) iter.Seq2[model.WatchBatch, error] {
	batches, err := s.beginWatch(ctx, opts)
	return func(yield func(model.WatchBatch, error) bool) {
		if err != nil {
			yield(model.WatchBatch{}, err)
		} else if more, err := s.relay(batches, yield); more && err != nil {
			yield(model.WatchBatch{}, err)
		}
	}
}

func (s store) beginWatch(
	ctx context.Context, opts model.WatchOptions,
) (_ iter.Seq2[model.WatchBatch, error], err error) {
	defer s.catchRead(&err)
	return s.inner.Watch(ctx, opts), nil
}

// relay passes batches to yield. It returns whether yield takes more, and the wrapper's panic.
func (s store) relay(
	batches iter.Seq2[model.WatchBatch, error], yield func(model.WatchBatch, error) bool,
) (more bool, err error) {
	inYield := false
	defer func() {
		if !inYield { // A panic of the caller's loop is not the wrapper's.
			s.fail(&err, recover())
		}
	}()
	more = true
	for batch, failure := range batches {
		inYield = true
		more = yield(batch, failure)
		inYield = false
		if !more {
			break
		}
	}
	return more, nil
}
