package coord

import (
	"context"
	"errors"
	"iter"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/session/once"
	"github.com/ledgerkv/ledgerkv/internal/base/fault"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// Store is the part of model.DB that this package needs. *kv.Store, *client.Client and *Session
// implement it.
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

// errUncertain matches the error of any write whose outcome is unknown, from any implementation of
// Store.
var errUncertain = fault.New(fault.Uncertain, "coord: the outcome of the write is unknown")

// retryUntilSettled retries an idempotent operation until the store has executed or refused it, or the session ends.
func (s *Session) retryUntilSettled(do func() error) (executed bool) {
	var refused *model.InvalidError
	for attempt := 0; ; attempt++ {
		err := do()
		if errors.Is(err, fault.ErrWrapperPanicked) {
			s.lose(err) // Otherwise the place would block all other waiters for as long as the lease is renewed.
		}
		if err == nil || errors.As(err, &refused) || once.Pause(s.alive, attempt) != nil {
			return err == nil
		}
	}
}
