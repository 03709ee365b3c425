package once_test

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/api/once"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// slowStore takes longer than a session's TTL for a transaction, and counts the calls about leases.
type slowStore struct{ renewed, revoked atomic.Int32 }

func (*slowStore) GrantID(context.Context, model.LeaseID, time.Duration) error { return nil }

func (s *slowStore) KeepAlive(context.Context, model.LeaseID) error {
	s.renewed.Add(1)
	return nil
}

func (s *slowStore) Revoke(context.Context, model.LeaseID) error {
	s.revoked.Add(1)
	return nil
}

func (*slowStore) Txn(context.Context, model.Txn) (model.TxnResult, error) {
	time.Sleep(2 * once.TTL)
	return model.TxnResult{}, nil
}

func TestASessionIsKeptAliveWhileACommitWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := &slowStore{}
		session := once.NewImplicit(store)
		_, err := session.Txn(t.Context(), model.Txn{})
		require.NoError(t, err)
		require.Zero(t, store.revoked.Load())
		require.GreaterOrEqual(t, store.renewed.Load(), int32(5))
		session.Close(t.Context())
		require.EqualValues(t, 1, store.revoked.Load())
	})
}
