package once_test

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/api/limits/kvlimit"
	"github.com/ledgerkv/ledgerkv/internal/api/session/once"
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

// forward makes a write that succeeds at once.
func forward(t *testing.T, sessions *once.Set, timeout time.Duration) {
	ctx, cancel := context.WithTimeout(t.Context(), timeout)
	defer cancel()
	_, err := once.Do(ctx, sessions, func(context.Context) (int, error) { return 0, nil })
	require.NoError(t, err)
}

func TestAnUncertainWriteIsNotRepeatedAfterItsSessionHasEnded(t *testing.T) {
	sets := map[string]func(once.Store) *once.Set{"follower": once.NewSet, "handle": once.NewHandleSet}
	for name, newSet := range sets {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				sessions := newSet(&slowStore{})
				defer sessions.Close(t.Context())
				ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
				defer cancel()
				answers := []error{once.ErrUncertain, model.ErrSessionEnded, nil}
				attempts := 0
				_, err := once.Do(ctx, sessions, func(context.Context) (int, error) {
					attempts++
					return 0, answers[attempts-1]
				})
				require.ErrorIs(t, err, once.ErrUncertain)
				require.Equal(t, 2, attempts)
			})
		})
	}
}

func TestForwardedWritesAndACommitDoNotAffectEachOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := &slowStore{}
		sessions := once.NewSet(store)
		defer sessions.Close(t.Context())
		var commit sync.WaitGroup
		defer commit.Wait()
		commit.Go(func() {
			_, err := sessions.Txn(t.Context(), model.Txn{})
			assert.NoError(t, err)
			assert.GreaterOrEqual(t, store.renewed.Load(), int32(5))
		})
		synctest.Wait()
		for range 2 * kvlimit.MaxSessionWrites {
			forward(t, sessions, 12*time.Second)
		}
		forward(t, sessions, time.Hour)
	})
}

func TestCloseRevokesTheSessionsOfAllDeadlines(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := &slowStore{}
		sessions := once.NewSet(store)
		for _, timeout := range []time.Duration{12 * time.Second, time.Minute, time.Hour, 24 * time.Hour} {
			forward(t, sessions, timeout)
		}
		sessions.Close(t.Context())
		require.EqualValues(t, 3, store.revoked.Load())
	})
}
